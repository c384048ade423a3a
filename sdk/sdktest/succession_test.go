package sdktest_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

func TestRunsFollowEachOther(t *testing.T) {
	e := sdktest.New(t)
	poll := heddle.NewKind[int, heddle.None]("poll")
	job := func(n int) heddle.Job {
		return poll.Job(n, heddle.JobOptions{Unique: "feed", UniqueFor: time.Hour, FreeOnFailure: true})
	}
	poll.Do(e, func(ctx context.Context, n int) error {
		switch n {
		case 1:
			e.SubmitFrom(ctx, job(2))
		case 2:
			e.Find("feed").Cancel()
			e.Submit(job(3))
			e.Submit(job(-3))
			e.SubmitFrom(ctx, job(-2)) // it gives way
			return ctx.Err()
		case 3:
			return heddle.NoRetry(errors.New("gone"))
		}
		return nil
	})
	for _, n := range []int{1, 4, -4} {
		e.Submit(job(n))
		e.Drain()
	}
	if got := sdktest.Calls(e, poll); !slices.Equal(got, []int{1, 2, 3, 4}) {
		t.Errorf("ran: %v", got)
	}
}

func TestRaceOfApprovals(t *testing.T) {
	e := sdktest.New(t)
	work, ask := heddle.NewKind[int, heddle.None]("work"), heddle.Approval{Title: "Send it?"}
	wf := heddle.NewWorkflow("either")
	preview := wf.Add(work.Job(0, heddle.JobOptions{Name: "preview"}))
	ada := wf.Add(ask.Wait(time.Hour, heddle.JobOptions{Name: "ada"})).After(preview)
	bob := wf.Add(ask.Wait(time.Hour, heddle.JobOptions{Name: "bob"})).After(preview)
	wf.Add(work.Job(1)).AfterAtLeast(1, ada, bob)
	run := e.Submit(wf)
	run.Approve("bob", heddle.Decision{})
	sdktest.Fail(e, work, heddle.NoRetry(errors.New("no letter")))
	e.Drain()
	sdktest.Stub(e, work, heddle.None{})
	run.Retry("preview")
	e.Drain()
	run.Want(map[string]heddle.Outcome{"ada": 0, "bob": 0}) // the early yes has gone
	run.Approve("ada", heddle.Decision{})
	e.Advance(2 * time.Hour)
	run.Want(map[string]heddle.Outcome{"": heddle.Succeeded, "bob": heddle.Skipped})
	run.RetryDownstream("ada")
	run.Want(map[string]heddle.Outcome{"ada": 0, "bob": 0})
}

// As on an engine: steps, keys and added nodes belong to the inputs that a job had.
func TestDownstreamForgetsOldInputs(t *testing.T) {
	e := sdktest.New(t)
	amount := heddle.NewSignal[int]("amount")
	plan, pay := heddle.NewKind[heddle.None, heddle.None]("plan"), heddle.NewKind[int, heddle.None]("pay")
	plan.Do(e, func(ctx context.Context, _ heddle.None) error {
		cents, err := heddle.Step(ctx, "read", func(context.Context) (int, error) { return amount.Result(ctx, "amount") })
		return errors.Join(err, heddle.AddNow(ctx, "k", func(g *heddle.Group) { g.Add(pay.Job(cents, heddle.JobOptions{Name: "pay"})) }))
	})
	pay.Do(e, func(_ context.Context, cents int) error {
		if cents > 50 {
			return heddle.NoRetry(errors.New("too much"))
		}
		return nil
	})
	wf := heddle.NewWorkflow("pay")
	first := wf.Add(amount.Wait(0, heddle.JobOptions{Name: "amount"}))
	wf.Batch("b").After(first).Add(plan.Job(heddle.None{}))
	run := e.Submit(wf)
	for i, cents := range []int{5000, 500, 50} {
		if i > 0 {
			run.RetryDownstream("amount")
		}
		sdktest.Send(run, amount, "amount", cents)
		e.Drain()
	}
	run.Want(map[string]heddle.Outcome{"": heddle.Succeeded, "b/pay": heddle.Succeeded, "b/pay~4": heddle.Skipped})
	if got := sdktest.Calls(e, pay); !slices.Equal(got, []int{5000, 500, 50}) {
		t.Errorf("paid %v", got)
	}
}
