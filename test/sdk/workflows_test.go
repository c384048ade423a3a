package sdk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/heddle-io/heddle/engine"
	heddle "github.com/heddle-io/heddle/sdk"
)

// List finds workflows by name, state and time, newest first, over several pages.
func TestList(t *testing.T) {
	p := open(t)
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) { mail.Do(w, fail) })
	// Ids carry the time, so that no two of them are as old.
	start := time.Now().Add(-time.Hour).Truncate(time.Second)
	id := func(i int) string {
		u := uuid.Must(uuid.NewV7())
		ms := uint64(start.Add(time.Duration(i) * time.Second).UnixMilli())
		for b := range 6 {
			u[b] = byte(ms >> (40 - 8*b))
		}
		return u.String()
	}
	const many = 120
	ids := make([]string, many)
	works := make([]heddle.Work, many)
	for i := range many {
		ids[i] = id(i)
		name, how := "even", "never"
		if i%2 == 1 {
			name = "odd"
		}
		if i%10 == 0 {
			how = "for good"
		}
		wf := heddle.NewWorkflow(name, heddle.WorkflowOptions{ID: ids[i]})
		wf.Add(mail.Job(how))
		works[i] = wf
	}
	runs, err := p.c.SubmitAll(p.ctx, works...)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range runs {
		if _, err := r.Wait(p.ctx); err != nil {
			t.Fatal(err)
		}
	}
	at := func(i int) time.Time { return start.Add(time.Duration(i) * time.Second) }
	for _, c := range []struct {
		name string
		f    heddle.Filter
		keep func(i int) bool
	}{
		{"all", heddle.Filter{}, func(int) bool { return true }},
		{"name", heddle.Filter{Name: "odd"}, func(i int) bool { return i%2 == 1 }},
		{"state", heddle.Filter{State: heddle.StateFailed}, func(i int) bool { return i%10 == 0 }},
		{"time", heddle.Filter{From: at(10), To: at(80)}, func(i int) bool { return i >= 10 && i < 80 }},
		{"failed since", heddle.Filter{State: heddle.StateFailed, From: at(11)}, func(i int) bool { return i%10 == 0 && i >= 11 }},
		{"everything", heddle.Filter{Name: "even", State: heddle.StateSucceeded, To: at(50)}, func(i int) bool { return i%2 == 0 && i%10 != 0 && i < 50 }},
		{"running", heddle.Filter{State: heddle.StateRunning, From: at(0)}, func(int) bool { return false }},
	} {
		var want, got []string
		for i := range many {
			if c.keep(i) {
				want = append(want, ids[i])
			}
		}
		slices.Reverse(want)
		for s, err := range p.c.List(p.ctx, c.f) {
			if err != nil {
				t.Fatalf("%s: %v", c.name, err)
			}
			got = append(got, s.ID)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: %d workflows, want %d:\n%v\n%v", c.name, len(got), len(want), got, want)
		}
	}
	for s, err := range p.c.List(p.ctx, heddle.Filter{State: heddle.StateBlocked}) {
		if !errors.Is(err, heddle.ErrInvalid) {
			t.Errorf("a state that workflows do not have: %v, %v", s, err)
		}
	}
}

// A workflow with RunAt starts then, whatever comes first in it, and can be looked
// at, explained and cancelled before.
func TestRunAtOfAWorkflow(t *testing.T) {
	p := open(t)
	var mu sync.Mutex
	started := make(map[string]time.Time)
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		noop.Do(w, func(ctx context.Context, _ heddle.None) error {
			mu.Lock()
			defer mu.Unlock()
			started[heddle.JobInfo(ctx).Name] = time.Now()
			return nil
		})
	})
	build := func(at time.Time) *heddle.Workflow {
		wf := heddle.NewWorkflow("nightly", heddle.WorkflowOptions{RunAt: at})
		job := func(name string) heddle.Job { return noop.Job(heddle.None{}, heddle.JobOptions{Name: name}) }
		first := wf.Add(job("first"))
		empty := wf.Batch("empty")
		wf.Add(job("after empty")).After(empty)
		b := wf.Batch("batch")
		b.Add(job("member"))
		b.AddAll(slices.Values([]heddle.Job{job("streamed")}))
		wf.Add(job("last")).After(first, b)
		return wf
	}
	at := time.Now().Add(3 * time.Second)
	run := p.submit(build(at))
	late := p.submit(build(time.Now().Add(time.Hour)))

	s, err := late.Get(p.ctx)
	if err != nil || s.Jobs.Scheduled != 4 || s.Jobs.Blocked != 1 {
		t.Errorf("before its start: %+v, %v", s, err)
	}
	for _, path := range []string{"", "first", "batch", "after empty"} {
		if reasons, err := late.Explain(p.ctx, path); err != nil || len(reasons) != 1 || reasons[0].Code != "time" {
			t.Errorf("%q: %v, %v", path, reasons, err)
		}
	}
	if err := late.Cancel(p.ctx); err != nil {
		t.Fatal(err)
	}
	p.ends(late, heddle.Cancelled)
	// Retried by hand, it still waits for its time.
	if _, err := late.Retry(p.ctx, heddle.RetryOptions{}); err != nil {
		t.Fatal(err)
	}

	p.ends(run, heddle.Succeeded)
	mu.Lock()
	defer mu.Unlock()
	if len(started) != 5 {
		t.Errorf("started: %v", started)
	}
	for name, when := range started {
		// The engine's clock is that of Postgres, on this machine the same.
		if when.Before(at.Add(-50 * time.Millisecond)) {
			t.Errorf("%s started %v too early", name, at.Sub(when))
		}
	}
	if s, err := late.Get(p.ctx); err != nil || s.Jobs.Scheduled != 4 {
		t.Errorf("cancelled and retried before its start: %+v, %v", s, err)
	}
}

