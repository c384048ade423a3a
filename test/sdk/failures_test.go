package sdk

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

var (
	noop   = heddle.NewKind[heddle.None, heddle.None]("m.noop")
	nobody = heddle.NewKind[heddle.None, heddle.None]("m.nobody")
	mail   = heddle.NewKind[string, heddle.None]("m.mail", heddle.JobOptions{Name: "mail"})
)

// fail is a handler that fails as its argument says.
func fail(_ context.Context, how string) error {
	switch how {
	case "for good":
		return heddle.NoRetry(errors.New("no such address"))
	case "at first":
		return heddle.RetryAfter(errors.New("mailbox busy"), time.Hour)
	}
	return nil
}

// A call that ends with its context says what it was waiting for, and one that
// would wait for ever logs it.
func TestWaitSaysWhy(t *testing.T) {
	p := openShared(t)
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) { noop.Do(w, func(context.Context, heddle.None) error { return nil }) })
	if _, err := noop.Call(p.ctx, p.c, heddle.None{}); err != nil {
		t.Fatal(err) // the worker is there
	}
	var wg sync.WaitGroup
	for _, c := range []struct {
		name string
		wait func(ctx context.Context, client *heddle.Client) error
		want string
	}{
		{"kind", func(ctx context.Context, client *heddle.Client) error {
			_, err := nobody.Call(ctx, client, heddle.None{})
			return err
		}, `wait: context deadline exceeded: no connected worker handles kind "m.nobody" in queue "default"; start one that has a handler for this job kind`},
		{"queue", func(ctx context.Context, client *heddle.Client) error {
			_, err := noop.Call(ctx, client, heddle.None{}, heddle.JobOptions{Queue: "bulk"})
			return err
		}, `wait: context deadline exceeded: no connected worker serves queue "bulk"; start one that does`},
		{"workflow", func(ctx context.Context, client *heddle.Client) error {
			wf := heddle.NewWorkflow("x")
			outer := wf.Batch("outer")
			inner := outer.Batch("inner")
			inner.Add(nobody.Job(heddle.None{}))
			wf.Add(noop.Job(heddle.None{})).After(outer)
			run, err := client.Submit(ctx, wf)
			if err == nil {
				_, err = run.Wait(ctx, "outer")
			}
			return err
		}, `no connected worker handles kind "m.nobody"`},
		{"time", func(ctx context.Context, client *heddle.Client) error {
			_, err := noop.Call(ctx, client, heddle.None{}, heddle.JobOptions{Delay: time.Hour})
			return err
		}, "the job is due at "},
	} {
		client := p.clientWith() // the waits of one client ask in turn, with pauses of up to ten seconds on a slow engine
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(p.ctx, 17*time.Second) // leaves a slow engine time to give the reason
			defer cancel()
			if err := c.wait(ctx, client); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: %v, want %s", c.name, err, c.want)
			}
		})
	}
	wg.Wait()
	if len(p.log.with("WARN", "waiting for a job that no worker handles", "m.nobody")) == 0 {
		t.Error("a job without a worker is not logged")
	}

	// A run is explained at any path.
	wf := heddle.NewWorkflow("y")
	first := wf.Add(nobody.Job(heddle.None{}, heddle.JobOptions{Name: "first"}))
	later := wf.Batch("later").After(first)
	later.Add(noop.Job(heddle.None{}, heddle.JobOptions{Name: "last"}))
	run := p.submit(wf)
	for path, code := range map[string]string{"": "no worker for this kind", "first": "no worker for this kind", "later": "batch", "later/last": "batch"} {
		reasons, err := run.Explain(p.ctx, path)
		if err != nil || len(reasons) == 0 || reasons[0].Code != code {
			t.Errorf("%q: %v, %v, want %s", path, reasons, err, code)
		}
	}
	for _, path := range []string{"nowhere", "later/nowhere", "nowhere/last"} {
		if _, err := run.Explain(p.ctx, path); !errors.Is(err, heddle.ErrNotFound) {
			t.Errorf("%q: %v", path, err)
		}
	}
	if err := run.Cancel(p.ctx); err != nil {
		t.Fatal(err)
	}
	p.ends(run, heddle.Cancelled)
	if reasons, err := run.Explain(p.ctx, ""); err != nil || len(reasons) != 1 || reasons[0].Code != "ended" {
		t.Errorf("ended: %v, %v", reasons, err)
	}
}

