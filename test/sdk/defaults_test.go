package sdk

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdklock"
	"github.com/heddle-io/heddle/sdk/sdkpgx"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

type (
	webhook   struct{ ID, Coupon string }
	fullReply struct{ ID, Body string }
	replyPart struct{ ID string }
)

// Their payloads have more fields than their readers, but no struct of a newer release has written them.
func TestOrdinaryProgramsAreNotDeclined(t *testing.T) {
	p := open(t)
	const event = `{"id":"evt_1","livemode":true}`
	var none heddle.None
	hook, hookFlow := heddle.NewKind[webhook, heddle.None]("hook"), heddle.NewFlowKind[webhook, heddle.None]("hook")
	fetch, part := heddle.NewKind[heddle.None, fullReply]("fetch", heddle.JobOptions{Name: "fetch"}), heddle.NewKind[heddle.None, replyPart]("fetch")
	tick, read := heddle.NewKind[heddle.None, heddle.None]("tick"), heddle.NewKind[heddle.None, heddle.None]("read", noSecondTry)
	newFlow := heddle.NewFlowKind[heddle.None, heddle.None]
	readFlow, listen, since := newFlow("read"), newFlow("listen"), newFlow("since")
	typedEvent, rawEvent := heddle.NewSignal[webhook]("event"), heddle.NewSignal[json.RawMessage]("event")
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		replay := func(f *heddle.Flow) error { return errorOf(tick.Run(f, none)) }
		hook.Do(w, func(context.Context, webhook) error { return nil })
		hookFlow.Do(w, func(f *heddle.Flow, _ webhook) error { return replay(f) })
		tick.Do(w, func(context.Context, heddle.None) error { return nil })
		fetch.Handle(w, func(context.Context, heddle.None) (fullReply, error) { return fullReply{"1", "text"}, nil })
		read.Do(w, func(ctx context.Context, _ heddle.None) error { return errorOf(part.Result(ctx, "fetch")) })
		readFlow.Do(w, func(f *heddle.Flow, _ heddle.None) error { return errorOf(part.Run(f, none)) })
		listen.Do(w, func(f *heddle.Flow, _ heddle.None) error { typedEvent.Receive(f); return replay(f) })
		since.Do(w, func(f *heddle.Flow, _ heddle.None) error { f.Since("v2"); return replay(f) })
	})

	var runs []*heddle.Run
	for i, work := range []string{`"job": {"kind": "hook"`, `"flow": {"kind": "hook"`, `"job": {"kind": "tick"`} {
		p.wantSubmitAnswer(fmt.Sprintf(`{"unique": "http-%d", "uniqueFor": "3600s", %s, "argsJson": %q}}`, i, work, event), "created")
		runs = append(runs, must(p.c.Find(p.ctx, fmt.Sprint("http-", i))))
	}
	subset := heddle.NewWorkflow("subset")
	subset.Add(read.Job(none)).After(subset.Add(fetch.Job(none)))
	forwarded, afterGarbage := p.submit(listen.Job(none)), p.submit(listen.Job(none))
	p.ok(rawEvent.Post(p.ctx, forwarded, []byte(event)))
	p.ok(rawEvent.Post(p.ctx, afterGarbage, []byte(`"garbage"`)))
	p.ok(typedEvent.Post(p.ctx, afterGarbage, webhook{ID: "1"}))
	runs = append(runs, forwarded, afterGarbage, p.submit(subset), p.submit(readFlow.Job(none)), p.submit(since.Job(none)),
		p.submit(heddle.NewKind[json.RawMessage, heddle.None]("hook").Job([]byte(event))))
	for _, run := range runs {
		p.ends(run, heddle.Succeeded)
	}
}

// awaitDecline waits until a job of a run waits for newer code, and checks that its error has the line to add.
func (p *place) awaitDecline(run *heddle.Run, line string) {
	p.t.Helper()
	p.until("the decline of "+run.ID(), func() bool {
		for job, err := range p.c.Jobs(p.ctx, heddle.JobFilter{WorkflowID: run.ID()}) {
			if strings.Contains(must(job, err).Error, line) {
				return true
			}
		}
		return false
	})
}

