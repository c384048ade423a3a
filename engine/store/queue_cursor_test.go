package store

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
)

// playedOutbox imitates the delivery loop of a leader, without delivering anything.
type playedOutbox struct {
	t      *testing.T
	s      *opened
	reign  model.Reign
	cursor QueueCursor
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
	o.cursor = QueueCursor{}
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

// Each reader of a table that serves as a queue begins behind the rows that have left it, although an old snapshot keeps their index entries.
func TestAnOldSnapshotSlowsNoQueue(t *testing.T) {
	s := openStore(t)
	ctx := t.Context()
	elsewhere := connectBeside(t, s)
	if _, err := elsewhere.Exec(ctx, `BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT txid_current()`); err != nil {
		t.Fatal(err)
	}
	const leftRows = 5000
	exec(t, s, `INSERT INTO submissions (workflow_id, part, parts, body) SELECT gen_random_uuid(), 0, 1, '' FROM generate_series(1, $1::int4)`, leftRows)
	exec(t, s, addToOutbox, 1, leftRows)
	exec(t, s, `INSERT INTO run_waits (workflow_id, node, due_at, target_node, unique_key, path)
		SELECT gen_random_uuid(), 1, now() - interval '1 hour', 0, '', '' FROM generate_series(1, $1::int4)`, leftRows)
	exec(t, s, `INSERT INTO jobs (workflow_id, node, route, run_at, state, priority, max_attempts, key, expires_at)
		SELECT gen_random_uuid(), 1, 0, now(), 0, 0, 0, '', now() + (i % 2 * 2 - 1) * interval '1 hour' FROM generate_series(1, $1::int4) i`, leftRows)
	for _, table := range []string{"submissions", "outbox", "run_waits", "jobs"} {
		exec(t, s, `DELETE FROM `+table)
	}
	o := &playedOutbox{t: t, s: s, reign: newReign(t, s)}
	o.wantsDue(0)
	if imported, err := s.Import(ctx, decodeJSON, 10); err != nil || len(imported) != 0 {
		t.Fatalf("the import has %v, %v", imported, err)
	}
	exec(t, s, addToOutbox, 1, 1)

	tx, err := s.mainPool.Begin(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback(ctx)
	q := db.New(tx)
	rowsRead := func() (n int64) {
		const sum = `SELECT sum(pg_stat_get_xact_tuples_returned(oid)) FROM pg_class WHERE relnamespace = current_schema()::regnamespace`
		if err := tx.QueryRow(ctx, sum).Scan(&n); err != nil {
			t.Fatal(err)
		}
		return n
	}
	aMinute := time.Minute.Microseconds()
	for name, read := range map[string]func() (any, error){
		"inbox": func() (any, error) { return q.FirstSubmission(ctx, s.inbox.from.Load()) },
		"outbox": func() (any, error) {
			return q.DueDeliveries(ctx, db.DueDeliveriesParams{First: o.cursor.from, InboxFirst: s.inbox.from.Load(), MaxRows: 10, Bytes: 100})
		},
		"waits for runs": func() (any, error) {
			return q.NextDueRunWaits(ctx, db.NextDueRunWaitsParams{LookBackUs: &aMinute, MaxRows: 10})
		},
		"first timer": func() (any, error) { return q.FirstExpiry(ctx, &aMinute) },
		"next timer":  func() (any, error) { return q.NextExpiry(ctx) },
	} {
		before := rowsRead()
		if _, err := read(); err != nil {
			t.Fatal(err)
		}
		if n := rowsRead() - before; n > leftRows/10 {
			t.Errorf("%s: a read walks over %d rows", name, n)
		}
	}
}

func TestTheCursorOfTheInboxMissesNoRow(t *testing.T) {
	s := openStore(t)
	ctx := t.Context()
	const addRows = `INSERT INTO submissions (workflow_id, part, parts, body) SELECT gen_random_uuid(), 0, 1, '' FROM generate_series(1, $1::int4)`
	wantsImported := func(want int) {
		t.Helper()
		if imported, err := s.Import(ctx, decodeJSON, 1000); err != nil || len(imported) != want {
			t.Fatalf("%d rows have left the inbox, want %d: %v", len(imported), want, err)
		}
	}
	passSteps := func() {
		t.Helper()
		for range 3 {
			exec(t, s, addRows, cursorStep)
			wantsImported(cursorStep)
		}
		wantsImported(0)
	}
	elsewhere := connectBeside(t, s)
	execElsewhere := func(sql string, args ...any) {
		t.Helper()
		if _, err := elsewhere.Exec(ctx, sql, args...); err != nil {
			t.Fatal(err)
		}
	}

	// A row is committed long after later ones.
	execElsewhere(`BEGIN`)
	execElsewhere(addRows, 1)
	passSteps()
	execElsewhere(`COMMIT`)
	wantsImported(1)

	// Another engine locks a row, and does not import it.
	exec(t, s, addRows, 1)
	execElsewhere(`BEGIN; SELECT FROM submissions FOR UPDATE`)
	passSteps()
	execElsewhere(`ROLLBACK`)
	wantsImported(1)
	passSteps()
	if behind := s.inbox.cursor.nextUnseen - s.inbox.from.Load(); behind > 2*cursorStep {
		t.Fatalf("a read walks over %d imported rows", behind)
	}

	// The numbers of a database that has failed over go back.
	exec(t, s, `ALTER TABLE submissions ALTER number RESTART`)
	exec(t, s, addRows, 1)
	s.ResetInboxCursor()
	wantsImported(1)
}

// connectBeside returns a connection whose transactions may stay idle.
func connectBeside(t *testing.T, s *opened) *pgx.Conn {
	t.Helper()
	pooled, err := s.mainPool.Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	conn := pooled.Hijack()
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	if _, err := conn.Exec(t.Context(), `SET idle_in_transaction_session_timeout = 0`); err != nil {
		t.Fatal(err)
	}
	return conn
}
