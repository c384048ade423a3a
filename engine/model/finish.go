package model

import (
	"time"

	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/uid"
)

// Finish is the end of an attempt as the store writes it, after the retry policy has been applied.
type Finish struct {
	Job uid.Job
	// Turn is the turn of the lease. The end is written only if the job's row still has this turn.
	Turn   int32
	Ending Ending
	// WillRetry is true if the job returns to its queue: after Delay or, for EndReleased, at once and at the front.
	// Otherwise the job ends. It succeeds or is cancelled if the attempt was, and fails in all other cases.
	WillRetry bool
	// Worker is the name of the worker that ran the attempt. It is empty if the job has expired in its queue. Such a
	// failure does not count as an attempt.
	Worker     string
	Result     []byte
	Error      string
	ErrorCodes errcode.Set
	Delay      time.Duration
	// WaitTimeout is the job's limit on its time in the queue, which starts over with a retry. 0 means no limit.
	WaitTimeout time.Duration
	Ran         time.Duration // how long the attempt ran; negative if that is not known
	Ago         time.Duration // how long ago it ended
	// Batch and Flags are those of the job's row at the grant. They tell the flush what it has to load.
	Batch int32
	Flags int32
	// Route and Waited are for the statistics. Waited is how long the job was due before it was granted.
	Route  int32
	Waited time.Duration
	// UsesSteps is true if the job may have stored steps.
	UsesSteps bool
	// Then has the nodes that a successful handler adds to the graph. Its edges number the new nodes -1, -2 and so
	// on. Numbers from 0 are existing nodes.
	Then *Chunk
	// Round is what the round of a flow stores, or nil.
	Round *Round
	// CutOff is true if nobody knows whether the attempt has done its work: it was lost, timed out or given up.
	CutOff bool
	// DelayReplacesIsolation is true if the worker was lost, and the job waits for a random delay instead of running alone.
	DelayReplacesIsolation bool
	// OverdueInQueue is true if the job ends because its deadline has passed while it was not running.
	OverdueInQueue bool
	// Stuck is true if the round of a flow has failed through its code. Undos is then as in Report.
	Stuck bool
	Undos *int32
}

// Flushed is the result of writing one Finish.
type Flushed struct {
	// Stale is true if the end was dropped, because the job's row is gone or has another turn. A repeat of an end
	// that is already in the history is not stale.
	Stale bool
	// Err says why this one end was refused, such as for the nodes that it adds. The others of its flush are not affected.
	Err error
	// Round is set for a flow.
	Round *StoredRound
	// Parked is true if the flow has not ended, whatever the Ending of its Finish says.
	Parked bool
}
