package model

import (
	"time"

	"github.com/heddle-io/heddle/internal/uid"
)

// Ending is how an attempt ended.
type Ending int16

// The endings. The first five and EndThrottled are recorded of attempts that were not
// their job's last: their numbers are those of attempts.how.
const (
	EndFailed   Ending = iota + 1
	EndLost            // its worker was lost
	EndSnoozed         // the job shall run again later; not counted
	EndReleased        // given back by a worker that stops; not counted
	EndTimeout
	EndSucceeded
	EndCancelled
	EndThrottled // snoozed, because a resource turned the job away; not counted
	EndParked    // the round of a flow is over; not counted
	EndStored    // no end: the round of a flow stores something, and goes on
)

// Uncounted: if the job waits again, the attempt was none.
func (e Ending) Uncounted() bool { return e == EndSnoozed || e == EndReleased || e >= EndThrottled }

// Report is how an attempt ended, as its worker tells it. What follows for the job
// is for its retry policy to say.
type Report struct {
	Job    uid.Job
	Lease  uint64
	Ending Ending
	Final  bool // of a failure: the job shall not be tried again
	Result []byte
	Error  string
	After  *time.Duration // until the next attempt; nil: as the policy says
	Ran    time.Duration  // how long the attempt ran; negative: not known
	Ago    time.Duration  // how long ago it ended
	// Throttled is a resource that turned the job away, and opens After.
	Throttled string
	// Steps: the attempt has read or stored steps. Done: it may have finished the job in
	// a transaction of its own.
	Steps, Done bool
	// Then is the returned graph of a success, as in Finish, or Fault what is wrong
	// with it. The fault is told only if the lease stands.
	Then  *Chunk
	Fault error
	// Round is what the round of a flow stores; nil: nothing.
	Round *Round
	// CutOff is true if work was under way, and the worker does not know how it ended.
	CutOff bool
	// Undos is how many undo functions a flow had registered when its round failed. It is nil if the worker does not say.
	Undos *int32
}

// Reported is the answer to one Report.
type Reported struct {
	Verdict Verdict
	Reason  string // "" if the end is written
	// Round is set if that of a flow was written.
	Round *StoredRound
}

// Verdict is what has become of a Report.
type Verdict uint8

const (
	Written Verdict = iota + 1 // it is durable
	Stale                      // the lease is gone for good
	Resend                     // it is to be sent again
	Invalid                    // it is at fault
)
