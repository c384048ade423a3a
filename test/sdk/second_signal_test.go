package sdk

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	heddle "github.com/heddle-io/heddle/sdk"
)

func TestWaitsTogether(t *testing.T) {
	t.Parallel()
	p := openWith(t, func(c *engine.Config) { c.PublicURL = "https://heddle.example.com" })
	paid, ask := heddle.NewSignal[string]("paid"), heddle.Approval{Title: "Send it?"}
	named := func(name string) heddle.JobOptions { return heddle.JobOptions{Name: name} }
	// A job of this kind fails so many times.
	flaky := heddle.NewKind[int, heddle.None]("m.flaky", heddle.JobOptions{Retry: &heddle.Retry{Attempts: 1}})
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		flaky.Do(w, func(ctx context.Context, failures int) error {
			if heddle.JobInfo(ctx).Attempt <= failures {
				return errors.New("not yet")
			}
			return nil
		})
	})
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ends := func(run *heddle.Run, path string, want heddle.Outcome) {
		t.Helper()
		if o, err := run.Wait(p.ctx, path); o != want || err != nil {
			t.Fatalf("%s: %v, %v, want %v", path, o, err, want)
		}
	}
	retry := func(run *heddle.Run, path string, downstream bool) {
		t.Helper()
		_, err := run.Retry(p.ctx, heddle.RetryOptions{Path: path, Downstream: downstream})
		must(err)
	}
	approvals := heddlev1connect.NewApprovalServiceClient(http.DefaultClient, p.addr)
	asked := func(want int) {
		t.Helper()
		res, err := approvals.List(p.ctx, connect.NewRequest(&heddlev1.ApprovalServiceListRequest{}))
		must(err)
		if got := res.Msg.GetApprovals(); len(got) != want {
			t.Errorf("asked: %v, want %d", got, want)
		}
	}
	events := func(run *heddle.Run, what string, want int) {
		t.Helper()
		res, err := heddlev1connect.NewWorkflowServiceClient(http.DefaultClient, p.addr).Events(p.ctx, connect.NewRequest(&heddlev1.EventsRequest{WorkflowId: run.ID()}))
		must(err)
		for _, e := range res.Msg.GetEvents() {
			if e.GetWhat() == what {
				want--
			}
		}
		if want != 0 {
			t.Errorf("%d events %q are missing: %v", want, what, res.Msg)
		}
	}
	offer := func(run *heddle.Run, path, value string, want bool) {
		t.Helper()
		if taken, err := paid.Offer(p.ctx, run, path, value); taken != want || err != nil {
			t.Errorf("%.10s for %s: taken: %v, %v", value, path, taken, err)
		}
	}

	// Only the first signal counts, and others learn it.
	wf := heddle.NewWorkflow("twice")
	wf.Add(paid.Wait(0, named("b"))).After(wf.Add(paid.Wait(0, named("a"))))
	wf.Add(paid.Wait(0, named("c")))
	run, long := p.submit(wf), strings.Repeat("x", 2000)
	for _, path := range []string{"b", "a"} { // kept, and taken at once
		offer(run, path, long, true)
		offer(run, path, long, true)
		offer(run, path, "other", false)
	}
	offer(run, "c", "last", true)
	p.ends(run, heddle.Succeeded)
	events(run, "signal not taken", 2)
	offer(run, "a", long, true)
	if err := paid.Send(p.ctx, run, "a", "other"); !errors.Is(err, heddle.ErrRefused) {
		t.Errorf("another value after the end: %v", err)
	}

	// A wait that has taken a wrong value waits again.
	if _, err := run.Retry(p.ctx, heddle.RetryOptions{Path: "b"}); !errors.Is(err, heddle.ErrRefused) || !strings.Contains(err.Error(), "downstream") {
		t.Errorf("retry: %v", err)
	}
	retry(run, "b", true)
	offer(run, "b", "right", true)
	p.ends(run, heddle.Succeeded)
	if got, err := paid.ResultOf(p.ctx, run, "b"); got != "right" || err != nil {
		t.Errorf("%.10s, %v", got, err)
	}

	// The losers of a race are withdrawn, and come back if it is run again.
	wf = heddle.NewWorkflow("either")
	ada, bob := wf.Add(ask.Wait(0, named("ada"))), wf.Add(ask.Wait(time.Hour, named("bob")))
	boss := wf.Add(ask.Wait(0, named("boss"))).After(wf.Sleep(time.Hour, named("later")))
	wf.Add(flaky.Job(0)).AfterAtLeast(1, ada, bob, boss)
	run = p.submit(wf)
	asked(2)
	must(run.Approve(p.ctx, "ada", heddle.Decision{By: "ada"}))
	asked(0)
	p.ends(run, heddle.Succeeded)
	ends(run, "later", heddle.Skipped)
	must(run.Approve(p.ctx, "ada", heddle.Decision{By: "ada"}))
	if err := run.Approve(p.ctx, "bob", heddle.Decision{}); !errors.Is(err, heddle.ErrRefused) || !strings.Contains(err.Error(), "started without it") {
		t.Errorf("too late: %v", err)
	}
	retry(run, "ada", true)
	asked(2)
	must(run.Approve(p.ctx, "bob", heddle.Decision{}))
	p.ends(run, heddle.Succeeded)
	ends(run, "ada", heddle.Skipped)

	// An early yes does not outlive a retry of the job before it.
	for _, hold := range []bool{false, true} {
		wf = heddle.NewWorkflow("early")
		preview := wf.Add(flaky.Job(1, named("preview"))).After(wf.Add(paid.Wait(0, named("start"))))
		if hold {
			preview.HoldOnFailure()
		}
		wf.Add(ask.Wait(0, named("ok"))).After(preview)
		run = p.submit(wf)
		must(run.Approve(p.ctx, "ok", heddle.Decision{By: "early"}))
		offer(run, "start", "", true)
		ends(run, "preview", heddle.Failed)
		retry(run, "preview", false)
		ends(run, "preview", heddle.Succeeded)
		events(run, "signal dropped", 1)
		asked(1)

		// Nor does a link outlive what it asked about.
		link, err := run.ApprovalLink(p.ctx, "ok", "grace")
		must(err)
		retry(run, "start", true)
		asked(0)
		secret := link[strings.LastIndex(link, "/")+1:]
		if _, err := approvals.Open(p.ctx, connect.NewRequest(&heddlev1.ApprovalServiceOpenRequest{Link: secret})); connect.CodeOf(err) != connect.CodeNotFound {
			t.Errorf("the old link: %v", err)
		}
	}
}
