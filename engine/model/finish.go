package model

import (
	"time"

	"github.com/heddle-io/heddle/internal/uid"
)

// Finish is one end of an attempt to write, under its lease (Turn).
type Finish struct {
	Job    uid.Job
	Turn   int32 // of the lease: the row must have it
	Ending Ending
	// WillRetry: the job waits again, until Delay is over, or for EndReleased at once at
	// the front of its queue. Else it has ended: as the attempt did, or failed.
	WillRetry bool
	// Worker that ran the attempt. Empty: nobody did, the job expired in its
	// queue; then a failure counts no attempt.
	Worker string
	Result []byte
	Error  string
	Delay  time.Duration
	// Wait is the job's wait timeout: it begins anew when the job waits again.
	// 0: none.
	Wait time.Duration
	Ran  time.Duration // how long the attempt ran; negative: not known
	Ago  time.Duration // how long ago it ended
	// Batch and Flags of the granted row, so that the flush knows what to load.
	Batch int32
	Flags int32
	// Route of the job and how long it waited for the attempt, for the statistics.
	Route  int32
	Waited time.Duration
	Steps  bool // the job has stored steps
	// Then is the returned graph of a success: nodes are numbered -1, -2, ...
	// in edges; ids >= 0 are existing nodes.
	Then *Chunk
	// Round is what the round of a flow stores; nil: nothing.
	Round *Round
	// CutOff is true if nobody knows whether the attempt has done its work: it was lost, timed out or given up.
	CutOff bool
	// Stuck is true if the round of a flow has failed through its code. Undos is then as in Report.
	Stuck bool
	Undos *int32
}

// Flushed is the answer to one Finish.
type Flushed struct {
	// Stale: the row is gone or has another turn, and the history does not
	// hold this very end: the report is dropped.
	Stale bool
	// Err of this item alone (a returned graph that is refused).
	Err error
	// Round is set for a flow. Parked: it has not ended, whatever the item says.
	Round  *StoredRound
	Parked bool
}
