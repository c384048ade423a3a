package rig

import (
	"context"
	"errors"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/internal/oracle"
)

// Printer is the resource that an Invoice uses.
const Printer = "printer"

var (
	// Invoice is a job with two effects, named by its argument and " charged" or " printed". Its first attempt fails between them.
	Invoice = heddle.NewKind[string, heddle.None]("invoice", heddle.JobOptions{
		Uses: []string{Printer}, Retry: &heddle.Retry{Attempts: 100, Backoff: heddle.Fixed, Initial: 100 * time.Millisecond},
	})
	// Account is a flow with one effect for each of its Entries, named by the message. It begins anew after three of them,
	// and ends when none has come for three seconds.
	Account = heddle.NewFlowKind[heddle.None, heddle.None]("account", soonAgain)
	// Entries is the signal of an Account.
	Entries = heddle.NewSignal[string]("entry")
)

func handleBilling(w *heddle.Worker, journal *oracle.Journal) {
	effect := func(name string) func(context.Context) (heddle.None, error) {
		return func(ctx context.Context) (heddle.None, error) {
			journal.Write(oracle.Event{What: oracle.Effect, How: name, Key: heddle.IdempotencyKey(ctx)})
			return heddle.None{}, nil
		}
	}
	Invoice.Handle(w, func(ctx context.Context, name string) (heddle.None, error) {
		journal.Write(oracle.Event{What: oracle.Using})
		defer journal.Write(oracle.Event{What: oracle.Used})
		if _, err := heddle.Step(ctx, "charge", effect(name+" charged")); err != nil {
			return heddle.None{}, err
		}
		heddle.Logger(ctx).Info("charged")
		heddle.Progress(ctx, 1, 2, "charged")
		if heddle.JobInfo(ctx).Attempt == 1 {
			return heddle.None{}, errors.New("out of paper")
		}
		return effect(name + " printed")(ctx)
	})
	Account.Do(w, func(f *heddle.Flow, _ heddle.None) error {
		for range 3 {
			entry, ok := Entries.ReceiveWithin(f, 3*time.Second)
			if !ok {
				return nil
			}
			if _, err := heddle.RunStep(f, "book", effect(entry)); err != nil {
				return err
			}
		}
		return Account.Again(heddle.None{})
	})
}
