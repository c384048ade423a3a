package sdk

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/await"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdkpgx"
)

// booked is a place whose database has a table of the user's.
func booked(t *testing.T) (*place, *pgxpool.Pool) {
	t.Helper()
	t.Parallel()
	var dsn string
	p := openWith(t, func(c *engine.Config) { dsn = c.Postgres })
	pool, err := pgxpool.New(p.ctx, dsn)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	if _, err := pool.Exec(p.ctx, `CREATE TABLE bookings (by text)`); err != nil {
		t.Fatal(err)
	}
	return p, pool
}

// books are the rows of the user's table.
func (p *place) books(pool *pgxpool.Pool) string {
	p.t.Helper()
	rows, _ := pool.Query(p.ctx, `SELECT by FROM bookings ORDER BY by`)
	all, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		p.t.Fatal(err)
	}
	return strings.Join(all, " ")
}

var book = heddle.NewKind[string, string]("m.book", heddle.JobOptions{Retry: &heddle.Retry{Attempts: 1}})

// An attempt is given up while its transaction is open, and commits after the next attempt
// has begun. That one can write nothing more, and the job ends with the first result.
func TestDoneByAnAttemptThatWasGivenUp(t *testing.T) {
	p, pool := booked(t)
	begun, commit, wrote := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	old := heddle.NewWorker(p.c, heddle.WorkerConfig{Name: "old", StopTimeout: -1, StopGrace: -1})
	book.Handle(old, func(ctx context.Context, _ string) (string, error) {
		wrote <- pgx.BeginFunc(context.WithoutCancel(ctx), pool, func(tx pgx.Tx) error {
			_, err := tx.Exec(context.WithoutCancel(ctx), `INSERT INTO bookings VALUES ('old')`)
			err = errors.Join(err, sdkpgx.Done(ctx, tx, "old"))
			close(begun)
			<-commit
			return err
		})
		return "", errors.New("nobody hears of this")
	})
	ctx, stop := context.WithCancel(p.ctx)
	ended := make(chan error, 1)
	go func() { ended <- old.Run(ctx) }()
	run := p.submit(book.Job("A-1", heddle.JobOptions{Retry: tries(2, time.Hour)})) // with one attempt, the stop would fail it
	<-begun
	stop()
	if err := <-ended; !errors.Is(err, heddle.ErrShutdown) {
		t.Fatalf("the old worker: %v, want that it has given up a handler", err)
	}
	waits := make(chan struct{})
	p.work(heddle.WorkerConfig{Name: "new"}, func(w *heddle.Worker) {
		book.Handle(w, func(ctx context.Context, _ string) (string, error) {
			err := pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
				if _, err := tx.Exec(ctx, `INSERT INTO bookings VALUES ('new')`); err != nil {
					return err
				}
				close(waits)
				return sdkpgx.Done(ctx, tx, "new")
			})
			return "new", err
		})
	})
	await.Receive(t, "the new attempt", waits)
	close(commit)
	if err := <-wrote; err != nil {
		t.Fatalf("the old attempt: %v", err)
	}
	p.ends(run, heddle.Succeeded)
	if result, err := book.ResultOf(p.ctx, run, ""); result != "old" || err != nil {
		t.Errorf("result %q, %v, want that of the first attempt", result, err)
	}
	if rows := p.books(pool); rows != "old" {
		t.Errorf("the table has %q", rows)
	}
	if lines := p.log.with("attempt failed"); len(lines) > 0 {
		t.Errorf("the log calls it a failure: %s", lines)
	}
}

// What a handler returns after its commit changes nothing. If the transaction does not
// commit, nothing has happened, and the job goes on as without it.
func TestDoneOrNot(t *testing.T) {
	p, pool := booked(t)
	tries := 0
	kind := heddle.NewKind[string, string]("m.or", heddle.JobOptions{Retry: &heddle.Retry{Attempts: 2, Delays: []time.Duration{time.Millisecond}}})
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		kind.Handle(w, func(ctx context.Context, how string) (string, error) {
			tries++
			tx, err := pool.Begin(ctx)
			if err != nil {
				return "", err
			}
			defer tx.Rollback(ctx)
			if _, err := tx.Exec(ctx, `INSERT INTO bookings VALUES ($1)`, how); err != nil {
				return "", err
			}
			if err := sdkpgx.Done(ctx, tx, "first"); err != nil {
				return "", err
			}
			if how == "rolled back" && tries == 1 {
				return "", errors.New("no power")
			}
			if err := tx.Commit(ctx); err != nil {
				return "", err
			}
			switch how {
			case "another result":
				return "another", nil
			case "for good":
				return "", heddle.NoRetry(errors.New("no mail"))
			case "snoozed":
				return "", heddle.Snooze(time.Hour)
			case "panics":
				heddle.Then(ctx)
			}
			return "", errors.New("no mail")
		})
	})
	for _, how := range []string{"another result", "fails", "for good", "snoozed", "rolled back", "panics"} {
		tries = 0
		if result, err := kind.Call(p.ctx, p.c, how); err != nil || result != "first" {
			t.Errorf("%s: %q, %v", how, result, err)
		}
		if want := map[string]int{"rolled back": 2}[how]; tries != max(want, 1) {
			t.Errorf("%s: %d attempts", how, tries)
		}
	}
	if rows := p.books(pool); rows != "another result fails for good panics rolled back snoozed" {
		t.Errorf("the table has %q", rows)
	}
}

