package cluster

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"testing"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/embedded"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/harness"
)

// Programs that are started at once, each with an engine, a client and a worker, work
// together. They need no port and no token.
func TestReplicasWorkAtOnce(t *testing.T) {
	t.Parallel()
	all := harness.StartReplicas(t, enginetest.Database(t), 5)
	double := heddle.NewKind[int, int]("double")
	ctx, stop := context.WithCancel(t.Context())
	var workers sync.WaitGroup
	defer workers.Wait()
	defer stop()
	for _, e := range all {
		w := heddle.NewWorker(harness.InProcessClient(t, e), heddle.WorkerConfig{Slots: 5, Logger: e.Config.Logger})
		double.Handle(w, func(_ context.Context, n int) (int, error) { return 2 * n, nil })
		workers.Go(func() {
			if err := w.Run(ctx); err != nil {
				t.Error(err)
			}
		})
	}
	for i, e := range all {
		run, err := harness.InProcessClient(t, e).Submit(t.Context(), double.Job(i))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := run.Wait(t.Context()); err != nil {
			t.Errorf("submitted at replica %d: %v", i, err)
		}
	}
}

// Only the leader knows which jobs run, and every replica shows it.
func TestReplicasShowRunningJobs(t *testing.T) {
	t.Parallel()
	all := harness.StartReplicas(t, enginetest.Database(t), 2)
	begun, end := make(chan struct{}), make(chan struct{})
	wait := heddle.NewKind[int, heddle.None]("wait")
	w := heddle.NewWorker(harness.InProcessClient(t, all[0]), heddle.WorkerConfig{Logger: all[0].Config.Logger})
	wait.Do(w, func(context.Context, int) error { close(begun); <-end; return nil })
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- w.Run(ctx) }()
	run, err := harness.InProcessClient(t, all[1]).Submit(t.Context(), wait.Job(1))
	if err != nil {
		t.Fatal(err)
	}
	await.Receive(t, "it begins", begun)
	for i, e := range all {
		s, err := harness.InProcessClient(t, e).Run(run.ID()).Get(t.Context())
		if err != nil || s.Jobs.Running != 1 {
			t.Errorf("replica %d shows %+v, %v", i, s, err)
		}
	}
	close(end)
	if _, err := run.Wait(t.Context()); err != nil {
		t.Error(err)
	}
	stop()
	if err := await.Receive(t, "it ends", done); err != nil {
		t.Error(err)
	}
}

// Calls in memory are an admin's, whatever others need.
func TestHTTPClientNeedsNoToken(t *testing.T) {
	t.Parallel()
	c := harness.ReplicaConfig(t, enginetest.Database(t))
	c.Discover, c.DiscoverListen, c.Ephemeral = false, "", true
	c.Authorize = func(*http.Request) (string, engine.Role, error) { return "", 0, errors.New("nobody may") }
	e, err := engine.New(c)
	if err != nil {
		t.Fatal(err)
	}
	early := make(chan error)
	go func() {
		_, err := harness.InProcessClient(t, &harness.Engine{Engine: e, Config: c}).Submit(t.Context(), heddle.NewKind[int, int]("any").Job(1))
		early <- err
	}()
	if err := e.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := await.Receive(t, "the early call ends", early); err != nil {
		t.Errorf("a call before the start: %v", err)
	}
	embedded.Stop(t, e)
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	req, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://engine/healthz", nil)
	res, err := e.HTTPClient().Do(req)
	if err == nil {
		res.Body.Close()
	}
	if err == nil || ctx.Err() != nil {
		t.Errorf("after the stop: %v", err)
	}
}

// When Postgres drops all connections, the leader reads the log anew and goes on. No job
// runs twice for it.
func TestLostConnectionsOfReplicas(t *testing.T) {
	t.Parallel()
	dsn := enginetest.Database(t)
	all := harness.StartReplicas(t, dsn, 2)
	const jobs = 300
	var mu sync.Mutex
	starts := map[int]int{}
	count := heddle.NewKind[int, heddle.None]("count")
	ctx, stop := context.WithCancel(t.Context())
	var workers sync.WaitGroup
	for _, e := range all {
		w := heddle.NewWorker(harness.InProcessClient(t, e), heddle.WorkerConfig{Slots: 10, Logger: e.Config.Logger})
		count.Do(w, func(_ context.Context, n int) error {
			mu.Lock()
			defer mu.Unlock()
			starts[n]++
			return nil
		})
		workers.Go(func() {
			if err := w.Run(ctx); err != nil {
				t.Error(err)
			}
		})
	}
	wf := heddle.NewWorkflow("counted")
	for n := range jobs {
		wf.Add(count.Job(n, heddle.JobOptions{Queue: "default"}))
	}
	run, err := harness.InProcessClient(t, all[1]).Submit(t.Context(), wf)
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		pgtest.Exec(t, dsn, `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()`)
	}
	if outcome, err := run.Wait(t.Context()); err != nil || outcome != heddle.Succeeded {
		t.Errorf("%v, %v", outcome, err)
	}
	stop()
	workers.Wait()
	for n, times := range starts {
		if times != 1 {
			t.Errorf("job %d has started %d times", n, times)
		}
	}
	if len(starts) != jobs {
		t.Errorf("%d jobs have started", len(starts))
	}
}
