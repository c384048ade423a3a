package harness

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/internal/test/embedded"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/logtest"
	"github.com/heddle-io/heddle/internal/test/rounds"
)

// sharedEngine is an engine that tests use one after the other.
type sharedEngine struct {
	*Engine
	log   logtest.Log
	owner outlivingTest
}

var idle struct {
	sync.Mutex
	engines []*sharedEngine
}

// SharedEngine lends an engine to a test, and returns its URL. That is much cheaper than starting one, because
// Postgres plans every statement again for each new connection.
//
// No other test uses the engine meanwhile, and it has no open jobs, workers, schedules, limits or keys. It may have the
// finished runs of earlier tests, so a test that lists or counts jobs needs an engine of its own.
func SharedEngine(t *testing.T) (url string) {
	t.Helper()
	rounds.Usual(t)
	e := takeIdleEngine()
	if e == nil {
		e = &sharedEngine{owner: outlivingTest{TB: t}}
		config := embedded.Config(enginetest.Database(&e.owner))
		config.Logger = slog.New(slog.NewTextHandler(&e.log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		e.Engine = StartEngine(&e.owner, config)
	}
	logged := len(e.log.String())
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the engine's warnings and errors:\n%s", e.log.String()[logged:])
		}
		if err := e.release(t); err != nil {
			t.Error(err)
		}
	})
	return "http://" + e.Addr()
}

func takeIdleEngine() *sharedEngine {
	idle.Lock()
	defer idle.Unlock()
	if len(idle.engines) == 0 {
		return nil
	}
	e := idle.engines[0]
	idle.engines = idle.engines[1:]
	return e
}

// release keeps the engine for the next test, or stops it if this test has left something in it.
func (e *sharedEngine) release(t *testing.T) error {
	leftovers, err := e.leftovers(context.Background())
	if err != nil || len(leftovers) > 0 || t.Failed() {
		t.Logf("the engine is not reused; it has: %s", strings.Join(leftovers, ", "))
		return errors.Join(err, e.owner.cleanUp())
	}
	idle.Lock()
	defer idle.Unlock()
	idle.engines = append(idle.engines, e)
	return nil
}

// harmlessTables hold the history of finished runs, or the engine's own state. All other tables have to be empty
// before an engine is reused, so a new table prevents sharing until it is listed here.
var harmlessTables = []string{
	"workflows", "batches", "finished_jobs", "edges", "attempts", "payloads", "routes", "group_ranges", "groups", "group_edges",
	"steps", "calls", "flows", "messages", "mailboxes", "signals", "job_logs", "job_progress", "append_keys", "keyed", "tags", "tag_index",
	"audit", "audit_trail", "stats_minutely", "unread_failures", "fence", "bearings", "seat", "seat_term", "seat_snapshot", "schema_migrations",
}

// leftovers returns the names of whatever could affect the next test.
func (e *sharedEngine) leftovers(ctx context.Context) ([]string, error) {
	conn, err := pgx.Connect(ctx, e.Config.Postgres)
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	rows, _ := conn.Query(ctx, `
		SELECT relname::text FROM pg_class
		WHERE relnamespace = 'heddle'::regnamespace AND relkind IN ('r', 'p') AND NOT relispartition AND relname <> ALL($1)`, harmlessTables)
	tables, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return nil, err
	}
	var checks []string
	for _, table := range tables {
		checks = append(checks, fmt.Sprintf("(SELECT '%[1]s' FROM heddle.%[1]s LIMIT 1)", table))
	}
	rows, _ = conn.Query(ctx, strings.Join(checks, " UNION ALL "))
	found, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if e.LocalStatus().GetSessions() > 0 {
		found = append(found, "workers")
	}
	return found, err
}

func stopIdleEngines() (err error) {
	for e := takeIdleEngine(); e != nil; e = takeIdleEngine() {
		err = errors.Join(err, e.owner.cleanUp())
	}
	return err
}

// outlivingTest lets helpers that need a testing.TB create something that outlives the test.
// Their cleanup functions only run when cleanUp is called.
type outlivingTest struct {
	testing.TB
	cleanups []func()
	errs     []error
}

func (o *outlivingTest) Context() context.Context { return context.Background() }

func (o *outlivingTest) Cleanup(f func()) { o.cleanups = append(o.cleanups, f) }

func (o *outlivingTest) Errorf(format string, args ...any) {
	o.errs = append(o.errs, fmt.Errorf(format, args...))
}

func (o *outlivingTest) cleanUp() error {
	for _, f := range slices.Backward(o.cleanups) {
		f()
	}
	return errors.Join(o.errs...)
}
