package sdktest_test

import (
	"context"
	"errors"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

type payment struct{ Cents int }

var (
	invoice = heddle.NewKind[heddle.None, heddle.None]("invoice")
	deliver = heddle.NewKind[heddle.None, int]("ship")
	remind  = heddle.NewKind[heddle.None, heddle.None]("remind")
	paid    = heddle.NewSignal[payment]("order.paid")
)

// purchase ships what is paid within two days, and reminds whoever has not paid.
func purchase() *heddle.Workflow {
	wf := heddle.NewWorkflow("order")
	first := wf.Add(invoice.Job(heddle.None{}))
	waits := wf.Add(paid.Wait(48*time.Hour, heddle.JobOptions{Name: "paid"})).After(first)
	wf.Add(deliver.Job(heddle.None{}, heddle.JobOptions{Name: "ship"})).After(waits)
	night := wf.Sleep(12*time.Hour, heddle.JobOptions{Name: "night"}).After(waits.On(heddle.Failed))
	wf.Add(remind.Job(heddle.None{}, heddle.JobOptions{Name: "remind"})).After(night)
	return wf
}

func newOrder(t *testing.T) (*sdktest.Engine, *sdktest.Run) {
	e := sdktest.New(t)
	sdktest.Stub(e, invoice, heddle.None{})
	sdktest.Stub(e, remind, heddle.None{})
	deliver.Handle(e, func(ctx context.Context, _ heddle.None) (int, error) {
		p, err := paid.Result(ctx, "paid")
		return p.Cents, err
	})
	return e, e.Submit(purchase())
}

func TestSignalInTime(t *testing.T) {
	for _, early := range []bool{true, false} {
		e, run := newOrder(t)
		if !early {
			e.Drain()
			if why := run.Explain("paid"); len(why) != 1 || why[0].Code != "signal" {
				t.Errorf("explain: %v", why)
			}
		}
		sdktest.Send(run, paid, "paid", payment{500})
		sdktest.Send(run, paid, "paid", payment{700}) // the provider calls twice
		e.Drain()
		if got := sdktest.Result(run, deliver, "ship"); got != 500 {
			t.Errorf("early %t: shipped for %d", early, got)
		}
		run.Want(map[string]heddle.Outcome{"paid": heddle.Succeeded, "remind": heddle.Skipped, "": heddle.Succeeded})
	}
}

func TestNobodyPays(t *testing.T) {
	e, run := newOrder(t)
	e.Drain()
	e.Advance(48 * time.Hour)
	run.Want(map[string]heddle.Outcome{"paid": heddle.Failed, "ship": heddle.Skipped, "night": 0})
	if got := run.Error("paid"); got != "no signal came in time" {
		t.Errorf("error %q", got)
	}
	e.Advance(12 * time.Hour)
	run.Want(map[string]heddle.Outcome{"night": heddle.Succeeded, "remind": heddle.Succeeded})
}

func TestReject(t *testing.T) {
	e, run := newOrder(t)
	e.Drain()
	run.Reject("paid", "card stolen")
	e.Advance(13 * time.Hour)
	run.Want(map[string]heddle.Outcome{"paid": heddle.Failed, "remind": heddle.Succeeded})
	if err := run.TryRetry(heddle.RetryOptions{Path: "paid", Despite: []string{"remind"}}); err != nil {
		t.Fatal(err)
	}
	sdktest.Send(run, paid, "paid", payment{1})
	e.Drain()
	run.Want(map[string]heddle.Outcome{"paid": heddle.Succeeded, "ship": heddle.Succeeded})
}

// A campaign goes out when somebody has said yes, with what they filled in.
func TestApproval(t *testing.T) {
	send := heddle.NewKind[heddle.None, float64]("send")
	campaign := func() (*sdktest.Engine, *sdktest.Run) {
		e := sdktest.New(t)
		send.Handle(e, func(ctx context.Context, _ heddle.None) (float64, error) {
			d, err := heddle.DecisionOf(ctx, "ok")
			if err != nil {
				return 0, err
			}
			return d.Values["people"].(float64), nil
		})
		wf := heddle.NewWorkflow("campaign")
		question := heddle.Approval{Title: "Send it?", Form: []heddle.Field{{Name: "people", Type: heddle.FieldNumber, Required: true}}}
		ok := wf.Add(question.Wait(24*time.Hour, heddle.JobOptions{Name: "ok"}))
		wf.Add(send.Job(heddle.None{}, heddle.JobOptions{Name: "send"})).After(ok)
		run := e.Submit(wf)
		e.Drain()
		return e, run
	}

	e, run := campaign()
	if why := run.Explain("ok"); len(why) != 1 || why[0].Code != "approval" {
		t.Errorf("explain: %v", why)
	}
	run.Approve("ok", heddle.Decision{By: "ada", Values: map[string]any{"people": 500}})
	e.Drain()
	if got := sdktest.Result(run, send, "send"); got != 500 {
		t.Errorf("sent to %v", got)
	}

	e, run = campaign()
	run.Reject("ok", "too many")
	if err := run.TryDismiss("ok", nil, heddle.DismissOptions{}); !errors.Is(err, heddle.ErrRefused) {
		t.Errorf("the dismissal of a rejection: %v", err)
	}
	e.Drain()
	run.Want(map[string]heddle.Outcome{"ok": heddle.Failed, "send": heddle.Skipped, "": heddle.Failed})

	e, run = campaign()
	e.Advance(24 * time.Hour)
	run.Want(map[string]heddle.Outcome{"ok": heddle.Failed, "send": heddle.Skipped, "": heddle.Failed})
	run.Dismiss("ok", nil) // nobody has rejected it
}
