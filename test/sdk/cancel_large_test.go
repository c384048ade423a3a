package sdk

import (
	"context"
	"maps"
	"sync"
	"testing"

	"github.com/heddle-io/heddle/dag"
	heddle "github.com/heddle-io/heddle/sdk"
)

// No member of a large batch starts between the chunks of its cancellation, even under a new leader.
func TestLargeCancellationStartsNoMember(t *testing.T) {
	t.Parallel()
	t.Run("under one leader", func(t *testing.T) { checkLargeCancellations(t, false) })
	t.Run("with a takeover", func(t *testing.T) { checkLargeCancellations(t, true) })
}

func checkLargeCancellations(t *testing.T, withTakeover bool) {
	p, db := openWithTables(t)
	const members, chunkSize = dag.CascadeLimit + 1, 2500
	send := heddle.NewKind[string, heddle.None]("send")
	sender := heddle.NewFlowKind[string, heddle.None]("sender")
	giveUp := heddle.NewSignal[bool]("give-up")
	number := func(sql string) (n int) {
		p.ok(db.QueryRow(p.ctx, sql).Scan(&n))
		return n
	}
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		sender.Do(w, func(f *heddle.Flow, name string) error {
			batch := f.Batch("all", func(_ context.Context, g *heddle.Group) { g.AddAll(repeated(send.Job(name), members, nil)) })
			giveUp.Receive(f)
			batch.Cancel()
			_, err := batch.Get()
			return err
		})
	})
	flow := func(name string) heddle.Work { return sender.Job(name) }
	workflow := func(name string) heddle.Work {
		wf := heddle.NewWorkflow("campaign")
		all := wf.Batch("all")
		wf.Add(send.Job("sibling of " + name))
		all.AddAll(repeated(send.Job(name), members, nil))
		wf.Add(send.Job("cleanup of " + name)).After(all.On(heddle.Always)).Cleanup()
		return wf
	}
	pauseAndCancel := func(run *heddle.Run) {
		p.ok(run.Pause(p.ctx))
		p.ok(run.Cancel(p.ctx))
	}
	cases := map[string]struct {
		work   func(name string) heddle.Work
		cancel func(*heddle.Run)
	}{
		"paused":      {workflow, pauseAndCancel},
		"paused flow": {flow, pauseAndCancel},
		"batch":       {workflow, func(run *heddle.Run) { p.ok(run.Cancel(p.ctx, "all")) }},
		"forced":      {workflow, func(run *heddle.Run) { p.ok(run.ForceCancel(p.ctx)) }},
		"by its flow": {flow, func(run *heddle.Run) { p.ok(giveUp.Post(p.ctx, run, true)) }},
		"bulk": {flow, func(run *heddle.Run) {
			p.operated(p.c.CancelJobs(p.ctx, heddle.JobFilter{WorkflowID: run.ID(), Kind: "flow:sender"}))
		}},
	}
	runs := map[string]*heddle.Run{}
	for name, c := range cases {
		runs[name] = p.submit(c.work(name))
	}
	wf := heddle.NewWorkflow("two chunks")
	wf.Batch("all").AddAll(repeated(send.Job("two chunks"), chunkSize+1, nil))
	twoChunks := p.submit(wf)
	p.until("all members to be ready", func() bool {
		return number(`SELECT count(*) FROM heddle_jobs WHERE kind = 'send' AND state = 'available'`) > len(cases)*members+chunkSize
	})

	// This trigger makes the last chunk of every cancellation fail.
	must(db.Exec(p.ctx, `
		CREATE FUNCTION stall() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'stalled by the test'; END $$;
		CREATE TRIGGER stall BEFORE DELETE ON cascades FOR EACH ROW EXECUTE FUNCTION stall()`))
	p.ok(twoChunks.Cancel(p.ctx))
	p.until("the first chunk to commit", func() bool { return number(`SELECT count(*) FROM finished_jobs`) > 0 })
	for name, c := range cases {
		c.cancel(runs[name])
	}
	p.until("all cancellations to begin", func() bool { return number(`SELECT count(*) FROM cascades`) == len(cases)+1 })
	if withTakeover {
		fenced := number(`UPDATE fence SET epoch = epoch + 1 RETURNING epoch`)
		p.until("a new takeover", func() bool { return number(`SELECT epoch FROM fence`) > fenced })
	}

	var mu sync.Mutex
	started := map[string]int{}
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		send.Do(w, func(_ context.Context, name string) error {
			mu.Lock()
			defer mu.Unlock()
			started[name]++
			return nil
		})
	})
	startedSoFar := func() map[string]int {
		mu.Lock()
		defer mu.Unlock()
		return maps.Clone(started)
	}
	wantStarted := func(when string, want map[string]int) {
		t.Helper()
		if got := startedSoFar(); !maps.Equal(got, want) {
			t.Fatalf("%s, these jobs have started: %v; want %v", when, got, want)
		}
	}
	// The unrelated job is behind all members in the queue.
	p.submit(send.Job("unrelated"))
	p.until("a job to start", func() bool { return len(startedSoFar()) > 0 })
	wantStarted("during the cancellations", map[string]int{"unrelated": 1})

	must(db.Exec(p.ctx, `CREATE OR REPLACE FUNCTION stall() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN OLD; END $$`))
	p.ends(twoChunks, heddle.Cancelled)
	for _, run := range runs {
		must(run.Wait(p.ctx))
	}
	wantStarted("at the end", map[string]int{"unrelated": 1, "cleanup of paused": 1, "cleanup of batch": 1, "sibling of batch": 1})
}
