package store

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/heddle-io/heddle/internal/gen/db"
)

// While a transaction elsewhere has an old snapshot, as during a dump, Postgres keeps the index entries of removed rows.
// A read from the start of the inbox or the outbox would walk over all of them. But a read cannot simply begin behind the last row
// either, because rows are not committed in the order of their numbers.

const (
	// cursorStep is how many numbers must have been seen before the cursor asks whether it can move past them.
	cursorStep = 64
	// wholeReadPause is how often a table is read from its start anyway. That finds rows that somebody has changed by hand.
	wholeReadPause = 30 * time.Second
	// preparedWriter is what OpenWriters returns for each prepared transaction.
	preparedWriter = "prepared"
)

// QueueCursor says where the next read of the inbox or the outbox begins. It belongs to one reign. The zero value
// begins at the start.
type QueueCursor struct {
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
func (c *QueueCursor) rewind() {
	c.from = 0
	c.rewoundAt = time.Now()
}

// beforeRead finds out which numbers are settled, if enough new ones have been seen.
func (c *QueueCursor) beforeRead(ctx context.Context, queries *db.Queries, table string) error {
	if time.Since(c.rewoundAt) > wholeReadPause {
		c.rewind()
	}
	if c.nextUnseen == 0 { // an empty table shows a new leader no number, but may have many dead entries
		last, err := queries.LastNumberDrawn(ctx, table)
		if err != nil {
			return err
		}
		c.nextUnseen = last + 1
	}
	if c.nextUnseen-c.askedAt < cursorStep {
		return nil
	}
	c.askedAt = c.nextUnseen
	writers, err := queries.OpenWriters(ctx, table)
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

// afterRead takes the numbers of the rows that were due. They need not be all, but the lowest must be among them.
func (c *QueueCursor) afterRead(due []int64) {
	c.from = c.settled
	for _, number := range due {
		c.from = min(c.from, number)
		c.nextUnseen = max(c.nextUnseen, number+1)
	}
}

// inboxCursor is the cursor of the inbox, which all imports of a leader share. The reads of the outbox use it too.
type inboxCursor struct {
	mu     sync.Mutex
	cursor QueueCursor
	// from is the number below which the inbox has no row.
	from atomic.Int64
}

// ResetInboxCursor lets the next import begin at the start. Call it when a reign begins, since the numbers of a database
// that has failed over may have gone back.
func (s *Store) ResetInboxCursor() {
	s.inbox.mu.Lock()
	defer s.inbox.mu.Unlock()
	s.inbox.cursor = QueueCursor{}
	s.inbox.from.Store(0)
}

// findFirstSubmission returns the lowest number in the inbox, or nothing if that is empty.
func (s *Store) findFirstSubmission(ctx context.Context) ([]int64, error) {
	if !s.config.Leads() {
		return s.queries.FirstSubmission(ctx, 0)
	}
	s.inbox.mu.Lock()
	defer s.inbox.mu.Unlock()
	cursor := &s.inbox.cursor
	if err := cursor.beforeRead(ctx, s.queries, "submissions"); err != nil {
		return nil, err
	}
	first, err := s.queries.FirstSubmission(ctx, cursor.from)
	if err != nil {
		return nil, err
	}
	cursor.afterRead(first)
	s.inbox.from.Store(cursor.from)
	return first, nil
}

// noteTaken tells the cursor the numbers of the rows that an import has taken.
func (c *inboxCursor) noteTaken(rows []db.TakeSubmissionsRow) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range rows {
		c.cursor.nextUnseen = max(c.cursor.nextUnseen, rows[i].Number+1)
	}
}
