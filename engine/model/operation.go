package model

import (
	"cmp"
	"time"

	"github.com/heddle-io/heddle/dag"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// Operation is an operation that has not ended, with what the leader needs to continue it.
type Operation struct {
	ID            uid.Workflow
	Author        string
	HasScope      bool // its author had a scope at the start
	StopRequested bool // somebody has asked to stop it
	Request       *heddlev1.OperationServiceStartRequest
	// StartedAt is when the operation was started. It leaves alone the jobs that have only begun to match since.
	StartedAt time.Time
	// Snapshot is the snapshot of Postgres at that moment, as text. It says which transactions had committed.
	Snapshot string
	// Cursor says where its next page begins.
	Cursor string
	// Tried are the jobs that a retry had tried first when the operation was read. TrialLeft is how many more it may try.
	Tried     []uid.Job
	TrialLeft int
}

// Selected describes the jobs that an operation will look at, whether it changes them or not.
type Selected struct {
	// Jobs is a lower bound if More is true.
	Jobs int64
	More bool
	// Queued has the runs that a cancellation releases.
	Queued QueuedRuns
}

// RetryOf returns the request with which a bulk retry retries some jobs of one run.
func (op *Operation) RetryOf(nodes []dag.ID) Retry {
	req := op.Request
	retry := Retry{Nodes: nodes, Downstream: req.GetDownstream(), Selection: cmp.Or(req.GetSelection(), &heddlev1.Selection{}), Despite: op.Despite()}
	if req.GetAction() == heddlev1.Action_ACTION_RETRY_FROM {
		retry.From = &Rewind{Call: req.GetFromCall(), Last: true, EvenOpen: true}
		return retry
	}
	filter := req.GetSelection().GetFilter()
	retry.SkipResolved = filter != nil && filter.Resolved != nil && !filter.GetResolved()
	retry.Recommended, retry.SkipInDoubt, retry.IncludeOmitted = req.GetRecommended(), req.GetSkipInDoubt(), req.GetIncludeOmitted()
	return retry
}

// Despite returns the work that does not prevent the operation's repairs.
func (op *Operation) Despite() Despite { return Despite{Names: op.Request.GetDespite()} }

// IsRepair reports whether an action retries, reruns or dismisses jobs.
func IsRepair(action heddlev1.Action) bool {
	return TakesRunsWhole(action) || action == heddlev1.Action_ACTION_RETRY_FROM || action == heddlev1.Action_ACTION_DISMISS
}

// TakesRunsWhole reports whether an operation first stores its selection, and then changes the jobs of each run together.
func TakesRunsWhole(action heddlev1.Action) bool {
	return action == heddlev1.Action_ACTION_RETRY || action == heddlev1.Action_ACTION_RERUN
}

// IsRetry reports whether the operation retries jobs, or restarts flows from a call.
func (op *Operation) IsRetry() bool {
	action := op.Request.GetAction()
	return action == heddlev1.Action_ACTION_RETRY || action == heddlev1.Action_ACTION_RETRY_FROM
}

// InTurnCursor is the cursor of an operation that has been through its selection, and has only turns left.
// The SQL in queries/operations.sql has it too.
const InTurnCursor = "in turn"

// Turn has the jobs of one run that a bulk retry or rerun has stored, and changes together.
type Turn struct {
	Run uid.Workflow
	// Schedule is 0 unless the run must wait until no other run of this schedule is open.
	Schedule int64
	// FireAt orders the turns. With a schedule, it is the time for which the run was started.
	FireAt time.Time
	// Nodes are the jobs that still match the selection, oldest failure first. Stale has the others.
	Nodes, Stale []dag.ID
}

// OperationPage is one page of the jobs of an operation.
type OperationPage struct {
	Jobs []OperationJob
	// WorkflowsToCancel takes the place of Jobs if a cancel takes workflows as a whole.
	WorkflowsToCancel []OperationWorkflow
	// PassedOver counts the jobs that the request names, but to which its action does not apply.
	PassedOver int64
	// Cursor says where the next page begins.
	Cursor string
	Last   bool // there is no next page
}

// MaxGraphsPerStep is how many graphs one transaction of an operation changes at most. None of their jobs can start
// while it runs.
const MaxGraphsPerStep = 16

// OperationJob is a job of an operation.
type OperationJob struct {
	ID   uid.Job
	Lone bool // the job is not part of a graph
	// IsRunWait is true if the job is a wait for another run.
	IsRunWait bool
	// If Turn is not nil, the entry represents all jobs in that turn.
	Turn *Turn
}

// OperationWorkflow is a workflow that an operation takes as a whole.
type OperationWorkflow struct {
	ID   uid.Workflow
	Jobs int64 // what it counts for in the operation's record: its open jobs, and at least 1
}
