package store

import (
	"context"
	"slices"
	"time"

	"github.com/heddle-io/heddle/internal/gen/db"
)

// While a transaction elsewhere has an old snapshot, as during a dump, Postgres keeps the index entries of delivered rows.
// A read from the start of the outbox would walk over all of them. But a read cannot simply begin behind the last row
// either, because rows are not committed in the order of their numbers.

const (
	// cursorStep is how many numbers must have been seen before the cursor asks whether it can move past them.
	cursorStep = 64
	// wholeReadPause is how often the outbox is read from its start anyway. That finds rows that somebody has resumed by hand.
	wholeReadPause = 30 * time.Second
	// preparedWriter is what OutboxWriters returns for each prepared transaction.
	preparedWriter = "prepared"
)

// OutboxCursor says where the next read of the outbox begins. It belongs to the one loop of one reign. The zero value
// begins at the start.
type OutboxCursor struct {
	// from is the number below which no row is due, or will be until a delayed one is resumed.
	from int64
	// No transaction can still commit a row with a number below settled. The same will hold for pending once all of
	// pendingWriters have ended. nextUnseen is the number after the highest that is known to be drawn.
	settled, pending, nextUnseen int64
	pendingWriters               []string
	askedAt                      int64 // nextUnseen when the writers were last read
	rewoundAt                    time.Time
}

// rewind lets the next read begin at the start. It is needed whenever a delayed row may have become due.
func (c *OutboxCursor) rewind() {
	c.from = 0
	c.rewoundAt = time.Now()
}

// beforeRead finds out which numbers are settled, if enough new ones have been seen.
func (c *OutboxCursor) beforeRead(ctx context.Context, queries *db.Queries) error {
	if time.Since(c.rewoundAt) > wholeReadPause {
		c.rewind()
	}
	if c.nextUnseen == 0 { // an empty outbox shows a new leader no number, but may have many dead entries
		last, err := queries.LastOutboxNumber(ctx)
		if err != nil {
			return err
		}
		c.nextUnseen = last + 1
	}
	if c.nextUnseen-c.askedAt < cursorStep {
		return nil
	}
	c.askedAt = c.nextUnseen
	writers, err := queries.OutboxWriters(ctx)
	if err != nil {
		return err
	}
	isAwaited := func(writer string) bool { return writer == preparedWriter || slices.Contains(c.pendingWriters, writer) }
	if c.pending == c.settled {
		c.pending = c.nextUnseen
		c.pendingWriters = writers
	}
	if !slices.ContainsFunc(writers, isAwaited) {
		c.settled = c.pending
	}
	return nil
}

// afterRead takes the rows that were due, in the order of their numbers.
func (c *OutboxCursor) afterRead(due []db.DueDeliveriesRow) {
	c.from = c.settled
	if len(due) > 0 {
		c.from = min(c.settled, due[0].Number)
		c.nextUnseen = max(c.nextUnseen, due[len(due)-1].Number+1)
	}
}