// A job that had succeeded and runs once more, because of what comes before it, begins anew:
// with its steps, and with its own end.
func TestRerunBeginsAnew(t *testing.T) {
	p, pool := booked(t)
	charged := 0
	first := heddle.NewKind[heddle.None, heddle.None]("m.first", heddle.JobOptions{Name: "first", Retry: &heddle.Retry{Attempts: 1}})
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		first.Do(w, func(context.Context, heddle.None) error { return errors.New("always") })
		book.Handle(w, func(ctx context.Context, by string) (string, error) {
			n, err := heddle.Step(ctx, "charge", func(context.Context) (int, error) { charged++; return charged, nil })
			if err != nil || n != charged {
				return "", errors.Join(err, errors.New("an old result"))
			}
			return "", pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
				_, err := tx.Exec(ctx, `INSERT INTO bookings VALUES ($1)`, by)
				return errors.Join(err, sdkpgx.Done(ctx, tx, by))
			})
		})
	})
	wf := heddle.NewWorkflow("rerun")
	wf.Add(book.Job("A-1", heddle.JobOptions{Name: "book"})).After(wf.Add(first.Job(heddle.None{})).On(heddle.Finished))
	run := p.submit(wf)
	p.ends(run, heddle.Failed)
	if _, err := run.Retry(p.ctx, heddle.RetryOptions{Path: "first", Downstream: true}); err != nil {
		t.Fatal(err)
	}
	p.ends(run, heddle.Failed)
	if by, err := book.ResultOf(p.ctx, run, "book"); by != "A-1" || err != nil {
		t.Errorf("result %q, %v", by, err)
	}
	if rows := p.books(pool); rows != "A-1 A-1" || charged != 2 {
		t.Errorf("two runs wrote %q and charged %d times", rows, charged)
	}
}

// Mistakes with Done are told before anything is written.
func TestDoneMistakes(t *testing.T) {
	p, pool := booked(t)
	err := pgx.BeginFunc(p.ctx, pool, func(tx pgx.Tx) error { return sdkpgx.Done(p.ctx, tx, nil) })
	if !errors.Is(err, heddle.ErrNotInHandler) {
		t.Errorf("outside a handler: %v", err)
	}
	mistakes := map[string]struct {
		do   func(ctx context.Context, tx pgx.Tx) error
		want string
	}{
		"no transaction": {func(ctx context.Context, _ pgx.Tx) error { return sdkpgx.Done(ctx, nil, nil) }, "tx: nil"},
		"no JSON":        {func(ctx context.Context, tx pgx.Tx) error { return sdkpgx.Done(ctx, tx, func() {}) }, "result: json: unsupported type: func()"},
		"too large": {func(ctx context.Context, tx pgx.Tx) error { return sdkpgx.Done(ctx, tx, strings.Repeat("x", 1<<20)) },
			"the result has 1048578 bytes, but at most 1048576 are allowed"},
		"another schema": {func(ctx context.Context, tx pgx.Tx) error {
			return sdkpgx.Done(ctx, tx, nil, sdkpgx.Options{Schema: "mine"})
		},
			`this database has no table "mine"."submissions"`},
		"then": {func(ctx context.Context, tx pgx.Tx) error { heddle.Then(ctx); return sdkpgx.Done(ctx, tx, nil) },
			"nodes added with Then are not part of the transaction"},
	}
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		book.Handle(w, func(ctx context.Context, name string) (string, error) {
			return "", pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return mistakes[name].do(ctx, tx) })
		})
	})
	for name, m := range mistakes {
		if _, err := book.Call(p.ctx, p.c, name); err == nil || !strings.Contains(err.Error(), m.want) {
			t.Errorf("%s: %v, want %s", name, err, m.want)
		}
	}
}
