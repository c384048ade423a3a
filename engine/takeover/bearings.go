package takeover

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
)

const (
	// NoteEvery is the time between two calls of NoteTime.
	NoteEvery = 10 * time.Second
	// clockSlack is how far the clock may go back unnoticed.
	clockSlack = 2 * time.Second
)

// Noted is what a process knows of the database's clock. The zero value is nothing.
type Noted struct {
	// Stored is the reading that the process has last stored there.
	Stored time.Time

	reading      time.Time     // that reading, or a later one that was further ahead
	readAt       time.Time     // when it came, by this process's monotonic clock
	setForwardBy time.Duration // by which the clock has been set forward, and not back again
}

// expectedNow is what the database's clock shows at least, unless it has been set back.
func (n Noted) expectedNow() time.Time { return n.reading.Add(time.Since(n.readAt)) }

// See takes a reading that has just arrived. It reports whether the clock seems to have been set.
func (n *Noted) See(now time.Time) bool {
	if n.readAt.IsZero() {
		return false
	}
	step := now.Sub(n.expectedNow())
	if step > clockSlack {
		n.reading, n.readAt, n.setForwardBy = now, time.Now(), n.setForwardBy+step
	}
	return step.Abs() > clockSlack
}

// Store takes a reading that has just been stored.
func (n *Noted) Store(now time.Time) {
	if !n.readAt.IsZero() {
		if step := now.Sub(n.expectedNow()); step.Abs() > clockSlack {
			n.setForwardBy = max(n.setForwardBy+step, 0)
		}
	}
	n.Stored, n.reading, n.readAt = now, now, time.Now()
}

// Bearings are what a new leader knows of its database.
type Bearings struct {
	// Now is the reading of the clock that is stored.
	Now time.Time
	// Moved says how the database was last found to be a copy, at MovedAt. Empty: it never was.
	Moved   string
	MovedAt time.Time
}

// TakeBearings compares the database with what the last leader has noted of it. It logs that it was copied or
// restored. If the clock has gone back, it makes the jobs due again that were. Call it after Takeover, before any job is
// read. own is what this process has noted last.
func (r *Reader) TakeBearings(ctx context.Context, reign model.Reign, noted Noted) (Bearings, error) {
	b, err := r.takeBearings(ctx, reign, noted)
	if pg.Code(err) == CodeFenced {
		err = ErrFenced
	}
	if err != nil {
		return Bearings{}, fmt.Errorf("compare the database with the last leader's: %w", err)
	}
	return b, nil
}

func (r *Reader) takeBearings(ctx context.Context, reign model.Reign, noted Noted) (Bearings, error) {
	tx, err := r.pool.Begin(ctx)
	if err != nil {
		return Bearings{}, err
	}
	defer tx.Rollback(context.WithoutCancel(ctx))
	q := db.New(tx)
	if err := q.Fence(ctx, db.FenceParams{Epoch: int64(reign.Epoch), Timeline: reign.Timeline}); err != nil {
		return Bearings{}, err
	}
	oldClock := noted.expectedNow()
	row, err := q.Bearings(ctx)
	if err != nil {
		return Bearings{}, err
	}
	b, now := Bearings{Moved: row.Moved, MovedAt: row.MovedAt.Time}, row.Now.Time
	moved := describeMove(row, reign.Timeline)
	if moved != "" {
		b.Moved, b.MovedAt = moved, now
	}
	margin := clockSlack // by which the old clock may have been later than was
	if !noted.Stored.Equal(row.SeenAt.Time) {
		oldClock, margin = row.SeenAt.Time, NoteEvery
	}
	wentBack, jobs := row.SeenAt.Valid && oldClock.Sub(now) > clockSlack, int64(0)
	if wentBack {
		until := oldClock.Add(margin)
		jobs, err = q.TakeBackJobs(ctx, db.TakeBackJobsParams{
			Was: tables.TimeParam(until), TrulyWas: tables.TimeParam(until.Add(-noted.setForwardBy)), SeenAt: row.SeenAt, SeenXid: row.SeenXid,
		})
		if err != nil {
			return b, err
		}
		if err := q.TakeBackReplicas(ctx); err != nil {
			return b, err
		}
	}
	seen, err := q.SetBearings(ctx, db.SetBearingsParams{
		Server: row.Server, Database: row.Database, Tables: row.Tables, Timeline: reign.Timeline,
		Moved: b.Moved, MovedAt: pgTime{Time: b.MovedAt, Valid: b.Moved != ""},
	})
	if err != nil {
		return b, err
	}
	b.Now = seen.Time
	if err := pg.Commit(ctx, tx); err != nil {
		return b, err
	}
	if moved != "" {
		r.log.Warn("the database was copied or restored", "how", moved,
			"advice", "its open jobs and its schedules run from here; if the original is still in use, the engines here need --paused")
	}
	if wentBack {
		r.log.Warn("the clock of postgres has gone back; jobs that were due stay due", "by", oldClock.Sub(now).Round(time.Second), "jobs", jobs)
	}
	return b, nil
}

// describeMove says how a database differs from the one that the last leader had; "": it does not.
func describeMove(r db.BearingsRow, timeline int32) string {
	switch {
	case r.WasDatabase == "":
		return ""
	case r.WasServer != r.Server && r.WasServer != "" && r.Server != "":
		return fmt.Sprintf("its tables come from the database %q of another server", r.WasDatabase)
	case r.WasDatabase != r.Database:
		return fmt.Sprintf("its tables come from the database %q", r.WasDatabase)
	case r.WasTables != r.Tables:
		return "its tables come from a dump"
	case r.WasTimeline != timeline && r.WasTimeline > 0 && timeline > 0: // below 0, every restart changes it
		return fmt.Sprintf("its server is a promoted standby or a recovered backup (timeline %d, was %d)", timeline, r.WasTimeline)
	}
	return ""
}

// NoteTime stores the database's clock for the next leader. It returns ErrFenced if the leader has to take over
// anew: the clock has gone back since last, or the reign is over.
func (r *Reader) NoteTime(ctx context.Context, reign model.Reign, last Noted) (time.Time, error) {
	seen, err := r.queries.NoteTime(ctx, db.NoteTimeParams{
		Earliest: tables.TimeParam(last.expectedNow().Add(-clockSlack)), Epoch: int64(reign.Epoch), Timeline: reign.Timeline,
	})
	if errors.Is(err, pgx.ErrNoRows) {
		err = ErrFenced
	}
	if err != nil {
		return time.Time{}, fmt.Errorf("note the database's clock: %w", err)
	}
	return seen.Time, nil
}

// PauseAll pauses all queues and schedules. With depose, a leader that may be running takes over anew at its next
// write, and so learns of it.
func (r *Reader) PauseAll(ctx context.Context, author string, depose bool) error {
	paused, err := r.queries.PauseAll(ctx, db.PauseAllParams{Author: author, Note: "the engine was started with --paused", Depose: depose})
	if err != nil {
		return fmt.Errorf("pause all queues and schedules: %w", err)
	}
	r.log.Warn("all queues and schedules are paused; resume them on the admin page", "more_queues", paused.Queues, "more_schedules", paused.Schedules)
	return nil
}
