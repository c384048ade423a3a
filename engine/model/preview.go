package model

import (
	"slices"

	"github.com/heddle-io/heddle/internal/uid"
)

// Preview has the jobs that a retry or rerun of one run would start, so that they can be shown in its graph.
type Preview struct {
	Run uid.Workflow
	// Jobs are those that the command resets itself. If the run was simulated, they include the held and stopped ones.
	Jobs []PlannedJob
	// Selections have the members of large batches, the jobs that would be added again, and otherwise the held and stopped ones.
	Selections []JobSelection
	// Decided are the nodes that the command handles or omits itself. A selection of a batch's members excludes them.
	Decided []int32
	// MayGrow is true if more jobs may run: a producer or an open batch can add them, or more can fail before the command is sent.
	MayGrow bool
	// IsIdle is true if a simulation has shown that no job runs without the command, so that none can still fail.
	IsIdle bool
	// HasBlocked is true if some of the work would first wait for other work.
	HasBlocked bool
	// MayShrink is true if fewer jobs may run, because failures or cancellations that the command leaves can keep the blocked
	// ones from running.
	MayShrink bool
}

// HasWaitingWork reports whether a selection has held or stopped jobs.
func (p *Preview) HasWaitingWork() bool {
	return slices.ContainsFunc(p.Selections, func(s JobSelection) bool { return s.Waiting })
}

// Dependents describes the jobs that a bulk retry would start beyond those that it selects.
type Dependents struct {
	// Jobs is their number in the CountedRuns. It is negative if some of the selected jobs would not run.
	Jobs, CountedRuns int64
	// Nodes is the size of all runs so far.
	Nodes int64
	// HasWaitingWork is true if they may include held or stopped jobs.
	HasWaitingWork bool
}

// PlannedJob is a job that would run.
type PlannedJob struct {
	Node         int32
	IsFlow       bool
	HasSucceeded bool
	// OnlyAfterFailure is true if the job is skipped when the work before it succeeds.
	OnlyAfterFailure bool
}

// JobSelection selects finished jobs from the node Lo up to and including Hi.
type JobSelection struct {
	Lo, Hi int32
	// Batch limits the selection to the direct members of a batch, unless it is negative.
	Batch int32
	// Restarts is true if jobs that have succeeded, or have skipped themselves, are selected too.
	Restarts         bool
	OnlyAfterFailure bool
	// Waiting selects the blocked jobs and those that FailFast has stopped, instead of the finished ones.
	Waiting bool
}

// Has reports whether a finished job in a batch lies within the selection.
func (s JobSelection) Has(node, batch int32) bool {
	return !s.Waiting && node >= s.Lo && node <= s.Hi && (s.Batch < 0 || s.Batch == batch)
}
