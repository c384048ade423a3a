package model

import (
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// ReadyLimit is how many ready jobs a write returns at most. The dispatcher reads further ones from the database.
const ReadyLimit = 2000

// Effects is what a committed transaction has changed that the dispatcher, the watchers and the leader's background
// work need to know.
type Effects struct {
	Ready          []dispatch.Row          // jobs that are no longer blocked, also if they are due later; at most ReadyLimit
	Lanes          []dispatch.LanePriority // streams that have got more jobs than those in Ready
	Gone           []dispatch.JobTurn      // rows that the dispatcher must drop, since they were moved or blocked
	CancelRequests []uid.Job               // running jobs whose workers must be asked to cancel them
	Ended          []uid.Workflow          // workflows and lone jobs that have ended
	Succeeded      []Success               // those of Ended that are known to have succeeded
	Replies        []Reply                 // replies that flows have stored; their runs are in Touched
	Touched        []uid.Workflow          // workflows in which anything has changed
	Resumed        []uid.Workflow          // workflows whose pause was lifted by a cancel
	Cancelling     []uid.Workflow          // workflows in which chunks have begun to cancel or withdraw jobs
	Cascades       bool                    // the transaction has started cascades
	Deliveries     bool                    // the transaction has added rows to the outbox
	// FirstTimerAt is when the earliest timer of the flows that were parked is over, in microseconds since the Unix epoch.
	// It is 0 if they have no timers.
	FirstTimerAt int64
	// TooLate says why a cancel has found nothing left to cancel. It is empty otherwise.
	TooLate string
}

// Cancelled is the result of a cancel.
type Cancelled struct {
	// Queued are the runs that start next, because they are queued behind the unique key of the cancelled one.
	Queued QueuedRuns
	// RunningJobs is how many jobs were asked to stop.
	RunningJobs int
	// TooLate is as in Effects.
	TooLate string
}

// Success is the end of a run that has succeeded.
type Success struct {
	Run uid.Workflow
	// HasResult is true if the run is a single job or flow, and Result is its result.
	HasResult bool
	Result    []byte
}

// NoteTimer notes the time of a parked flow's timer, if it is the earliest so far. It ignores 0.
func (e *Effects) NoteTimer(at int64) {
	if at != 0 && (e.FirstTimerAt == 0 || at < e.FirstTimerAt) {
		e.FirstTimerAt = at
	}
}
