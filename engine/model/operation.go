package model

import (
	"time"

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
}

// InTurnCursor is the cursor of an operation that has been through its selection, and has only turns left.
// The SQL in queries/operations.sql has it too.
const InTurnCursor = "in turn"

// Turn is a job that an operation retries when no other run of its schedule is open.
type Turn struct {
	Job      uid.Job
	Schedule int64
	FireAt   time.Time // the time for which the schedule has started the job's run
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
	// Turn is nil unless the job has waited for its turn.
	Turn *Turn
}

// OperationWorkflow is a workflow that an operation takes as a whole.
type OperationWorkflow struct {
	ID   uid.Workflow
	Jobs int64 // what it counts for in the operation's record: its open jobs, and at least 1
}
