package sdk

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/google/uuid"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	heddle "github.com/heddle-io/heddle/sdk"
)

// A job gets other arguments wherever they are stored, and keeps its steps and what it had before.
func TestRetryWithOtherArguments(t *testing.T) {
	t.Parallel()
	p, _ := openWithTables(t)
	jobs := heddlev1connect.NewJobServiceClient(http.DefaultClient, p.addr)
	ship, order := heddle.NewKind[string, int]("ship"), heddle.NewFlowKind[string, int]("order")
	var packed atomic.Int32
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		double.Handle(w, func(_ context.Context, n int) (int, error) { return 2 * n, nil })
		order.Handle(w, func(f *heddle.Flow, postcode string) (int, error) { return ship.Run(f, postcode) })
		ship.Handle(w, func(ctx context.Context, postcode string) (int, error) {
			if _, err := heddle.Step(ctx, "pack", func(context.Context) (int32, error) { return packed.Add(1), nil }); err != nil {
				return 0, err
			}
			if strings.Contains(postcode, "O") {
				return 0, heddle.NoRetry(errors.New("the postcode is not valid"))
			}
			return len(postcode), nil
		})
	})
	retry := func(id, postcode string, fresh bool) error {
		return errorOf(jobs.RetryWith(p.ctx, connect.NewRequest(&heddlev1.JobServiceRetryWithRequest{Id: id, ArgsJson: `"` + postcode + `"`, Fresh: fresh, Note: "typo"})))
	}
	refused := func(err error, why string) {
		t.Helper()
		if connect.CodeOf(err) != connect.CodeFailedPrecondition || !strings.Contains(err.Error(), why) {
			t.Errorf("%v, want a refusal with %q", err, why)
		}
	}
	long := strings.Repeat("5", 3000)
	for _, postcodes := range [][]string{{"5O667", "50667"}, {"O", long + "O", long + "OO", "50"}, {long + "O", long}} {
		for _, path := range []string{"", "ship"} {
			work := heddle.Work(ship.Job(postcodes[0]))
			if path != "" {
				wf := heddle.NewWorkflow("order")
				first := wf.Add(ship.Job(postcodes[0], heddle.JobOptions{Name: path}))
				wf.Add(double.Job(1)).After(first)
				work = wf
			}
			packed.Store(0)
			run := p.submit(work)
			for _, postcode := range postcodes[1:] {
				p.ends(run, heddle.Failed)
				p.ok(retry(run.ID()+"/1", postcode, false))
			}
			p.ends(run, heddle.Succeeded)
			last := postcodes[len(postcodes)-1]
			shownAs(t, "result and steps", []int{must(ship.ResultOf(p.ctx, run, path)), int(packed.Load())}, fmt.Sprint([]int{len(last), 1}))
			j := viewed(p, jobs.Get, &heddlev1.JobServiceGetRequest{Id: run.ID() + "/1"}).GetJob()
			had := []string{string(j.GetArgs())}
			for _, old := range j.GetFormerArgs() {
				had = append([]string{string(old.GetArgs())}, had...)
				shownAs(t, "the change", old.GetChangedBy()+" "+old.GetNote(), "anonymous typo")
			}
			shownAs(t, "arguments", had, fmt.Sprintf("%q", postcodes))
			refused(retry(run.ID()+"/1", "1", false), "only one that has failed")
		}
	}

	run := p.submit(order.Job("O"))
	p.ends(run, heddle.Failed)
	refused(retry(run.ID()+"/2", "1", false), "a call of a flow")
	refused(retry(run.ID(), "1", false), "retry it with the fresh option")
	p.ok(retry(run.ID(), "123", true))
	p.ends(run, heddle.Succeeded)
	shownAs(t, "the flow's result", must(order.ResultOf(p.ctx, run, "")), "3")
	refused(retry(p.submit(ship.Job("O", heddle.JobOptions{Delay: limit})).ID(), "1", false), "cancel it first")
}

