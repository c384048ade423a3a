package store

import (
	"context"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
)

// For how long a transaction gives signs of life while its node is busy elsewhere.
const (
	// senderTime is for a sender's next chunk.
	senderTime = 30 * time.Second
	// thinkTime is what a decision may take.
	thinkTime = time.Minute
	// writeTime is what it may take to put a large write together. That is no time
	// for signs: the connection is at work, and the server does not know it yet.
	writeTime = 30 * time.Second
)

// await the sender's next chunk, and what else of it needs other connections.
func (st *streamedSubmission) await(ctx context.Context, next func() (*model.Chunk, error)) (*model.Chunk, error) {
	if st.copying != nil && st.copying.sent.Load() {
		if err := st.copied(); err != nil {
			return nil, err
		}
	}
	if st.copying == nil { // else it is kept there
		defer pg.Keep(ctx, st.tx.Conn(), senderTime)()
	}
	chunk, err := next()
	if err != nil {
		return nil, err
	}
	return chunk, st.know(ctx, chunk)
}
