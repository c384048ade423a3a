package engine

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"testing"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/seat"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/internal/test/rounds"
	"github.com/heddle-io/heddle/raftsched"
	heddle "github.com/heddle-io/heddle/sdk"
)

// replicaOf is a configuration with nothing but the database. Tests stay on this
// machine.
func replicaOf(t testing.TB, dsn string) Config {
	c := testConfig(t, dsn)
	c.DataDir, c.Listen, c.Discover, c.DiscoverListen = "", "", true, "127.0.0.1:0"
	return c
}

// replicas starts some at once, and returns them with the one that leads first.
func replicas(t *testing.T, dsn string, n int) []*Engine {
	t.Helper()
	all := make([]*Engine, n)
	var wg sync.WaitGroup
	for i := range all {
		e, err := New(replicaOf(t, dsn))
		if err != nil {
			t.Fatal(err)
		}
		all[i] = e
		wg.Go(func() {
			if err := e.Start(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	t.Cleanup(func() {
		for _, e := range all {
			stopEngine(t, e)
		}
	})
	await.Until(t, "one of them leads", func() bool {
		for i, e := range all {
			if e.isDispatching() {
				all[0], all[i] = all[i], all[0]
				return true
			}
		}
		return false
	})
	return all
}

// inside is a client of the SDK in the engine's own process.
func inside(t *testing.T, e *Engine) *heddle.Client {
	t.Helper()
	c, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{"http://engine"}, HTTPClient: e.HTTPClient(), Logger: e.log})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// Programs that are started at once, each with an engine, a client and a worker, work
// together. They need no port and no token.
func TestReplicasWorkAtOnce(t *testing.T) {
	t.Parallel()
	all := replicas(t, enginetest.Database(t), 5)
	double := heddle.NewKind[int, int]("double")
	ctx, stop := context.WithCancel(t.Context())
	var workers sync.WaitGroup
	defer workers.Wait()
	defer stop()
	for _, e := range all {
		w := heddle.NewWorker(inside(t, e), heddle.WorkerConfig{Slots: 5, Logger: e.log})
		double.Handle(w, func(_ context.Context, n int) (int, error) { return 2 * n, nil })
		workers.Go(func() {
			if err := w.Run(ctx); err != nil {
				t.Error(err)
			}
		})
	}
	for i, e := range all {
		run, err := inside(t, e).Submit(t.Context(), double.Job(i))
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
	all := replicas(t, enginetest.Database(t), 2)
	begun, end := make(chan struct{}), make(chan struct{})
	wait := heddle.NewKind[int, heddle.None]("wait")
	w := heddle.NewWorker(inside(t, all[0]), heddle.WorkerConfig{Logger: all[0].log})
	wait.Do(w, func(context.Context, int) error { close(begun); <-end; return nil })
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- w.Run(ctx) }()
	run, err := inside(t, all[1]).Submit(t.Context(), wait.Job(1))
	if err != nil {
		t.Fatal(err)
	}
	await.Receive(t, "it begins", begun)
	for i, e := range all {
		s, err := inside(t, e).Run(run.ID()).Get(t.Context())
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

// Workers stay with the replicas when another one comes to lead, also those in the
// process of the one before: nobody takes them for dead. Each term numbers its sessions
// anew.
func TestSessionsOutliveTheLeader(t *testing.T) {
	t.Parallel()
	all := replicas(t, enginetest.Database(t), 2)
	var sessions []uint64
	for _, process := range []string{"in-process:engine:" + strings.Repeat("0", 32), inProcessPrefix + all[1].cfg.NodeID + ":" + strings.Repeat("1", 32)} {
		s, _, err := all[0].node.OpenSession(t.Context(), raftsched.Worker{Name: "w", Process: process})
		if err != nil {
			t.Fatal(err)
		}
		sessions = append(sessions, s)
	}
	await.Until(t, "the other one leads", func() bool {
		if all[0].isDispatching() {
			_, _ = all[0].cluster.Transfer(t.Context(), all[1].cfg.NodeID) // on a busy machine it may take another try
		}
		return all[1].isDispatching()
	})
	for _, s := range all[1].node.Sessions() {
		if s.Closing {
			t.Errorf("session %d is closed", s.ID)
		}
	}
	next, _, err := all[1].node.OpenSession(t.Context(), raftsched.Worker{Name: "w"})
	if err != nil {
		t.Fatal(err)
	}
	if n := len(all[1].node.Sessions()); n != 3 || next>>40 == sessions[0]>>40 {
		t.Errorf("%d sessions; %x follows on %x", n, next, sessions)
	}
}

// A leader that stood still takes the sessions of its successor for ones that are gone.
// It asks before it says so.
func TestDeposedLeaderDeniesNobody(t *testing.T) {
	t.Parallel()
	dsn := enginetest.Database(t)
	e := replicas(t, dsn, 1)[0]
	const strange = 1<<50 + 7
	if _, err := e.scheduler().Heartbeat(t.Context(), raftsched.Heartbeat{Session: strange}); !errors.Is(err, raftsched.ErrUnknownSession) {
		t.Errorf("the leader says %v", err)
	}
	pgtest.Exec(t, dsn, `INSERT INTO heddle.replicas (name, version, api, addresses, key, features)
		SELECT 'another', version, '', '{}', '', features FROM heddle.replicas`) // the seat is only for those that may lead
	await.Until(t, "another engine takes the seat", func() bool {
		var term int64
		if err := e.pg.Main.QueryRow(t.Context(), `SELECT heddle_take_seat('another', term, beat) FROM seat`).Scan(&term); err != nil {
			t.Fatal(err)
		}
		return term != 0 // It is 0 if the leader has just moved the beat.
	})
	if _, err := e.scheduler().Heartbeat(t.Context(), raftsched.Heartbeat{Session: strange}); !errors.Is(err, raftsched.ErrNotLeader) {
		t.Errorf("a deposed leader denies a session: %v", err)
	}
	if _, _, err := e.scheduler().Poll(t.Context(), raftsched.PollRequest{Session: strange, Poll: 1, Max: 1}); !errors.Is(err, raftsched.ErrNotLeader) {
		t.Errorf("it denies a poll: %v", err)
	}
	if err := e.scheduler().CloseSession(t.Context(), strange, 0); !errors.Is(err, raftsched.ErrNotLeader) {
		t.Errorf("it closes a session that it does not know: %v", err)
	}
}

// A replica that does not lead and has nothing to do keeps one connection. It
// starts, and says that it is ready, without those for submissions.
func TestIdleReplicaKeepsOneConnection(t *testing.T) {
	t.Parallel()
	all := replicas(t, enginetest.Database(t), 2)
	idle := all[1]
	if err := idle.pg.Ping(t.Context()); err != nil {
		t.Error(err)
	}
	another, err := idle.pg.Flush.Acquire(t.Context()) // a look opens one more
	if err != nil {
		t.Fatal(err)
	}
	await.Until(t, "there are two", func() bool { return idle.pg.Flush.Stat().IdleConns() > 0 })
	another.Release()
	opened := idle.pg.Main.Stat().NewConnsCount()
	select {
	case <-idle.firstReign: // on a busy machine it may have led
	default:
		if opened > 0 {
			t.Errorf("it has opened %d connections for submissions", opened)
		}
	}
	has := func(e *Engine) int32 {
		return e.pg.Main.Stat().TotalConns() + e.pg.Flush.Stat().TotalConns() + e.pg.Read.Stat().TotalConns()
	}
	await.Until(t, "the others are closed", func() bool { return has(idle) == 1 || has(all[0]) == 1 })
}

// Who has the database refuses the others, and says what to do.
func TestDiscoverRefusals(t *testing.T) {
	t.Parallel()
	dsn := enginetest.Database(t)
	refused := func(c Config, want error, says string) {
		t.Helper()
		e, err := New(c)
		if err != nil {
			t.Fatal(err)
		}
		if err := e.Start(t.Context()); !errors.Is(err, want) || !strings.Contains(err.Error(), says) {
			t.Errorf("%v, want %v with %q", err, want, says)
		}
	}
	configured := startEngine(t, testConfig(t, dsn))
	refused(replicaOf(t, dsn), ErrForeign, "Adopt")
	stopEngine(t, configured)
	refused(replicaOf(t, dsn), ErrForeign, "Adopt")
	c := replicaOf(t, dsn)
	c.Adopt = true
	e := startEngine(t, c)
	await.Until(t, "it leads", e.isDispatching)
	refused(testConfig(t, dsn), ErrForeign, "Adopt")
	c = testConfig(t, dsn)
	c.DataDir, c.Ephemeral = "", true
	refused(c, seat.ErrInUse, e.cfg.NodeID)
	stopEngine(t, e)
	stopEngine(t, startEngine(t, c))
}

// Calls in memory are an admin's, whatever others need.
func TestHTTPClientNeedsNoToken(t *testing.T) {
	t.Parallel()
	c := replicaOf(t, enginetest.Database(t))
	c.Discover, c.DiscoverListen, c.Ephemeral = false, "", true
	c.Authorize = func(*http.Request) (string, Role, error) { return "", 0, errors.New("nobody may") }
	e, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	early := make(chan error)
	go func() {
		_, err := inside(t, e).Submit(t.Context(), heddle.NewKind[int, int]("any").Job(1))
		early <- err
	}()
	if err := e.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := await.Receive(t, "the early call ends", early); err != nil {
		t.Errorf("a call before the start: %v", err)
	}
	stopEngine(t, e)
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

// Where replicas cannot call each other, all take submissions and show them, jobs run
// where the worker is, and the others say why they cannot cancel.
func TestReplicasOnIslands(t *testing.T) {
	rounds.Long(t)
	t.Parallel()
	all := replicas(t, enginetest.Database(t), 2)
	for _, e := range all {
		e.replicaListener.Close()
	}
	island := all[1]
	await.Until(t, "it is known to be cut off", func() bool {
		island.cluster.Peers().Transport().CloseIdleConnections()
		p, _ := island.cluster.Leadership().Leader()
		return p.Unreachable
	})
	echo := heddle.NewKind[int, int]("echo")
	run, err := inside(t, island).Submit(t.Context(), echo.Job(7))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := inside(t, island).Run(run.ID()).Get(t.Context()); err != nil {
		t.Errorf("it does not show what it has taken: %v", err)
	}
	queues := heddlev1connect.NewQueueServiceClient(island.HTTPClient(), "http://engine")
	if _, err := queues.Pause(t.Context(), connect.NewRequest(&heddlev1.QueueServicePauseRequest{Queue: "default"})); err == nil || !strings.Contains(err.Error(), "cannot call the leader") {
		t.Errorf("a pause where the leader cannot be called: %v", err)
	}
	ctx, stop := context.WithCancel(t.Context())
	w := heddle.NewWorker(inside(t, island), heddle.WorkerConfig{Logger: island.log})
	echo.Handle(w, func(_ context.Context, n int) (int, error) { return n, nil })
	done := make(chan error)
	go func() { done <- w.Run(ctx) }()
	if _, err := run.Wait(t.Context()); err != nil {
		t.Error(err)
	}
	stop()
	if err := await.Receive(t, "it ends", done); err != nil {
		t.Error(err)
	}
}

// When Postgres drops all connections, the leader reads the log anew and goes on. No job
// runs twice for it.
func TestLostConnectionsOfReplicas(t *testing.T) {
	rounds.Long(t)
	t.Parallel()
	dsn := enginetest.Database(t)
	all := replicas(t, dsn, 2)
	const jobs = 300
	var mu sync.Mutex
	starts := map[int]int{}
	count := heddle.NewKind[int, heddle.None]("count")
	ctx, stop := context.WithCancel(t.Context())
	var workers sync.WaitGroup
	for _, e := range all {
		w := heddle.NewWorker(inside(t, e), heddle.WorkerConfig{Slots: 10, Logger: e.log})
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
	run, err := inside(t, all[1]).Submit(t.Context(), wf)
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
