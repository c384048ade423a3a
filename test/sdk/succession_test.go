package sdk

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

// many is a workflow of so many jobs that are not due. From some thousands on, it travels in a stream.
func many(name string, o heddle.WorkflowOptions, first heddle.Job, jobs int) *heddle.Workflow {
	wf := heddle.NewWorkflow(name, o)
	wf.Add(first)
	for range jobs {
		wf.Add(purchase.Job("x", heddle.JobOptions{Delay: time.Hour}))
	}
	return wf
}

// Cancel, then start again, while the first handler still cleans up.
func TestSubmitAfterCancel(t *testing.T) {
	p := openShared(t)
	export := heddle.NewKind[string, string]("m.export")
	started, cleaned := make(chan struct{}), make(chan struct{})
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		export.Handle(w, func(ctx context.Context, which string) (string, error) {
			if which != "first" {
				return which, nil
			}
			started <- struct{}{}
			select {
			case <-cleaned:
			case <-p.ctx.Done():
			}
			<-ctx.Done()
			return "", ctx.Err()
		})
	})
	for i, c := range []struct {
		o             heddle.JobOptions
		second, third string // how they are submitted
		runs          string // "": neither
	}{
		{heddle.JobOptions{}, "waits", "joined", "second"},
		{heddle.JobOptions{OnConflict: heddle.ConflictReplace}, "waits", "waits", "third"},
		{heddle.JobOptions{UniqueFor: time.Hour}, "joined", "joined", ""},
		{heddle.JobOptions{UniqueFor: time.Hour, FreeOnFailure: true}, "waits", "joined", "second"},
		{heddle.JobOptions{UniqueFor: time.Hour, FreeOnFailure: true, OnConflict: heddle.ConflictRunAgain}, "waits", "waits", "third"},
	} {
		for _, lone := range []bool{true, false} {
			key, path := fmt.Sprint("export-", i, lone), ""
			work := func(which string, how heddle.Conflict) heddle.Work {
				if lone {
					return export.Job(which, c.o, heddle.JobOptions{Unique: key, OnConflict: how})
				}
				path = "export"
				o := heddle.WorkflowOptions{Unique: key, UniqueFor: c.o.UniqueFor, FreeOnFailure: c.o.FreeOnFailure, OnConflict: how}
				return many("export", o, export.Job(which, heddle.JobOptions{Name: path}), 0)
			}
			first := p.submit(work("first", c.o.OnConflict))
			<-started
			if err := first.Cancel(p.ctx); err != nil {
				t.Fatal(err)
			}
			if _, err := p.c.Submit(p.ctx, work("refused", heddle.ConflictRefuse)); !errors.Is(err, heddle.ErrAlreadyExists) {
				t.Errorf("%s: refuse: %v", key, err)
			}
			second, third := p.submit(work("second", c.o.OnConflict)), p.submit(work("third", c.o.OnConflict))
			if second.Submitted() != c.second || third.Submitted() != c.third || second.ID() != third.ID() {
				t.Errorf("%s: %s %s, then %s %s", key, second.Submitted(), second.ID(), third.Submitted(), third.ID())
			}
			cleaned <- struct{}{}
			p.ends(first, heddle.Cancelled)
			if c.runs == "" {
				p.ends(second, heddle.Cancelled)
				continue
			}
			p.ends(second, heddle.Succeeded)
			if got, err := export.ResultOf(p.ctx, second, path); got != c.runs || err != nil {
				t.Errorf("%s: %q has run, %v, want %q", key, got, err, c.runs)
			}
		}
	}
}

// A failure frees a key only if the run asks for it, and a retry holds it again.
func TestFreeOnFailure(t *testing.T) {
	p := openShared(t)
	campaign := heddle.NewKind[int, heddle.None]("m.campaign", heddle.JobOptions{Retry: &heddle.Retry{Attempts: 1}})
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		campaign.Do(w, func(ctx context.Context, _ int) error {
			if heddle.JobInfo(ctx).Attempt == 1 {
				return errors.New("no mail server")
			}
			return nil
		})
	})
	click := func(key string, frees bool, want string) *heddle.Run {
		t.Helper()
		run := p.submit(campaign.Job(0, heddle.JobOptions{Unique: key, UniqueFor: heddle.Forever, FreeOnFailure: frees}))
		if run.Submitted() != want {
			t.Errorf("%s: %s, want %s", key, run.Submitted(), want)
		}
		return run
	}
	p.ends(click("kept", false, "created"), heddle.Failed)
	click("kept", true, "joined")

	p.ends(click("freed", true, "created"), heddle.Failed)
	second := click("freed", true, "created")
	p.ends(second, heddle.Failed)
	if _, err := second.Retry(p.ctx, heddle.RetryOptions{}); err != nil {
		t.Fatal(err)
	}
	p.ends(second, heddle.Succeeded)
	click("freed", true, "joined")
}