// A sequence that fails ends Submit with its own error, and nothing is stored,
// however much was sent already.
func TestSequenceThatFails(t *testing.T) {
	p := openShared(t)
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) { mail.Do(w, fail) })
	for _, before := range []int{0, 3, 30_000} {
		for _, cause := range []error{io.ErrUnexpectedEOF, errors.New("line 7: not an address")} {
			id := uuid.Must(uuid.NewV7()).String()
			reads := 0
			wf := heddle.NewWorkflow("campaign", heddle.WorkflowOptions{ID: id})
			wf.Batch("emails").AddSeq(func(yield func(heddle.Job, error) bool) {
				for i := range before {
					if !yield(mail.Job("never", heddle.JobOptions{Name: fmt.Sprint(i)}), nil) {
						return
					}
				}
				reads++ // only here: a lost connection may make Submit begin again
				yield(heddle.Job{}, cause)
			})
			want := fmt.Sprintf("emails: job %d of a sequence: %v", before+1, cause)
			if _, err := p.c.Submit(p.ctx, wf); !errors.Is(err, cause) || err.Error() != want || reads != 1 {
				t.Errorf("%v after %d reads, want %s", err, reads, want)
			}
			if _, err := p.c.Run(id).Get(p.ctx); !errors.Is(err, heddle.ErrNotFound) {
				t.Errorf("after %d jobs and %v: %v", before, cause, err)
			}
		}
	}

	// A report finds out whose mail it was that failed.
	wf := heddle.NewWorkflow("campaign")
	wf.Batch("emails").AddSeq(func(yield func(heddle.Job, error) bool) {
		_ = yield(mail.Job("for good", heddle.JobOptions{Name: "a"}), nil) && yield(mail.Job("never", heddle.JobOptions{Name: "b"}), nil)
	})
	run := p.submit(wf)
	p.ends(run, heddle.Failed)
	got := make(map[string]heddle.Outcome)
	for m, err := range mail.ResultsOf(p.ctx, run, "emails") {
		if err != nil {
			t.Fatal(err)
		}
		to, err := mail.ArgsOf(m)
		if err != nil {
			t.Fatal(err)
		}
		got[to] = m.Outcome
		if _, err := heddle.NewKind[int, heddle.None]("m.mail").ArgsOf(m); err == nil {
			t.Error("arguments of another type are no error")
		}
	}
	if len(got) != 2 || got["for good"] != heddle.Failed || got["never"] != heddle.Succeeded {
		t.Errorf("arguments: %v", got)
	}
}

// A workflow has as many nodes as the engine allows, however they come into it.
func TestMostNodes(t *testing.T) {
	t.Parallel()
	p := openWith(t, func(c *engine.Config) { c.MaxNodes = 10_000 })
	mails := func(n int) func(yield func(heddle.Job) bool) {
		return func(yield func(heddle.Job) bool) {
			for range n {
				if !yield(price.Job(1)) {
					return
				}
			}
		}
	}
	campaign := func(recipients int) *heddle.Workflow {
		wf := heddle.NewWorkflow("campaign", heddle.WorkflowOptions{Open: true})
		wf.Add(price.Job(1))
		wf.AddAll(mails(recipients))
		return wf
	}
	run := p.submit(campaign(9_998))
	if err := run.Append(p.ctx, "", func(g *heddle.Group) { g.Add(price.Job(1)) }); err != nil {
		t.Error(err)
	}
	_, sent := p.c.Submit(p.ctx, campaign(10_000))
	for what, err := range map[string]error{
		"submit": sent,
		"append": run.Append(p.ctx, "", func(g *heddle.Group) { g.Add(price.Job(1)) }),
	} {
		if !errors.Is(err, heddle.ErrInvalid) || !strings.Contains(err.Error(), "10000") || !strings.Contains(err.Error(), "--max-nodes") {
			t.Errorf("%s: %v", what, err)
		}
	}
}
