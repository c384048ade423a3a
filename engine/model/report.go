package model

import (
	"time"

	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/uid"
)

// Ending is how an attempt ended.
type Ending int16

// The first five endings and EndThrottled are stored in the column attempts.how, so their numbers must not change.
const (
	EndFailed   Ending = iota + 1
	EndLost            // the worker was lost
	EndSnoozed         // the handler asks to run again later
	EndReleased        // a worker that is stopping has given the job back
	EndTimeout
	EndSucceeded
	EndCancelled
	EndThrottled // the job was put off, because a resource has turned it away
	EndParked    // the round of a flow is over, and the flow waits
	EndStored    // the attempt has not ended: the round of a flow stores its calls, and continues
	EndSkipped   // the handler has skipped its job
)

// Uncounted reports whether an attempt with this ending does not count towards the job's limit, provided that the job
// runs again.
func (e Ending) Uncounted() bool {
	return e == EndSnoozed || e == EndReleased || e >= EndThrottled && e != EndSkipped
}

// Report is a worker's account of how an attempt has ended. The job's retry policy decides what follows from it.
type Report struct {
	Job        uid.Job
	Lease      uint64
	Ending     Ending
	Final      bool // the failure must not be retried
	Result     []byte
	Error      string
	ErrorCodes errcode.Set
	RetryDelay *time.Duration // the delay before the next attempt; if nil, the retry policy decides
	Ran        time.Duration  // how long the attempt ran; negative if that is not known
	Ago        time.Duration  // how long ago it ended
	// ThrottledBy names the resource that has turned the job away, if any. The resource is closed for the delay above.
	ThrottledBy string
	// KeepsResourceOpen means that only this job waits, because the worker's scope does not allow it to close the resource.
	KeepsResourceOpen bool
	// UsesSteps is true if the attempt has read or stored steps.
	UsesSteps bool
	// MayBeDoneInTx is true if the handler may have finished the job in a database transaction of its own.
	MayBeDoneInTx bool
	// Then has the nodes that a successful handler adds to the graph. See Finish.Then.
	Then *Chunk
	// ThenErr says why those nodes are invalid. The worker gets this error only if its lease is still valid.
	ThenErr error
	// Round is what the round of a flow stores, or nil.
	Round *Round
	// StepTries is how often the step has failed that ends the round of a flow, or 0 if the worker does not say.
	StepTries int32
	// CutOff is true if work was under way, and the worker does not know how it ended.
	CutOff bool
	// Undos is how many undo functions a flow had registered when its round failed. It is nil if the worker does not say.
	Undos *int32
}

// Reported is the engine's response to one Report.
type Reported struct {
	Verdict Verdict
	Reason  string // why the report was not written; empty if it was
	// Round is set if the round of a flow was written.
	Round *StoredRound
}

// Verdict tells a worker what has become of a report or a step.
type Verdict uint8

const (
	Written Verdict = iota + 1 // it is durable
	Stale                      // the lease is gone for good
	Resend                     // the worker has to send it again
	Invalid                    // it can never be written as it is
)
