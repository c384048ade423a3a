package cli

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/internal/thresholds"
	heddle "github.com/heddle-io/heddle/sdk"
)

func TestCancelWaitsUntilALargeRetryHasReachedTheJob(t *testing.T) {
	t.Parallel()
	var dsn string
	url, _ := startEngine(t, func(c *engine.Config) {
		dsn = c.Postgres
		thresholds.Override(dsn, func(set *thresholds.Set) {
			set.Writes = thresholds.TinyWrites
			set.ChunkWait = 200 * time.Millisecond
		})
	})
	s := &stoppingScene{repairScene: newRepairSceneAt(t, url), manual: heddle.NewKind[string, heddle.None]("manual")}
	s.manual.Do(s.worker, func(context.Context, string) error { return errManual })
	works(t, s.worker)
	wf := heddle.NewWorkflow("campaign")
	emails := wf.Batch("emails")
	for _, name := range []string{"a", "b", "c", "d"} {
		emails.Add(s.manual.Job(name, heddle.JobOptions{Name: name}))
	}
	wf.Sleep(time.Hour) // keeps the run unfinished, so that it can be paused
	s.submit(wf)
	s.wantOutcome(heddle.Failed, "emails")
	s.check(s.run.Pause(t.Context()))
	const define = `CREATE OR REPLACE FUNCTION stall() RETURNS trigger LANGUAGE plpgsql AS `
	pgtest.Exec(t, dsn, define+`$$ BEGIN RAISE 'stalled by the test'; END $$`)
	pgtest.Exec(t, dsn, `CREATE TRIGGER stall BEFORE UPDATE OF cursor ON heddle.cascades FOR EACH ROW EXECUTE FUNCTION stall()`)
	_, err := s.run.Retry(t.Context(), heddle.RetryOptions{})
	s.check(err)

	output, _, code := background(t, "cancel", "--engine", url, s.run.ID()+"/emails/d")
	output.await(t, "waiting for the engine to finish an earlier change")
	pgtest.Exec(t, dsn, define+`$$ BEGIN RETURN NEW; END $$`)
	if got := await.Receive(t, "the command to exit", code); got != 0 {
		t.Errorf("the exit code is %d", got)
	}
	s.wantOutcome(heddle.Cancelled, "emails/d")
}

func TestCancelFindsAPathThatALargeAdditionHasYetToStore(t *testing.T) {
	t.Parallel()
	var dsn string
	url, _ := startEngine(t, func(c *engine.Config) {
		dsn = c.Postgres
		thresholds.Override(dsn, func(set *thresholds.Set) { set.ChunkWait = 200 * time.Millisecond })
	})
	s := &stoppingScene{repairScene: newRepairSceneAt(t, url), manual: heddle.NewKind[string, heddle.None]("manual")}
	producer := heddle.NewKind[heddle.None, heddle.None]("producer")
	producer.Do(s.worker, func(ctx context.Context, _ heddle.None) error {
		for n := range 40 { // too large for one request
			heddle.Then(ctx).Add(s.manual.Job(strings.Repeat("x", 100<<10), heddle.JobOptions{Name: fmt.Sprint("job", n)}))
		}
		return nil
	})
	works(t, s.worker)
	const define = `CREATE OR REPLACE FUNCTION stall() RETURNS trigger LANGUAGE plpgsql AS `
	pgtest.Exec(t, dsn, define+`$$ BEGIN RAISE 'stalled by the test'; END $$`)
	pgtest.Exec(t, dsn, `CREATE TRIGGER stall BEFORE DELETE ON heddle.addition_parts FOR EACH ROW EXECUTE FUNCTION stall()`)
	wf := heddle.NewWorkflow("campaign")
	wf.Batch("emails").AddFrom(producer.Job(heddle.None{}, heddle.JobOptions{Name: "producer"}))
	s.submit(wf)
	s.wantOutcome(heddle.Succeeded, "emails/producer")

	output, _, code := background(t, "cancel", "--engine", url, s.run.ID()+"/emails/job39")
	output.await(t, "waiting for the engine to finish an earlier change")
	pgtest.Exec(t, dsn, define+`$$ BEGIN RETURN OLD; END $$`)
	if got := await.Receive(t, "the command to exit", code); got != 0 {
		t.Errorf("the exit code is %d", got)
	}
	s.wantOutcome(heddle.Cancelled, "emails/job39")
}