// Somebody who waits for a batch that nobody has sealed learns that.
func TestWaitForWhatIsOpen(t *testing.T) {
	p := openShared(t)
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) { noop.Do(w, func(context.Context, heddle.None) error { return nil }) })
	wf := heddle.NewWorkflow("uploads", heddle.WorkflowOptions{Open: true})
	files := wf.Batch("files", heddle.BatchOptions{Open: true})
	files.Add(noop.Job(heddle.None{}, heddle.JobOptions{Name: "a"}))
	wf.Add(noop.Job(heddle.None{}, heddle.JobOptions{Name: "all there"})).After(files)
	run := p.submit(wf)
	if _, err := run.Wait(p.ctx, "files/a"); err != nil {
		t.Fatal(err)
	}
	explain := func(path, code, text string) {
		t.Helper()
		if why, err := run.Explain(p.ctx, path); err != nil || len(why) != 1 || why[0].Code != code || why[0].Text != text {
			t.Errorf("%q: %+v, %v", path, why, err)
		}
	}
	explain("files", "open", `the batch "files" is open for more jobs; to let it finish, call Run.Seal`)
	explain("", "parents", `the job is waiting for "files", an open batch, which cannot finish until it is sealed (closed to new jobs)`)
	if err := run.Seal(p.ctx, "files"); err != nil {
		t.Fatal(err)
	}
	if _, err := run.Wait(p.ctx, "all there"); err != nil {
		t.Fatal(err)
	}
	explain("files", "ended", `the batch "files" has finished: succeeded`)
	explain("", "open", "the workflow is open for more jobs; to let it finish, call Run.Seal")
	if err := run.Seal(p.ctx); err != nil {
		t.Fatal(err)
	}
	p.ends(run, heddle.Succeeded)
}

// Failures lists what has failed and what will be tried again, and the worker has
// logged both.
func TestFailures(t *testing.T) {
	p := openShared(t)
	var told lines
	p.work(heddle.WorkerConfig{Logger: told.logger()}, func(w *heddle.Worker) { mail.Do(w, fail) })
	wf := heddle.NewWorkflow("campaign")
	wf.Add(mail.Job("for good"))
	emails := wf.Batch("emails")
	emails.Add(mail.Job("at first", heddle.JobOptions{Name: "ada"}))
	emails.Add(mail.Job("never", heddle.JobOptions{Name: "bob"}))
	run := p.submit(wf)
	if _, err := run.Wait(p.ctx, "mail", "emails/bob"); err != nil {
		t.Fatal(err)
	}
	got := make(map[string]heddle.JobFailure)
	for len(got) < 2 { // until the report of emails/ada has come
		if p.ctx.Err() != nil {
			t.Fatalf("failures: %v", got)
		}
		for f, err := range run.Failures(p.ctx) {
			if err != nil {
				t.Fatal(err)
			}
			got[f.Path] = f
		}
	}
	next := got["emails/ada"].NextAt
	if left := time.Until(next); left < 50*time.Minute || left > time.Hour {
		t.Errorf("emails/ada runs again in %v", left)
	}
	for path, want := range map[string]heddle.JobFailure{
		"mail":       {Node: 1, Path: "mail", Kind: "m.mail", Attempt: 1, Error: "no such address"},
		"emails/ada": {Node: 3, Path: "emails/ada", Kind: "m.mail", Attempt: 1, Error: "mailbox busy", NextAt: next},
	} {
		if got[path] != want {
			t.Errorf("%s: %+v, want %+v", path, got[path], want)
		}
	}
	for _, parts := range [][]string{
		{"ERROR", `msg="job failed for good"`, "kind=m.mail", "job=" + run.ID() + "/1", "attempt=1", `error="no such address"`},
		{"WARN", `msg="attempt failed, next in 1h0m0s"`, "job=" + run.ID() + "/3", `error="mailbox busy"`, "name=ada"},
	} {
		if n := len(told.with(parts...)); n != 1 {
			t.Errorf("%d lines with %q in\n%s", n, parts, told.String())
		}
	}

	// A kind whose jobs have a name by default can be called, and submitted alone.
	if _, err := mail.Call(p.ctx, p.c, "never"); err != nil {
		t.Error(err)
	}
	if _, err := mail.Call(p.ctx, p.c, "never", heddle.JobOptions{Name: "eve"}); !errors.Is(err, heddle.ErrInvalid) {
		t.Errorf("a lone job with a name of its own: %v", err)
	}
}
