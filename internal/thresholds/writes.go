package thresholds

import (
	"time"

	"github.com/heddle-io/heddle/dag"
)

// Writes has the thresholds above which a change takes several transactions, or other statements.
type Writes struct {
	// CascadeLimit is the largest batch whose members one transaction starts, skips or cancels.
	CascadeLimit int32
	// ResetLimit is how many jobs the transaction of a retry or rerun resets or replaces.
	ResetLimit int32
	// AddedWaiterLimit is how many added jobs a retry or dismissal holds back. It is refused if there are more.
	AddedWaiterLimit int32
	// CascadeChunk is how many members each later transaction updates.
	CascadeChunk int32
	// OperationPage is how many jobs one transaction of a bulk operation changes.
	OperationPage int32
	// MinJobsToCopy is the number of jobs from which an addition to running graphs is written like a submission: in its
	// own round trips, and with COPY for each table that gets many rows.
	MinJobsToCopy int
	// ChunkWait is how long one request waits for the chunks of an earlier change. It leaves time for the command
	// itself within the timeouts of clients and proxies.
	ChunkWait time.Duration
}

var defaultWrites = Writes{
	CascadeLimit:     dag.CascadeLimit,
	ResetLimit:       dag.ResetLimit,
	AddedWaiterLimit: dag.AddedWaiterLimit,
	CascadeChunk:     2500, // the first members of a batch, and the run's reports, wait for one chunk
	OperationPage:    500,
	MinJobsToCopy:    1000,
	ChunkWait:        10 * time.Second,
}

// TinyWrites makes the engine write in chunks of two.
var TinyWrites = Writes{CascadeLimit: 2, ResetLimit: 2, AddedWaiterLimit: 2, CascadeChunk: 2, OperationPage: 2, MinJobsToCopy: 2, ChunkWait: defaultWrites.ChunkWait}