// A retry of many tries some first. While it waits for them, it holds up no other operation.
func TestRetrySomeFirst(t *testing.T) {
	t.Parallel()
	p, _ := openWithTables(t)
	ops := heddlev1connect.NewOperationServiceClient(http.DefaultClient, p.addr)
	send := heddle.NewKind[int, heddle.None]("send")
	var ran, failing atomic.Int32
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		send.Do(w, func(context.Context, int) error {
			ran.Add(1)
			if failing.Add(-1) >= 0 {
				return heddle.NoRetry(errors.New("still busy"))
			}
			return nil
		})
	})
	const n = 40
	failing.Store(n)
	wf := heddle.NewWorkflow("mails")
	wf.Batch("all").AddAll(repeated(send.Job(0), n, nil))
	run := p.submit(wf)
	p.ends(run, heddle.Failed)
	start := func(first int32) string {
		return viewed(p, ops.Start, &heddlev1.OperationServiceStartRequest{
			Id: must(uuid.NewV7()).String(), Action: heddlev1.Action_ACTION_RETRY, Selection: &heddlev1.Selection{All: true}, TryFirst: first,
		}).GetOperation().GetId()
	}
	await := func(id string, holds func(*heddlev1.Operation) bool) (op *heddlev1.Operation) {
		p.until("the operation", func() bool {
			op = viewed(p, ops.Get, &heddlev1.OperationServiceGetRequest{Id: id}).GetOperation()
			return holds(op)
		})
		return op
	}
	ended := func(op *heddlev1.Operation) bool { return op.GetFinishedAt() != nil }

	ran.Store(0)
	failing.Store(1)
	op := await(start(10), ended)
	if ran.Load() != 10 || len(op.GetTried()) != 10 || !op.GetStopRequested() || !strings.Contains(op.GetError(), "1 of the first 10") || !strings.Contains(op.GetError(), "still busy") {
		t.Errorf("%d jobs have run: %v", ran.Load(), op)
	}

	p.ok(p.c.PauseQueue(p.ctx, "default"))
	var waiting []string
	for range 5 {
		waiting = append(waiting, start(2))
		await(waiting[len(waiting)-1], func(op *heddlev1.Operation) bool { return op.GetTrying() && op.GetChanged() == 2 })
	}
	for _, id := range waiting[1:] {
		viewed(p, ops.Stop, &heddlev1.OperationServiceStopRequest{Id: id})
		shownAs(t, "jobs of a stopped one", await(id, ended).GetChanged(), "2")
	}
	p.ok(p.c.ResumeQueue(p.ctx, "default"))
	shownAs(t, "jobs of the first one", await(waiting[0], ended).GetChanged(), fmt.Sprint(n-9-4*2))
	p.ends(run, heddle.Succeeded)
	shownAs(t, "attempts", ran.Load(), fmt.Sprint(n+1))
}

// A campaign is cancelled in the middle of an outage. No job waits out its retry delay, also none whose attempt
// has failed just as the cancel came.
func TestCancelWhileAttemptsFail(t *testing.T) {
	p := openShared(t)
	send := heddle.NewKind[int, heddle.None]("send", heddle.JobOptions{Retry: &heddle.Retry{Delays: []time.Duration{time.Hour}}})
	var failed atomic.Pointer[chan struct{}]
	p.work(heddle.WorkerConfig{Slots: 50, Logger: slog.New(slog.DiscardHandler)}, func(w *heddle.Worker) {
		send.Do(w, func(_ context.Context, i int) error {
			if i == 60 {
				close(*failed.Load())
			}
			return errors.New("the provider is down")
		})
	})
	for range 10 {
		failing := make(chan struct{})
		failed.Store(&failing)
		wf := heddle.NewWorkflow("campaign")
		for i := range 400 {
			wf.Add(send.Job(i))
		}
		run := p.submit(wf)
		<-failing
		if err := run.Cancel(p.ctx); err != nil {
			t.Fatal(err)
		}
		p.ends(run, heddle.Cancelled)
	}
}
