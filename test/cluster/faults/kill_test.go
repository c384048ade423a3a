package faults

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/postgres/pgembed"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/internal/test/rounds"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/internal/rig"
)

// The engine is killed (-9) under load and started again, several times. The
// workers keep what they run: no attempt is charged, nothing is lost, and
// nothing acknowledged runs again.
func TestEngineKilledUnderLoad(t *testing.T) {
	rounds.Long(t)
	t.Parallel()
	dsn := enginetest.Database(t)
	s := serve(t, dsn, 10*time.Second)
	v := newEvents(t)
	hire(t, s, v, "a", 20, nil)
	hire(t, s, v, "b", 20, nil)
	l := newLoad(t, s.client(nil), 1)
	const kills = 4
	l.begin(10 * kills)
	for i := range kills {
		l.reach(v, i*250+l.draw(50, 250))
		s.kill()
		if i == 1 { // once more, in the middle of its start
			s.process = play(t, rig.EnginePart, "engine", s.config)
			await.Until(t, "the engine says something", func() bool { return s.log() != "" })
			s.kill()
		}
		s.launch()
	}
	l.finish()
	settle(t, dsn)
	judge(t, dsn, v, l.submitted())
	t.Logf("longest pause between starts: %v", v.longestPause())
}

// Postgres is killed (-9) and started again under load, more than once. While
// it is away nothing is acknowledged; then all goes on by itself.
func TestPostgresKilledUnderLoad(t *testing.T) {
	rounds.Long(t)
	t.Parallel()
	pg := pgtest.Server(t, true, nil)
	s := serve(t, pg.DSN(), 10*time.Second)
	v := newEvents(t)
	hire(t, s, v, "a", 20, nil)
	hire(t, s, v, "b", 20, nil)
	l := newLoad(t, s.client(nil), 2)
	once := s.client(func(c *heddle.ClientConfig) { c.RetryFor = -1 })
	const kills = 2
	l.begin(15 * kills)
	for i := range kills {
		l.reach(v, i*300+l.draw(50, 300))
		pg.Kill()
		if _, err := once.Submit(t.Context(), taskKind.Job(task{})); !errors.Is(err, heddle.ErrUnavailable) {
			t.Errorf("submit without a database: %v, want that it is unavailable", err)
		}
		relaunch(t, pg)
		back, acks, starts := time.Now(), v.acks(), v.starts("")
		await.Until(t, "ends are acknowledged again", func() bool { return v.acks() > acks })
		acked := time.Since(back)
		await.Until(t, "jobs start again", func() bool { return v.starts("") > starts })
		t.Logf("Postgres is back: the first end acknowledged after %v, the first job started after %v", acked, time.Since(back))
	}
	l.finish()
	settle(t, pg.DSN())
	judge(t, pg.DSN(), v, l.submitted())
	t.Logf("longest pause between starts: %v", v.longestPause())
}

// Postgres is down when the engine starts: it says so and waits. It starts as
// soon as Postgres is there.
func TestPostgresDownAtStart(t *testing.T) {
	rounds.Long(t)
	t.Parallel()
	pg := pgtest.Server(t, true, nil)
	pg.Kill()
	s := newServer(t, pg.DSN(), t.TempDir(), 10*time.Second)
	s.process = play(t, rig.EnginePart, "engine", s.config)
	await.Until(t, "the engine says that Postgres is away", func() bool {
		return strings.Contains(s.log(), "postgres cannot be reached")
	})
	if _, body := enginetest.HTTPGet(t, s.url()+"/readyz"); !strings.Contains(body, "the engine is not running: it is waiting for postgres") {
		t.Errorf("/readyz says %q", body)
	}
	select {
	case <-s.Ended():
		t.Fatal("the engine ended because Postgres was away")
	default:
	}
	relaunch(t, pg)
	s.hear("ready", startTime)
	v := newEvents(t)
	hire(t, s, v, "a", 10, nil)
	l := newLoad(t, s.client(nil), 3)
	l.begin(2)
	l.finish()
	settle(t, pg.DSN())
	judge(t, pg.DSN(), v, l.submitted())
	if code := s.terminate(startTime); code != 0 {
		t.Errorf("the engine ended with code %d", code)
	}
}

// relaunch starts a killed server again as soon as the system has cleared its
// children away.
func relaunch(t testing.TB, pg *pgembed.Server) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), startTime)
	defer cancel()
	var err error
	await.Until(t, "Postgres starts again", func() bool {
		err = pg.Launch(ctx)
		return err == nil
	})
}
