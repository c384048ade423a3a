// These tests are compiled together with two Go blocks of docs/flows-together.md, by the package test/manual.
package page

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

// A slow label does not delay other senders, and every sender gets a reply before Again.
func TestLabelDesk(t *testing.T) {
	e := sdktest.New(t)
	e.CheckFlows()
	errNoStreet := heddle.NewError("no street")
	slowUntil := e.Now().Add(time.Hour)
	LabelDesk.Do(e, labelDesk)
	PrintLabel.Handle(e, func(_ context.Context, parcel string) (string, error) {
		switch {
		case parcel == "0" && e.Now().Before(slowUntil):
			return "", heddle.Snooze(time.Hour)
		case parcel == "1":
			return "", heddle.NoRetry(errNoStreet)
		}
		return "label " + parcel, nil
	})
	run := e.Submit(LabelDesk.Job(heddle.None{}))
	ask := func(parcel int, reply any) error {
		return sdktest.Post(run, LabelWanted, fmt.Sprint(parcel), heddle.PostOptions{ID: fmt.Sprint(parcel), Reply: reply})
	}
	for parcel := range 120 {
		_ = ask(parcel, nil) // only a reply has an error
	}
	if err := ask(1, new(string)); !errors.Is(err, errNoStreet) {
		t.Errorf("parcel 1: %v", err)
	}
	e.Advance(time.Hour)
	for parcel := range 120 {
		var label string
		if err := ask(parcel, &label); parcel != 1 && label != fmt.Sprint("label ", parcel) {
			t.Errorf("parcel %d: %q, %v", parcel, label, err)
		}
	}
}

func TestMarkPaid(t *testing.T) {
	e := sdktest.New(t)
	order, paid := heddle.NewFlowKind[int, heddle.None]("order"), heddle.NewSignal[heddle.None]("paid")
	order.Do(e, func(f *heddle.Flow, _ int) error {
		markPaid(f, paid)
		return nil
	})
	run := e.Submit(order.Job(0))
	e.Drain()
	before := run.Tags("")
	err := sdktest.Post(run, paid, heddle.None{})
	e.Drain()
	if got := fmt.Sprint(before, run.Tags("")); err != nil || got != "[status=unpaid] [status=paid]" {
		t.Errorf("%s, %v", got, err)
	}
}
