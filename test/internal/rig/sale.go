package rig

import (
	"context"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/internal/oracle"
)

var (
	// Sale is a flow that pays, ships, and refunds unless it has shipped. Meanwhile it publishes the first Notes
	// that it receives. The argument is how long the shipment takes. It ends without any message, too.
	Sale = heddle.NewFlowKind[time.Duration, heddle.None]("sale", heddle.JobOptions{Retry: &heddle.Retry{Backoff: heddle.Fixed, Initial: 100 * time.Millisecond}})
	// Notes and Withdraw are the signals of a Sale.
	Notes    = heddle.NewSignal[int]("note")
	Withdraw = heddle.NewSignal[heddle.None]("withdraw")

	saleWork = heddle.NewKind[time.Duration, heddle.None]("sale.work")
)

func handleSale(w *heddle.Worker, witness *oracle.Witness) {
	saleWork.Do(w, func(ctx context.Context, busy time.Duration) error {
		select {
		case <-time.After(busy):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	Sale.Resident().Do(w, func(f *heddle.Flow, busy time.Duration) error {
		var notes []int
		f.Publish(&notes)
		if _, err := saleWork.Run(f, 0, heddle.JobOptions{Name: "pay"}); err != nil {
			return err
		}
		ship := saleWork.Start(f, busy, heddle.JobOptions{Name: "ship"})
		f.Undo(func() error {
			if _, err := ship.Get(); err == nil {
				return nil
			}
			_, err := saleWork.Run(f, 0, heddle.JobOptions{Name: "refund"})
			return err
		})
		for i := range 3 {
			if n, ok := Notes.ReceiveWithin(f, 200*time.Millisecond); ok {
				notes = append(notes, n)
			}
			_, err := heddle.RunStep(f, "book", func(ctx context.Context) (heddle.None, error) {
				witness.Step(ctx, i)
				return heddle.None{}, nil
			})
			if err != nil {
				return err
			}
		}
		if f.First("shipped?", ship, Withdraw, heddle.For(300*time.Millisecond)) != ship {
			ship.Cancel()
		}
		_, err := ship.Get()
		return err
	})
}
