package store

import (
	"time"
)

// Postgres ends a transaction that is idle for a few seconds, so that the locks of a dead engine are soon free.
// These say for how long a transaction may stay open while the engine is busy with something else.
const (
	// senderTimeout is for how long it is kept alive while the engine waits for others, such as the sender of a stream.
	senderTimeout = 30 * time.Second
	// decisionTimeout is for how long it is kept alive while the engine computes, such as a decision of the rules.
	decisionTimeout = time.Minute
	// encodeTimeout is the idle timeout while a large write is encoded. The connection cannot be kept alive then: the
	// driver is already using it, although Postgres has not received anything yet.
	encodeTimeout = 30 * time.Second
)
