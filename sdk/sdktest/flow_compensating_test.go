package sdktest_test

import (
	"context"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

// sale deploys a flow that refunds a fee after a delay, and before that the price, unless ship has returned true.
// Both refunds are steps of one name, so only their order tells them apart.
func (d *deployment) sale(ship func(*heddle.Flow) bool) {
	d.AllowUnreached("ship", "refund")
	refund := func(f *heddle.Flow, what string) error {
		return heddle.DoStep(f, "refund", func(context.Context) error { return d.perform(what) })
	}
	d.deploy(func(f *heddle.Flow, _ int) error {
		hasShipped := false
		f.Undo(func() error {
			f.Sleep("delay", time.Hour)
			return refund(f, "fee")
		})
		f.Undo(func() error {
			if hasShipped {
				return nil
			}
			return refund(f, "price")
		})
		hasShipped = ship(f)
		f.Sleep("wait", 24*time.Hour)
		return nil
	})
}

func (d *deployment) ships(f *heddle.Flow) bool { return d.step(f, "ship") == nil }

func keepsParcel(*heddle.Flow) bool { return false }

// shipsWithResult is a step whose result has the type T.
func shipsWithResult[T any](f *heddle.Flow) bool {
	_, err := heddle.RunStep(f, "ship", func(context.Context) (result T, err error) { return result, nil })
	return err == nil
}

func TestCodeChangesDuringCompensation(t *testing.T) {
	for name, play := range map[string]func(d *deployment){
		"a step that has ruled out a refund is removed": func(d *deployment) {
			d.sale(d.ships)
			d.cancel()
			d.sale(keepsParcel)
			d.Advance(time.Hour)
			d.isStuck(`started compensation after the call "ship", but its code now skips that call`, "ship")
			d.sale(d.ships)
			d.hasEnded(heddle.Cancelled, heddle.MarkUndone, "ship fee")
		},
		"the removed step comes back": func(d *deployment) {
			d.sale(d.ships)
			d.sale(keepsParcel)
			d.cancel()
			d.sale(d.ships)
			d.Advance(time.Hour)
			d.isStuck(`started compensation without the call "ship", but its code now makes that call`, "ship price")
			d.sale(keepsParcel)
			d.hasEnded(heddle.Cancelled, heddle.MarkUnsure, "ship price fee")
		},
		"the removed step comes back, and the flow is dismissed": func(d *deployment) {
			d.sale(d.ships)
			d.sale(keepsParcel)
			d.diesIn("price", func() { d.sale(d.ships) })
			d.cancel()
			d.isStuck(`started compensation without the call "ship"`, "ship price")
			d.run.Dismiss("", nil)
			d.Drain()
			d.Advance(time.Hour)
			d.hasEnded(heddle.Cancelled, heddle.MarkUndoSkipped, "ship price fee")
		},
		"the step was removed before, and the first round of the compensation is lost": func(d *deployment) {
			d.sale(d.ships)
			d.sale(keepsParcel)
			d.diesIn("price", func() {})
			d.cancel()
			d.Advance(time.Hour)
			d.hasEnded(heddle.Cancelled, heddle.MarkUnsure, "ship price price fee")
		},
		"the last result before a panic becomes unreadable": func(d *deployment) {
			d.sale(func(f *heddle.Flow) bool {
				shipsWithResult[int](f)
				panic("broken")
			})
			d.cancel()
			d.sale(shipsWithResult[string])
			d.Advance(time.Hour)
			d.isStuck(`has stored the call "ship"`, "price")
		},
		"the last result was unreadable before": func(d *deployment) {
			d.sale(func(f *heddle.Flow) bool {
				shipsWithResult[int](f)
				panic("broken")
			})
			d.sale(shipsWithResult[string])
			d.cancel()
			d.Advance(time.Hour)
			d.hasEnded(heddle.Cancelled, heddle.MarkUnsure, "price fee")
		},
		"the marker of an old history may list a result that was unreadable before": func(d *deployment) {
			d.StoreOldHistories(true)
			d.sale(func(f *heddle.Flow) bool {
				shipsWithResult[int](f)
				panic("broken")
			})
			d.cancel() // 0.10.0 stores the same marker with the next code
			d.sale(shipsWithResult[string])
			d.Advance(time.Hour)
			d.hasEnded(heddle.Cancelled, heddle.MarkUnsure, "price fee")
		},
		"an old history with a late call stops before a stored call, and is rolled back": func(d *deployment) {
			d.StoreOldHistories(true)
			d.lines("undo refund", "pay", "wait", "wait")
			d.lines("audit", "undo refund", "pay", "wait", "wait")
			d.Advance(time.Hour)
			d.diesIn("refund", func() { d.lines("audit", "undo refund", "check") })
			d.cancel()
			d.isStuck(`started compensation after the call "pay"`, "pay audit refund")
			d.lines("audit", "undo refund", "pay", "wait", "wait")
			d.hasEnded(heddle.Cancelled, heddle.MarkUndone, "pay audit refund refund")
		},
	} {
		t.Run(name, func(t *testing.T) { play(newDeployment(t)) })
	}
}
