package sdkpgx

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/embedded"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	heddle "github.com/heddle-io/heddle/sdk"
)

// start runs an engine on the database and gives a client of it.
func start(t *testing.T, dsn string, change func(*engine.Config)) *heddle.Client {
	t.Helper()
	cfg := embedded.Config(dsn)
	cfg.Logger = slog.New(slog.DiscardHandler)
	change(&cfg)
	e, err := engine.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if err := e.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := e.Stop(context.Background()); err != nil {
			t.Error(err)
		}
	})
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{e.URL()}})
	if err != nil {
		t.Fatal(err)
	}
	return client
}

// An order is committed together with its workflow, or the transaction learns why
// it cannot be: by the limits of the engine that runs, whatever they are.
func TestWhatTheEngineWouldRefuse(t *testing.T) {
	dsn := enginetest.Database(t)
	start(t, dsn, func(c *engine.Config) { c.MaxBody, c.MaxNodes = 2<<20, 3 })
	conn := connect(t, dsn)
	tx := begin(t, conn)
	defer tx.Rollback(context.Background())
	graph := func(args ...string) *heddle.Workflow {
		wf := heddle.NewWorkflow("order")
		wf.AddAll(func(yield func(heddle.Job) bool) {
			for _, a := range args {
				if !yield(echo.Job(a, heddle.JobOptions{Name: "mail " + a[:1]})) {
					return
				}
			}
		})
		return wf
	}
	old := uuid.Must(uuid.NewV7())
	old[0]-- // some decades ago
	fits, long := strings.Repeat("x", 2<<20-2), strings.Repeat("y", 2<<20-1)
	for _, c := range []struct {
		name string
		work heddle.Work
		want []string // of the error; none: it is taken
	}{
		{"arguments at the limit", echo.Job(fits), nil},
		{"arguments over the limit", echo.Job(long), []string{"test.echo", "2097153 bytes", "2097152", "--max-body"}},
		{"arguments over the limit in a graph", graph("a", long), []string{`"mail y"`, "2097153 bytes"}},
		{"nodes at the limit", graph("a", "b", "c"), nil},
		{"nodes over the limit", graph("a", "b", "c", "d"), []string{"4 nodes", "at most 3", "--max-nodes"}},
		{"an id of another time", heddle.NewWorkflow("w", heddle.WorkflowOptions{ID: old.String()}), []string{old.String(), "more than a day off"}},
		{"an id that is no UUIDv7", heddle.NewWorkflow("w", heddle.WorkflowOptions{ID: uuid.NewString()}), []string{"UUIDv7"}},
	} {
		run, err := Submit(t.Context(), tx, c.work)
		if c.want == nil {
			if err != nil || run == nil {
				t.Errorf("%s: %v", c.name, err)
			}
			continue
		}
		if !errors.Is(err, heddle.ErrInvalid) {
			t.Errorf("%s: %v, want ErrInvalid", c.name, err)
			continue
		}
		for _, part := range c.want {
			if !strings.Contains(err.Error(), part) {
				t.Errorf("%s: %q lacks %q", c.name, err, part)
			}
		}
	}
	if n := len(stored(t, tx.Conn(), "heddle")); n != 2 {
		t.Errorf("%d submissions were written, want 2", n)
	}
}

// What an engine refuses after the commit has failed, and says why.
func TestRefusedAfterTheCommit(t *testing.T) {
	dsn := enginetest.Database(t)
	client := start(t, dsn, func(c *engine.Config) { c.MaxBody = 100 })
	conn := connect(t, dsn)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	submit := func(w heddle.Work) *heddle.Run {
		t.Helper()
		var run *heddle.Run
		err := pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) (err error) {
			// The engine had other limits when the program asked. It cannot say more until the commit.
			if _, err := tx.Exec(ctx, "comment on table heddle.submissions is null"); err != nil {
				return err
			}
			run, err = Submit(ctx, tx, w, Options{Client: client})
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		return run
	}
	id := uuid.Must(uuid.NewV7()).String()
	order := func(args string) *heddle.Workflow {
		wf := heddle.NewWorkflow("order", heddle.WorkflowOptions{ID: id})
		wf.Add(echo.Job(args, heddle.JobOptions{Name: "confirm"}))
		return wf
	}
	const reason = "102 bytes are over the limit of 100"
	long := strings.Repeat("x", 100)
	for _, run := range []*heddle.Run{submit(order(long)), submit(echo.Job(long))} {
		outcome, err := run.Wait(ctx)
		if outcome != heddle.Failed || !errors.Is(err, heddle.ErrInvalid) || !strings.Contains(err.Error(), reason) {
			t.Errorf("Wait: %v, %v", outcome, err)
		}
		if _, err := run.Wait(ctx, "confirm"); !errors.Is(err, heddle.ErrInvalid) || !strings.Contains(err.Error(), reason) {
			t.Errorf("Wait for a node: %v", err)
		}
		if _, err := echo.ResultOf(ctx, run, ""); !errors.Is(err, heddle.ErrNoResult) || !strings.Contains(err.Error(), reason) {
			t.Errorf("ResultOf: %v", err)
		}
		if s, err := run.Get(ctx); err != nil || s.State != heddle.StateFailed {
			t.Errorf("Get: %+v, %v", s, err)
		}
		if _, err := run.Retry(ctx, heddle.RetryOptions{}); !errors.Is(err, heddle.ErrRefused) || !strings.Contains(err.Error(), "submit the work again") {
			t.Errorf("Retry: %v", err)
		}
	}
	// Once the fault is mended, the id is free for the order.
	run := submit(order("short"))
	worker := heddle.NewWorker(client, heddle.WorkerConfig{})
	echo.Handle(worker, func(_ context.Context, s string) (string, error) { return s, nil })
	done := make(chan error, 1)
	working, stop := context.WithCancel(ctx)
	go func() { done <- worker.Run(working) }()
	if outcome, err := run.Wait(ctx); outcome != heddle.Succeeded || err != nil {
		t.Errorf("the order that was mended: %v, %v", outcome, err)
	}
	stop()
	if err := await.Receive(t, "it ends", done); err != nil {
		t.Error(err)
	}
}
