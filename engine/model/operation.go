package model

import (
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// Operation is an operation on many jobs that has not ended, as its leader works
// it off.
type Operation struct {
	ID     uid.Workflow
	Author string
	// Stop: it is to end.
	Stop    bool
	Request *heddlev1.OperationServiceStartRequest
	At      time.Time // when it was started: what matches only since is not taken
	Seen    string    // the transactions that it sees, as Postgres writes a snapshot
	Cursor  string    // how far it has come
}

// OperationPage is a part of an operation's jobs.
type OperationPage struct {
	Jobs []OperationJob
	// PassedOver are jobs that were named, and to which the action does not
	// apply.
	PassedOver int64
	// Cursor is how far the operation has come with this page; Last: to its end.
	Cursor string
	Last   bool
}

// OperationJob is a job of an operation.
type OperationJob struct {
	ID   uid.Job
	Lone bool // it belongs to no graph
}
