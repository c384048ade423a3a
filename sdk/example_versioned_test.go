package heddle_test

import (
	"context"
	"fmt"
	"strings"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

// A release removes a field while a job with that field is queued. The job waits until the kind lists the field.
func ExampleKind_Versioned() {
	type oldClaim struct{ Order, Coupon string }
	type newClaim struct{ Order string }
	oldRefund := heddle.NewKind[oldClaim, heddle.None]("refund")
	newRefund := heddle.NewKind[newClaim, heddle.None]("refund")
	refund := func(_ context.Context, claim newClaim) error {
		fmt.Println("refunded", claim.Order)
		return nil
	}

	e := sdktest.New(t)
	e.AllowStuck()
	newRefund.Do(e, refund)
	run := e.Submit(oldRefund.Job(oldClaim{Order: "order-7", Coupon: "spring"}))
	e.Drain()
	fmt.Println(strings.ReplaceAll(run.Stuck(""), "; ", "\n"))

	newRefund.Versioned("Coupon").Do(e, refund)
	e.Drain()
	// Output:
	// waits for newer code: this worker does not know the field "Coupon" in the arguments
	// if you added it, deploy the new workers
	// if you removed it, add .Versioned("Coupon") to the declaration of this kind
	// if you renamed it, keep the old name in a JSON tag instead, or its value is lost
	// refunded order-7
}

// A release removes a Since whose old branch no flow needs any longer. Flows that have passed it wait until the kind lists its name.
func ExampleFlowKind_Versioned() {
	sell := heddle.NewFlowKind[int, int]("sell")
	withSince := func(f *heddle.Flow, cents int) (int, error) {
		if f.Since("add-postage") {
			cents += 490
		}
		f.Sleep("delivery", time.Hour)
		return cents, nil
	}
	withoutSince := func(f *heddle.Flow, cents int) (int, error) {
		f.Sleep("delivery", time.Hour)
		return cents + 490, nil
	}

	e := sdktest.New(t)
	e.AllowStuck()
	sell.Handle(e, withSince)
	run := e.Submit(sell.Job(1000))
	e.Drain()

	sell.Handle(e, withoutSince)
	e.Advance(time.Hour)
	fmt.Println(strings.ReplaceAll(run.Stuck(""), "; ", "\n"))

	sell.Versioned("add-postage").Handle(e, withoutSince)
	e.Drain()
	fmt.Println(sdktest.Result(run, sell, ""))
	// Output:
	// waits for newer code: this worker does not know the change "add-postage"
	// if you added it, deploy the new workers
	// if you removed it, add .Versioned("add-postage") to the declaration of this kind
	// 1490
}
