package heddle_test

import (
	"context"
	"fmt"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

// A release adds partial refunds. An old worker would refund the whole order, so it declines the job and a new worker
// runs it.
func ExampleKind_Versioned() {
	type oldClaim struct{ Order string }
	type newClaim struct {
		Order string
		Cents int
	}
	oldRefund := heddle.NewKind[oldClaim, heddle.None]("refund").Versioned()
	newRefund := heddle.NewKind[newClaim, heddle.None]("refund").Versioned()

	e := sdktest.New(t)
	e.AllowStuck()
	oldRefund.Do(e, func(_ context.Context, claim oldClaim) error {
		fmt.Println("refunded all of", claim.Order)
		return nil
	})
	run := e.Submit(newRefund.Job(newClaim{Order: "order-7", Cents: 250}))
	e.Drain()
	fmt.Println(run.Stuck(""))

	newRefund.Do(e, func(_ context.Context, claim newClaim) error {
		fmt.Println("refunded", claim.Cents, "cents of", claim.Order)
		return nil
	})
	e.Drain()
	// Output:
	// waits for newer code: this worker does not know the field "Cents" in the arguments
	// refunded 250 cents of order-7
}

// A release adds postage and is rolled back. An order that has already paid postage waits until that release is
// deployed again.
func ExampleFlowKind_Versioned() {
	sell := heddle.NewFlowKind[int, int]("sell")
	oldCode := func(f *heddle.Flow, cents int) (int, error) {
		f.Sleep("delivery", time.Hour)
		return cents, nil
	}
	newCode := func(f *heddle.Flow, cents int) (int, error) {
		if f.Since("add-postage") {
			cents += 490
		}
		f.Sleep("delivery", time.Hour)
		return cents, nil
	}

	e := sdktest.New(t)
	e.AllowStuck()
	sell.Versioned("add-postage").Handle(e, newCode)
	run := e.Submit(sell.Job(1000))
	e.Drain()

	sell.Versioned().Handle(e, oldCode)
	e.Advance(time.Hour)
	fmt.Println(run.Stuck(""))

	sell.Versioned("add-postage").Handle(e, newCode)
	e.Drain()
	fmt.Println(sdktest.Result(run, sell, ""))
	// Output:
	// waits for newer code: this worker does not know the change "add-postage"
	// 1490
}
