package thresholds

import "time"

// Reads has the thresholds above which an answer about a run, such as a plan, takes another path or is incomplete.
// An incomplete answer says so.
type Reads struct {
	// A dry run gives up when it has read more than PlanRows, or has taken longer than PlanTimeout. LongPlanTimeout
	// applies instead to statements that scan a large batch, but return few rows.
	PlanRows                     int32
	PlanTimeout, LongPlanTimeout time.Duration
	// SimulatedNodes is the size of the largest run that a dry run plays to its end, to count the jobs that start.
	SimulatedNodes int32
	// CountBudget is how long the dry run of a bulk operation counts jobs. It plans them for half as long.
	CountBudget time.Duration
	// ForecastRuns is in how many runs one plan looks for out-of-date results.
	ForecastRuns int

	// OutOfDateRows bounds the rows of one query for out-of-date results.
	OutOfDateRows int32
	// OutOfDateNodes and OutOfDateCalls bound the two lists of a run's out-of-date results.
	OutOfDateNodes, OutOfDateCalls int32
	// OutOfDateWaits bounds the waits for repaired runs, each of which needs its own query.
	OutOfDateWaits int32
	// IncompleteEdges bounds the failure edges that are searched for half-done compensations.
	IncompleteEdges int32

	// The overview looks for up to RepairedRuns, and examines them until RepairedRunsBudget is spent.
	RepairedRuns       int32
	RepairedRunsBudget time.Duration
	// RepairEntries bounds the repairs of one run that the durations of its cards take into account.
	RepairEntries int32

	// The search for the cause of a run's failure starts with CauseSearchJobs jobs, and chooses among CauseCandidates
	// failures that were not tolerated.
	CauseSearchJobs, CauseCandidates int32
	// BatchesOfWorkflow bounds the batches that are returned with a workflow.
	BatchesOfWorkflow int32
}

var defaultReads = Reads{
	PlanRows:        10_000,
	PlanTimeout:     2 * time.Second,
	LongPlanTimeout: 20 * time.Second,
	SimulatedNodes:  5000,
	CountBudget:     3 * time.Second,
	ForecastRuns:    20,

	OutOfDateRows:   10_000,
	OutOfDateNodes:  1000,
	OutOfDateCalls:  20,
	OutOfDateWaits:  100,
	IncompleteEdges: 20_000,

	RepairEntries:      20_000,
	RepairedRuns:       500,
	RepairedRunsBudget: time.Second,

	CauseSearchJobs:   10_000,
	CauseCandidates:   200,
	BatchesOfWorkflow: 1000,
}