// A job that submits its next run under its own key gets one, whatever the options say.
func TestSuccessor(t *testing.T) {
	p := openShared(t)
	type turn struct{ Chain, N int }
	poll := heddle.NewKind[turn, heddle.None]("m.poll")
	options := []heddle.JobOptions{
		{}, {OnConflict: heddle.ConflictRefuse}, {OnConflict: heddle.ConflictReplace}, {UniqueFor: time.Hour, OnConflict: heddle.ConflictRunAgain},
	}
	job := func(t turn) heddle.Job {
		return poll.Job(t, options[t.Chain], heddle.JobOptions{Unique: fmt.Sprint(t.Chain)})
	}
	ended := make(chan error, len(options))
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		poll.Do(w, func(ctx context.Context, at turn) error {
			if h := heddle.JobInfo(ctx).Headers; len(h) > 0 {
				t.Errorf("headers: %v", h)
			}
			var next heddle.Work = job(turn{at.Chain, at.N + 1})
			switch {
			case at.N == 4:
				ended <- nil
				return nil
			case at.N == 3 && at.Chain == 0: // other work, and too much for one message
				next = many("large", heddle.WorkflowOptions{Unique: "0"}, poll.Job(turn{0, 4}), 8200)
			}
			if run, err := p.c.Submit(ctx, next); err != nil || run.Submitted() != "waits" {
				ended <- fmt.Errorf("%+v: %v, %w", at, run, err)
			}
			return nil
		})
	})
	for i := range options {
		p.submit(job(turn{i, 1}))
	}
	for range options {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
	if run := p.submit(many("large", heddle.WorkflowOptions{Unique: "0"}, poll.Job(turn{}), 0)); run.Submitted() != "joined" {
		t.Errorf("the key is not that of the successor's work: %s", run.Submitted())
	}
}

// A successor takes the place of an earlier one, but not that of work which somebody else was promised.
func TestSuccessorGivesWay(t *testing.T) {
	p := openShared(t)
	poll := heddle.NewKind[string, string]("m.poll")
	job := func(name, key string) heddle.Job {
		return poll.Job(name, heddle.JobOptions{Unique: key, OnConflict: heddle.ConflictRunAgain})
	}
	type step struct {
		ctx  context.Context
		done chan struct{}
	}
	running := make(chan step)
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		poll.Handle(w, func(ctx context.Context, name string) (string, error) {
			if name == "first" {
				s := step{ctx, make(chan struct{})}
				running <- s
				<-s.done
			}
			return name, nil
		})
	})
	for key, c := range map[string]struct{ order, answers, runs string }{
		"two successors":       {"own own", "waits waits", "own1"},
		"somebody comes first": {"other own", "waits joined", "other0"},
		"somebody in between":  {"own other own", "waits waits joined", "other1"},
	} {
		p.submit(job("first", key))
		handler := <-running
		var answers []string
		var run *heddle.Run
		for i, who := range strings.Fields(c.order) {
			ctx := p.ctx
			if who == "own" {
				ctx = handler.ctx
			}
			var err error
			run, err = p.c.Submit(ctx, job(fmt.Sprint(who, i), key))
			if err != nil {
				t.Fatal(err)
			}
			answers = append(answers, run.Submitted())
		}
		close(handler.done)
		p.ends(run, heddle.Succeeded)
		if got, err := poll.ResultOf(p.ctx, run, ""); err != nil || got != c.runs || strings.Join(answers, " ") != c.answers {
			t.Errorf("%s: %v, and %q has run, %v", key, answers, got, err)
		}
	}
}