// The mark has to survive each way that a value takes through the engine.
func TestAFieldFromAStructIsNeverIgnored(t *testing.T) {
	p, conn := openWithSQL(t)
	value := fullReply{"1", "text"}
	newJob, newFlow, newSignal := heddle.NewKind[fullReply, heddle.None]("use"), heddle.NewFlowKind[fullReply, heddle.None]("use"), heddle.NewSignal[fullReply]("use")
	oldJob, oldFlow, oldSignal := heddle.NewKind[replyPart, heddle.None]("use"), heddle.NewFlowKind[replyPart, heddle.None]("use"), heddle.NewSignal[replyPart]("use")
	adder, sender := heddle.NewKind[heddle.None, heddle.None]("adder"), heddle.NewFlowKind[string, heddle.None]("sender")
	register := func(w *heddle.Worker, removed ...string) {
		job, flow, signal := oldJob, oldFlow, oldSignal
		if len(removed) > 0 {
			job, flow, signal = job.Versioned(removed...), flow.Versioned(removed...), signal.Versioned(removed...)
		}
		job.Do(w, func(context.Context, replyPart) error { return nil })
		flow.Do(w, func(f *heddle.Flow, args replyPart) error {
			if args.ID == "" {
				signal.Receive(f)
			}
			return nil
		})
		adder.Do(w, func(ctx context.Context, _ heddle.None) error { heddle.Then(ctx).Add(newJob.Job(value)); return nil })
		sender.Do(w, func(f *heddle.Flow, key string) error {
			if key == "" {
				return errorOf(newJob.Run(f, value))
			}
			return errorOf(newSignal.Tell(f, key, value).Get())
		})
	}
	listener := func(key string, post func(run *heddle.Run) error) *heddle.Run {
		run := p.submit(oldFlow.Job(replyPart{}, heddle.JobOptions{Unique: key, Tags: []string{key}}))
		p.ok(post(run))
		return run
	}
	list := heddle.NewWorkflow("list")
	list.AddAll(slices.Values([]heddle.Job{newJob.Job(value)}))
	p.ok(p.c.PutSchedule(p.ctx, heddle.Schedule{Name: "use", Cron: "0 0 29 2 *", Work: newJob.Job(value)}))
	var inTransaction *heddle.Run
	p.ok(pgx.BeginFunc(p.ctx, conn, func(tx pgx.Tx) (err error) {
		inTransaction, err = sdkpgx.Submit(p.ctx, tx, newJob.Job(value), sdkpgx.Options{Client: p.c})
		return err
	}))
	runs := []*heddle.Run{
		p.submit(newJob.Job(value)), p.submit(newFlow.Job(value)), p.submit(list), p.submit(adder.Job(heddle.None{})), p.submit(sender.Job("")),
		must(p.c.TriggerSchedule(p.ctx, "use")), inTransaction,
		listener("post", func(run *heddle.Run) error { return newSignal.Post(p.ctx, run, value) }),
		listener("tell", func(*heddle.Run) error { return errorOf(p.c.Submit(p.ctx, sender.Job("tell"))) }),
		listener("all", func(run *heddle.Run) error {
			return errorOf(newSignal.PostToAll(p.ctx, p.c, heddle.JobFilter{WorkflowID: run.ID()}, value))
		}),
		listener("transaction", func(run *heddle.Run) error {
			return pgx.BeginFunc(p.ctx, conn, func(tx pgx.Tx) error {
				return sdkpgx.Post(p.ctx, tx, newSignal, run.ID(), value, sdkpgx.PostOptions{Client: p.c})
			})
		}),
	}

	ctx, stop := context.WithCancel(p.ctx)
	old := heddle.NewWorker(p.c, heddle.WorkerConfig{})
	register(old)
	var running sync.WaitGroup
	running.Go(func() { _ = old.Run(ctx) })
	for _, run := range runs {
		p.awaitDecline(run, `add .Versioned("Body") to the declaration`)
	}
	stop()
	running.Wait()

	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) { register(w, "Body") })
	for _, run := range runs {
		p.ends(run, heddle.Succeeded)
	}
}

// An SDK up to 0.10.0 sends the same work without the mark.
func TestTheMarkIsNoPartOfADefinition(t *testing.T) {
	p, conn := openWithSQL(t)
	typed := heddle.NewKind[replyPart, heddle.None]("report").Job(replyPart{"1"}, heddle.JobOptions{UniqueByArgs: true})
	plain := heddle.NewKind[json.RawMessage, heddle.None]("report").Job([]byte(`{"ID":"1"}`), heddle.JobOptions{UniqueByArgs: true})
	if p.submit(plain).ID() != p.submit(typed).ID() {
		t.Error("the mark has changed the unique key")
	}
	digest := func(work heddle.Job) (digest string) {
		p.ok(p.c.PutSchedule(p.ctx, heddle.Schedule{Name: "report", Cron: "0 0 29 2 *", Work: work}))
		p.ok(conn.QueryRow(p.ctx, `SELECT encode(put_digest, 'hex') FROM heddle.schedules`).Scan(&digest))
		return digest
	}
	if digest(plain) != digest(typed) {
		t.Error("the mark has changed the schedule's definition, so a deploy would overwrite manual edits")
	}
}

