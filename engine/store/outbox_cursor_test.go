package store

import (
	"slices"
	"testing"

	"github.com/heddle-io/heddle/engine/model"
)

// playedOutbox imitates the delivery loop of a leader, without delivering anything.
type playedOutbox struct {
	t      *testing.T
	s      *opened
	reign  model.Reign
	cursor OutboxCursor
}

const addToOutbox = `INSERT INTO outbox (lane, body) SELECT $1::int8, '' FROM generate_series(1, $2::int4)`

// deliver reads the due rows, and returns their lanes. It delays those of fullLane, and removes the others.
func (o *playedOutbox) deliver(fullLane int64) (lanes []int64) {
	o.t.Helper()
	rows, _, err := o.s.ReadOutbox(o.t.Context(), &o.cursor)
	if err != nil {
		o.t.Fatal(err)
	}
	for _, row := range rows {
		lanes = append(lanes, row.Lane)
		row.Err = model.ErrNotFound
		if row.Lane == fullLane {
			row.Err = model.ErrMailboxFull
		}
	}
	if _, _, err := o.s.AnswerOutbox(o.t.Context(), o.reign, &o.cursor, rows); err != nil {
		o.t.Fatal(err)
	}
	return lanes
}

// passSteps lets enough rows through for the cursor to move several times.
func (o *playedOutbox) passSteps() {
	o.t.Helper()
	const busyLane, noLane = 1, 0
	for range 4 {
		exec(o.t, o.s, addToOutbox, busyLane, cursorStep)
		if lanes := o.deliver(noLane); len(lanes) != cursorStep {
			o.t.Fatalf("%d rows were due, want %d", len(lanes), cursorStep)
		}
	}
	o.deliver(noLane)
}

func (o *playedOutbox) wantsDue(fullLane int64, want ...int64) {
	o.t.Helper()
	if lanes := o.deliver(fullLane); !slices.Equal(lanes, want) {
		o.t.Fatalf("rows of the lanes %v were due, want %v", lanes, want)
	}
}

func (o *playedOutbox) wantsCursorAtEnd() {
	o.t.Helper()
	if behind := o.cursor.nextUnseen - o.cursor.from; behind > 2*cursorStep {
		o.t.Fatalf("a read walks over %d delivered rows", behind)
	}
}

func TestTheCursorOfTheOutboxMissesNoRow(t *testing.T) {
	s := openStore(t)
	o := &playedOutbox{t: t, s: s, reign: newReign(t, s)}
	const noLane, lateLane, delayedLane = 0, 2, 3
	ctx := t.Context()
	elsewhere, err := s.mainPool.Begin(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer elsewhere.Rollback(ctx)
	if _, err := elsewhere.Exec(ctx, `SELECT txid_current(), count(*) FROM outbox`); err != nil {
		t.Fatal(err)
	}
	o.passSteps()
	o.wantsCursorAtEnd()

	// A new leader finds the outbox empty.
	o.cursor = OutboxCursor{}
	o.wantsDue(noLane)
	if o.cursor.from < 4*cursorStep {
		t.Fatalf("its second read begins at %d", o.cursor.from)
	}

	// A row is committed long after later ones.
	if _, err := elsewhere.Exec(ctx, addToOutbox, lateLane, 1); err != nil {
		t.Fatal(err)
	}
	o.passSteps()
	if err := elsewhere.Commit(ctx); err != nil {
		t.Fatal(err)
	}
	o.wantsDue(noLane, lateLane)
	o.passSteps()
	o.wantsCursorAtEnd()

	// The cursor passes two delayed rows. The first is resumed by the timer, and the second when the first has left.
	exec(t, s, addToOutbox, delayedLane, 2)
	o.wantsDue(delayedLane, delayedLane, delayedLane)
	o.passSteps()
	o.wantsCursorAtEnd()
	if _, err := s.ResumeOutbox(ctx, o.reign, &o.cursor); err != nil {
		t.Fatal(err)
	}
	o.wantsDue(noLane, delayedLane)
	o.wantsDue(noLane, delayedLane)
	o.wantsDue(noLane)

	// Removing a later row, as when its sender gives up, resumes an earlier row of the lane that the cursor has passed.
	exec(t, s, addToOutbox, delayedLane, 1)
	o.wantsDue(delayedLane, delayedLane)
	o.passSteps()
	exec(t, s, addToOutbox, delayedLane, 1)
	o.wantsDue(noLane, delayedLane)
	o.wantsDue(noLane, delayedLane)
}
