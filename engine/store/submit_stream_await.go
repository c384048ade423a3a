package store

import (
	"context"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
)

// For how long a transaction gives signs of life while its node is busy elsewhere.
const (
	// senderTimeout is for a sender's next chunk.
	senderTimeout = 30 * time.Second
	// decisionTimeout is what a decision may take.
	decisionTimeout = time.Minute
	// encodeTimeout is what it may take to put a large write together. That is no time
	// for signs: the connection is at work, and the server does not know it yet.
	encodeTimeout = 30 * time.Second
)

// nextChunk the sender's next chunk, and what else of it needs other connections.
func (st *streamedSubmission) nextChunk(ctx context.Context, next func() (*model.Chunk, error)) (*model.Chunk, error) {
	if st.jobsCopy != nil && st.jobsCopy.sent.Load() {
		if err := st.awaitJobsCopy(); err != nil {
			return nil, err
		}
	}
	if st.jobsCopy == nil { // else it is kept there
		defer pg.Keep(ctx, st.tx.Conn(), senderTimeout)()
	}
	chunk, err := next()
	if err != nil {
		return nil, err
	}
	return chunk, st.prepareChunk(ctx, chunk)
}