func TestAMessageDuringTheLastReplayIsRead(t *testing.T) {
	cart := heddle.NewFlowKind[heddle.None, int]("cart")
	countItems := func(f *heddle.Flow, _ heddle.None) (items int, _ error) {
		for _, ok := item.ReceiveWithin(f, 0); ok; _, ok = item.ReceiveWithin(f, 0) {
			items++
		}
		return items, nil
	}
	postAfterReturn := func(c *heddle.Client) heddle.WorkerConfig {
		var late sync.Once
		return heddle.WorkerConfig{Middleware: []func(heddle.HandlerFunc) heddle.HandlerFunc{func(next heddle.HandlerFunc) heddle.HandlerFunc {
			return func(ctx context.Context, args []byte) ([]byte, error) {
				result, err := next(ctx, args)
				if err == nil && !heddle.Parked(ctx) {
					late.Do(func() { err = item.Post(t.Context(), c.Run(heddle.JobInfo(ctx).WorkflowID), "shuttle") })
				}
				return result, err
			}
		}}}
	}

	p := open(t)
	p.work(postAfterReturn(p.c), func(w *heddle.Worker) { cart.Handle(w, countItems) })
	if items, err := cart.Call(p.ctx, p.c, heddle.None{}); items != 1 {
		t.Errorf("the flow has read %d messages: %v", items, err)
	}

	e := sdktest.New(t)
	e.UseHooks(heddle.ClientConfig{}, postAfterReturn(e.Client()))
	cart.Handle(e, countItems)
	run := e.Submit(cart.Job(heddle.None{}))
	e.Advance(time.Second)
	if items := sdktest.Result(run, cart, ""); items != 1 {
		t.Errorf("in sdktest, the flow has read %d messages", items)
	}
}

func TestForceDoesNotEndTheKeeperOfAHeldLock(t *testing.T) {
	p := open(t)
	lock := sdklock.New("accounts", 1)
	holder := heddle.NewFlowKind[heddle.None, heddle.None]("holder")
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		sdklock.Register(w)
		holder.Do(w, func(f *heddle.Flow, _ heddle.None) error {
			if _, err := lock.Acquire(f, "42"); err != nil {
				return err
			}
			f.Publish(new(true))
			item.Receive(f)
			return nil
		})
	})
	run := p.submit(holder.Job(heddle.None{}))
	p.until("the lock is held", func() bool { return run.Published(p.ctx, "", new(bool)) == nil })
	keeper := must(p.c.Find(p.ctx, "lock:accounts:42"))
	if err := keeper.ForceCancel(p.ctx); !errors.Is(err, heddle.ErrRefused) || !strings.Contains(err.Error(), "cancel it without force") {
		t.Errorf("force: %v", err)
	}
	count := viewed(p, heddlev1connect.NewOperationServiceClient(http.DefaultClient, p.addr).Count, &heddlev1.OperationServiceCountRequest{
		Action: heddlev1.Action_ACTION_CANCEL, Force: true, Selection: &heddlev1.Selection{Filter: &heddlev1.JobFilter{Kind: new("flow:sdklock.keeper")}},
	})
	if count.GetJobs() != 0 || count.GetPassedOver() != 1 {
		t.Errorf("the count of a forced bulk cancellation is %v, want the keeper to be passed over", count)
	}
	bulk := p.operated(p.c.CancelJobs(p.ctx, heddle.JobFilter{Kind: "flow:sdklock.keeper"}, heddle.CancelJobsOptions{Force: true}))
	if bulk.Changed != 0 || bulk.PassedOver != 1 {
		t.Fatalf("a forced bulk cancellation has changed %d keepers and passed over %d, want 0 and 1", bulk.Changed, bulk.PassedOver)
	}
	p.ok(keeper.Cancel(p.ctx))
	p.ok(keeper.ForceCancel(p.ctx))
	p.ends(keeper, heddle.Cancelled)
}
