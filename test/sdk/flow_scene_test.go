package sdk

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/await"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/internal/oracle"
)

// scene is one case among several on an engine. It has kinds and a worker of its own.
type scene struct {
	*place
	*diary
	db *pgxpool.Pool
	// name is that of the flow, and is free for a unique key or a schedule.
	name string
	flow heddle.FlowKind[int, int]
	// job notes its argument and returns it.
	job heddle.Kind[string, string]
	// release is the version of the code, for cases that play a deploy.
	release atomic.Int32
	rounds  atomic.Int32

	// Set these before the worker starts. inJob decides how a job ends. afterRound runs while the
	// report of a round is on its way. intercept sees the calls of the worker.
	inJob      func(ctx context.Context, what string) error
	afterRound func(ctx context.Context, round int)
	intercept  connect.UnaryInterceptorFunc

	failures lines
	logged   lines
}

// openWithTables is open with a pool for the engine's tables. At the end, the oracle checks those.
func openWithTables(t *testing.T) (*place, *pgxpool.Pool) {
	t.Helper()
	var dsn string
	p := openWith(t, func(c *engine.Config) { dsn = c.Postgres })
	config := must(pgxpool.ParseConfig(dsn))
	config.ConnConfig.RuntimeParams["search_path"] = "heddle"
	db := must(pgxpool.NewWithConfig(p.ctx, config))
	t.Cleanup(func() {
		defer db.Close()
		ctx := context.WithoutCancel(p.ctx)
		err := pgx.BeginTxFunc(ctx, db, pgx.TxOptions{IsoLevel: pgx.RepeatableRead}, func(tx pgx.Tx) error {
			found, err := oracle.Check(ctx, tx, oracle.Everything)
			if len(found) > 0 {
				t.Errorf("the tables: %v", found)
			}
			return err
		})
		if err != nil {
			t.Error(err)
		}
	})
	return p, db
}

// playScenes runs cases side by side on one engine.
func playScenes(t *testing.T, cases map[string]func(s *scene)) {
	t.Parallel()
	p, db := openWithTables(t)
	var all sync.WaitGroup
	n := 0
	for name, run := range cases {
		// The names differ in letters, because a filter by error ignores numbers.
		s := &scene{diary: &diary{}, db: db, name: fmt.Sprintf("case%c%c", 'a'+n/26, 'a'+n%26)}
		n++
		s.flow, s.job = heddle.NewFlowKind[int, int](s.name, quickly), heddle.NewKind[string, string](s.name+".job")
		all.Go(func() {
			t.Run(name, func(t *testing.T) {
				s.place = &place{t: t, ctx: p.ctx, addr: p.addr, c: p.c}
				t.Cleanup(func() {
					if t.Failed() {
						t.Logf("done: %q; failed attempts: %.1500s", s.done, s.failures.String())
					}
				})
				run(s)
			})
		})
	}
	all.Wait()
}

// serve starts the worker.
func (s *scene) serve(fn func(f *heddle.Flow, n int) (int, error)) {
	host := s.place
	if s.intercept != nil {
		host = &place{t: s.t, ctx: s.ctx, c: must(heddle.NewClient(heddle.ClientConfig{Addrs: []string{s.addr}, Interceptors: []connect.Interceptor{s.intercept}}))}
		s.t.Cleanup(host.c.Close)
	}
	failures := s.failures.logger()
	host.work(heddle.WorkerConfig{
		Slots: 4, Logger: s.logged.logger(), StopTimeout: time.Millisecond,
		OnFailure: func(ctx context.Context, f heddle.Failure) { failures.Log(ctx, slog.LevelInfo, f.Err.Error()) },
		Middleware: []func(heddle.HandlerFunc) heddle.HandlerFunc{func(next heddle.HandlerFunc) heddle.HandlerFunc {
			return func(ctx context.Context, args []byte) ([]byte, error) {
				result, err := next(ctx, args)
				if heddle.JobInfo(ctx).Kind != s.job.Name() {
					if round := s.rounds.Add(1); s.afterRound != nil {
						s.afterRound(ctx, int(round))
					}
				}
				return result, err
			}
		}},
	}, func(w *heddle.Worker) {
		s.flow.Handle(w, fn)
		s.job.Handle(w, func(ctx context.Context, what string) (string, error) {
			if s.inJob != nil {
				if err := s.inJob(ctx, what); err != nil {
					return "", err
				}
			}
			s.note(what)
			return what, nil
		})
	})
}

