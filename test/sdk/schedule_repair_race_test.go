package sdk

import (
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/await"
	heddle "github.com/heddle-io/heddle/sdk"
)

// The retry's transaction is older than the other run, whose job therefore seemed not to be due yet.
func TestRetryThatWaitedForALockSeesTheNextScheduledRun(t *testing.T) {
	t.Parallel()
	var dsn string
	p := openWith(t, func(c *engine.Config) { dsn, c.MaxConns = c.Postgres, 16 }) // two commands need connections at once
	db := must(pgx.Connect(p.ctx, dsn))
	defer db.Close(p.ctx)
	wf := heddle.NewWorkflow("digest")
	wf.Add(heddle.NewKind[heddle.None, heddle.None]("unserved").Job(heddle.None{}))
	p.ok(p.c.PutSchedule(p.ctx, heddle.Schedule{Name: "digest", Cron: "@yearly", Work: wf}))
	earlier := must(p.c.TriggerSchedule(p.ctx, "digest"))
	p.ok(earlier.Cancel(p.ctx))

	lock := must(db.Begin(p.ctx))
	must(lock.Exec(p.ctx, `SELECT FROM heddle.workflows WHERE id = $1 FOR UPDATE`, earlier.ID()))
	retried := make(chan error, 1)
	go func() {
		_, err := earlier.Retry(p.ctx, heddle.RetryOptions{})
		retried <- err
	}()
	p.until("the retry to wait for its run", func() (isWaiting bool) {
		p.ok(lock.QueryRow(p.ctx, `SELECT EXISTS (SELECT FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY(pg_blocking_pids(pid)))`).Scan(&isWaiting))
		return isWaiting
	})
	must(p.c.TriggerSchedule(p.ctx, "digest"))
	p.ok(lock.Rollback(p.ctx))

	if err := await.Receive(t, "the retry's response", retried); !errors.Is(err, heddle.ErrRefused) {
		t.Errorf("the retry returned %v, want a refusal because the next run is ready", err)
	}
}
