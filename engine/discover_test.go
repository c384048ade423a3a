//go:build slow

package engine

import (
	"context"
	"errors"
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

// Where replicas cannot call each other, all take submissions and show them, jobs run
// where the worker is, and the others say why they cannot take commands.
func TestReplicasOnIslands(t *testing.T) {
	t.Parallel()
	all := replicas(t, enginetest.Database(t), 2)
	for _, e := range all {
		forReplicas := e.server.httpServers[len(e.server.httpServers)-1]
		forReplicas.Close() // with its open connections
	}
	// If the leader had called the other replica just before, that one counts as better placed, and takes the seat.
	// So either of them can be the island. The command has no effect if it arrives at a leader.
	var island *Engine
	await.NoError(t, "a replica says that it is cut off", func() error {
		island = all[1]
		if island.isDispatching() {
			island = all[0]
		}
		queues := heddlev1connect.NewQueueServiceClient(island.HTTPClient(), "http://engine")
		_, err := queues.Resume(t.Context(), connect.NewRequest(&heddlev1.QueueServiceResumeRequest{Queue: "default"}))
		if err == nil || !strings.Contains(err.Error(), "cannot reach the leader") {
			return errors.Join(errors.New("the command has another result"), err)
		}
		return nil
	})
	echo := heddle.NewKind[int, int]("echo")
	run, err := inside(t, island).Submit(t.Context(), echo.Job(7))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := inside(t, island).Run(run.ID()).Get(t.Context()); err != nil {
		t.Errorf("it does not show what it has taken: %v", err)
	}
	ctx, stop := context.WithCancel(t.Context())
	w := heddle.NewWorker(inside(t, island), heddle.WorkerConfig{Logger: island.log})
	echo.Handle(w, func(_ context.Context, n int) (int, error) { return n, nil })
	done := make(chan error)
	go func() { done <- w.Run(ctx) }()
	patient, cancel := context.WithTimeout(t.Context(), await.Patience)
	defer cancel()
	if _, err := run.Wait(patient); err != nil {
		t.Error(err)
	}
	stop()
	if err := await.Receive(t, "it ends", done); err != nil {
		t.Error(err)
	}
}
