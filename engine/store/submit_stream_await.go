package store

import (
	"context"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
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

// nextChunk waits for the sender's next chunk, and prepares it. It keeps the transaction alive meanwhile.
func (st *streamedSubmission) nextChunk(ctx context.Context, next func() (*model.Chunk, error)) (*model.Chunk, error) {
	if st.jobsCopy != nil && st.jobsCopy.sent.Load() {
		if err := st.awaitJobsCopy(); err != nil {
			return nil, err
		}
	}
	if st.jobsCopy == nil { // otherwise the goroutine of the COPY does that
		defer pg.Keep(ctx, st.tx.Conn(), senderTimeout)()
	}
	chunk, err := next()
	if err != nil {
		return nil, err
	}
	return chunk, st.prepareChunk(ctx, chunk)
}