// start starts the worker and a flow that has no result.
func (s *scene) start(fn func(f *heddle.Flow) error, opts ...heddle.JobOptions) *heddle.Run {
	s.serve(func(f *heddle.Flow, _ int) (int, error) { return 0, fn(f) })
	return s.submit(s.flow.Job(0, opts...))
}

// begin starts a job that is named after its argument, and do also waits for it.
func (s *scene) begin(f *heddle.Flow, what string) *heddle.Future[string] {
	return s.job.Start(f, what, heddle.JobOptions{Name: what})
}

func (s *scene) do(f *heddle.Flow, what string) error { return errorOf(s.begin(f, what).Get()) }

func errorOf[T any](_ T, err error) error { return err }

// try runs a step that has no result.
func try(f *heddle.Flow, name string, do func(ctx context.Context) error) error {
	return errorOf(heddle.RunStep(f, name, func(ctx context.Context) (heddle.None, error) { return heddle.None{}, do(ctx) }))
}

// broken fails in the first release.
func (s *scene) broken() error {
	if s.release.Load() == 0 {
		return heddle.NoRetry(errors.New("broken"))
	}
	return nil
}

// breaks lets the jobs with these arguments fail in the first release.
func (s *scene) breaks(jobs ...string) {
	s.inJob = func(_ context.Context, what string) error {
		if slices.Contains(jobs, what) {
			return s.broken()
		}
		return nil
	}
}

// own returns the run of a handler.
func (s *scene) own(ctx context.Context) *heddle.Run { return s.c.Run(heddle.JobInfo(ctx).WorkflowID) }

func (p *place) ok(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *place) refuses(want, err error) {
	p.t.Helper()
	if !errors.Is(err, want) {
		p.t.Errorf("%v, want %v", err, want)
	}
}

func (p *place) until(what string, holds func() bool) {
	p.t.Helper()
	await.Until(p.t, what, holds)
}

func (s *scene) count(sql string, args ...any) (n int) {
	s.t.Helper()
	s.ok(s.db.QueryRow(context.WithoutCancel(s.ctx), sql, args...).Scan(&n))
	return n
}

// listens waits until a flow of the run is parked for a message.
func (s *scene) listens(run *heddle.Run) {
	s.t.Helper()
	s.until("the flow to wait for a message", func() bool {
		return s.count(`SELECT count(*) FROM jobs WHERE workflow_id = $1 AND length(listens) > 0`, run.ID()) > 0
	})
}

// sticks waits until more attempts have failed with a text than the policy allows a job.
func (s *scene) sticks(text string) {
	s.t.Helper()
	s.until("attempts that fail with "+text, func() bool { return len(s.failures.with(text)) > quickly.Retry.Attempts })
}

// deploy waits until the flow listens, changes the release, and lets the flow go on.
func (s *scene) deploy(run *heddle.Run) {
	s.t.Helper()
	s.listens(run)
	s.release.Add(1)
	s.ok(item.Post(s.ctx, run, ""))
}

func (s *scene) retry(run *heddle.Run, opts heddle.RetryOptions) {
	s.t.Helper()
	s.ok(errorOf(run.Retry(s.ctx, opts)))
}

// endsWith checks the outcome of a run, and what has been done.
func (s *scene) endsWith(run *heddle.Run, outcome heddle.Outcome, done string) {
	s.t.Helper()
	s.ends(run, outcome)
	s.is(s.t, done)
}

func (s *scene) failsWith(run *heddle.Run, text string) {
	s.t.Helper()
	s.ends(run, heddle.Failed)
	if _, err := s.flow.ResultOf(s.ctx, run, ""); err == nil || !strings.Contains(err.Error(), text) {
		s.t.Errorf("%v, want an error with %q", err, text)
	}
}
