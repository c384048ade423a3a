// Package problems (internal to the engine, not API) tells somebody when a problem begins and
// ends, by submitting the job that the configuration names.
//
// The table problems records what was told. Its rows change in the transaction that creates the
// jobs, behind the leader's fence, so each message is submitted once, whoever leads. The package
// starts no goroutine; only the leader's loop calls it.
package problems

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/jackc/pgx/v5/pgxpool"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/thresholds"
)

// Teller submits the messages.
type Teller struct {
	Job    *Job
	Store  *store.Store
	Pool   *pgxpool.Pool
	Limits thresholds.Problems
	// Find looks for what is wrong. It leaves out the jobs with the key Key.
	Find func(ctx context.Context) (*model.Problems, error)
}

// Look compares what is wrong with what was told. It returns the jobs that it has submitted. Each reign
// has a Watch of its own, and one Look at a time.
func (t *Teller) Look(ctx context.Context, reign model.Reign, w *Watch) ([]model.Submitted, error) {
	found, err := t.Find(ctx)
	if err != nil {
		return nil, err
	}
	due := w.due(found, t.Job)
	// Mostly there is nothing to write, and that takes no transaction of the leader.
	known, err := readTold(ctx, db.New(t.Pool))
	if err != nil {
		return nil, err
	}
	if changed, _ := w.decide(known, due, found, &t.Limits); len(changed) == 0 {
		return nil, nil
	}
	var made *store.Creation
	err = t.Store.InFencedTx(ctx, reign, func(tx pgx.Tx) error {
		q := db.New(tx)
		if err := q.LockProblems(ctx); err != nil { // the commit of an earlier look may still be under way
			return err
		}
		if err := q.ForgetProblems(ctx, tables.TimeParam(pg.EarlierClock(found.At).Add(-remembered))); err != nil {
			return err
		}
		known, err := readTold(ctx, q)
		if err != nil {
			return err
		}
		changed, messages := w.decide(known, due, found, &t.Limits)
		if err := keepTold(ctx, q, changed); err != nil || len(messages) == 0 {
			return err
		}
		made, err = t.submit(ctx, tx, messages)
		return err
	})
	if err != nil || made == nil {
		return nil, err
	}
	return made.Committed(), nil
}

func (t *Teller) submit(ctx context.Context, tx pgx.Tx, messages []message) (*store.Creation, error) {
	subs := make([]model.Submission, len(messages))
	for i, m := range messages {
		var err error
		subs[i], err = t.Job.submission(m)
		if err != nil {
			return nil, err
		}
	}
	made, err := t.Store.CreateWithin(ctx, tx, subs)
	if err != nil {
		return nil, err
	}
	for _, became := range made.Results() {
		if became.Err != nil {
			return nil, became.Err
		}
	}
	return made, nil
}

// told is a row of the table problems.
type told struct {
	key         string
	seen, ended time.Time // ended is zero while it goes on
	returns     int32
	problem     *heddlev1.Problem
}

func readTold(ctx context.Context, q *db.Queries) ([]*told, error) {
	rows, err := q.ToldProblems(ctx)
	if err != nil {
		return nil, fmt.Errorf("read which problem notifications were already sent: %w", err)
	}
	known := make([]*told, len(rows))
	for i, r := range rows {
		known[i] = &told{key: r.Key, seen: r.SeenAt.Time, ended: r.EndedAt.Time, returns: r.Returns, problem: &heddlev1.Problem{}}
		if err := proto.Unmarshal(r.Body, known[i].problem); err != nil {
			return nil, fmt.Errorf("the row %q of the table problems is damaged; delete it: %w", r.Key, err)
		}
	}
	return known, nil
}

func keepTold(ctx context.Context, q *db.Queries, changed []*told) error {
	var p db.KeepProblemsParams
	for _, c := range changed {
		body, err := proto.Marshal(c.problem)
		if err != nil {
			return err
		}
		p.Keys, p.Returns, p.Bodies = append(p.Keys, c.key), append(p.Returns, c.returns), append(p.Bodies, body)
		p.SeenAts = append(p.SeenAts, tables.TimeParam(c.seen))
		p.EndedAts = append(p.EndedAts, pgtype.Timestamptz{Time: c.ended, Valid: !c.ended.IsZero()})
	}
	return q.KeepProblems(ctx, p)
}
