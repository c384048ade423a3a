package sdk

import (
	"context"
	"errors"
	"strings"
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
)

var purchase = heddle.NewKind[string, string]("m.order")

// What a web shop does: one order, however often somebody clicks.
func TestOnlyOnce(t *testing.T) {
	p := open(t)
	once := func(how heddle.Conflict) heddle.JobOptions {
		return heddle.JobOptions{Unique: "order-7", OnConflict: how}
	}
	first := p.submit(purchase.Job("first", once(heddle.ConflictRunAgain)))
	if s := first.Submitted(); s != "created" {
		t.Errorf("the first click was %s", s)
	}
	if second := p.submit(purchase.Job("second", once(heddle.ConflictJoin))); second.ID() != first.ID() || second.Submitted() != "joined" {
		t.Errorf("the second click %s %s", second.Submitted(), second.ID())
	}
	if _, err := p.c.Submit(p.ctx, purchase.Job("third", once(heddle.ConflictRefuse))); !errors.Is(err, heddle.ErrAlreadyExists) || !strings.Contains(err.Error(), first.ID()) {
		t.Errorf("refused: %v", err)
	}
	wf := heddle.NewWorkflow("order", heddle.WorkflowOptions{Unique: "order-7"})
	wf.Add(purchase.Job("other"))
	if _, err := p.c.Submit(p.ctx, wf); !errors.Is(err, heddle.ErrAlreadyExists) {
		t.Errorf("a workflow instead of a job: %v", err)
	}
	replaced := p.submit(purchase.Job("fourth", once(heddle.ConflictReplace)))
	again := p.submit(purchase.Job("fifth", once(heddle.ConflictRunAgain)))
	if replaced.Submitted() != "replaced" || again.Submitted() != "waits" {
		t.Errorf("%s, %s", replaced.Submitted(), again.Submitted())
	}
	if found, err := p.c.Find(p.ctx, "order-7"); err != nil || found.ID() != replaced.ID() {
		t.Errorf("found %v, %v", found, err)
	}
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		purchase.Handle(w, func(_ context.Context, which string) (string, error) { return which, nil })
	})
	if o, err := first.Wait(p.ctx); o != heddle.Cancelled || err != nil {
		t.Errorf("the first order: %v, %v", o, err)
	}
	for run, want := range map[*heddle.Run]string{replaced: "fourth", again: "fifth"} {
		if _, err := run.Wait(p.ctx); err != nil {
			t.Fatal(err)
		}
		if got, err := purchase.ResultOf(p.ctx, run, ""); err != nil || got != want {
			t.Errorf("%s: %q, %v, want %q", run.ID(), got, err, want)
		}
	}
	if _, err := p.c.Find(p.ctx, "order-8"); !errors.Is(err, heddle.ErrNotFound) {
		t.Errorf("a key that nobody had: %v", err)
	}
}

// A graph that travels in a stream takes its key as well.
func TestLargeGraphOnlyOnce(t *testing.T) {
	p := openShared(t)
	graph := func(how heddle.Conflict, jobs int) *heddle.Workflow {
		wf := heddle.NewWorkflow("import", heddle.WorkflowOptions{Unique: "import", OnConflict: how})
		wf.AddAll(func(yield func(heddle.Job) bool) {
			for range jobs {
				if !yield(purchase.Job("x")) {
					return
				}
			}
		})
		return wf
	}
	first := p.submit(graph(heddle.ConflictJoin, 20_000))
	if second := p.submit(graph(heddle.ConflictJoin, 20_000)); second.ID() != first.ID() || second.Submitted() != "joined" {
		t.Errorf("the second one %s %s", second.Submitted(), second.ID())
	}
	if next := p.submit(graph(heddle.ConflictReplace, 9_000)); next.ID() == first.ID() {
		t.Errorf("a newer one %s the first", next.Submitted())
	}
	p.ends(first, heddle.Cancelled)
	if _, err := p.c.Submit(p.ctx, graph(heddle.ConflictRunAgain, 10_001)); !errors.Is(err, heddle.ErrInvalid) || !strings.Contains(err.Error(), "10001 nodes") {
		t.Errorf("one that is too large to wait: %v", err)
	}
}
