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

var (
	pay      = heddle.NewKind[int, string]("pay")
	courier  = heddle.NewKind[int, string]("deliver", heddle.JobOptions{Delay: 24 * time.Hour})
	payBack  = heddle.NewKind[string, heddle.None]("pay back")
	withdraw = heddle.NewSignal[heddle.None]("withdraw")
	sale     = heddle.NewFlowKind[int, string]("sale")

	addItem = heddle.NewSignal[int]("add")
	cart    = heddle.NewFlowKind[int, int]("cart")
)

func sell(f *heddle.Flow, cents int) (string, error) {
	receipt, err := pay.Run(f, cents)
	if err != nil {
		return "", err
	}
	parcel := courier.Start(f, cents)
	f.Undo(func() error {
		_, err := payBack.Run(f, receipt)
		return err
	})
	if f.First("delivered?", parcel, withdraw, heddle.For(72*time.Hour)) != parcel {
		parcel.Cancel()
	}
	return parcel.Get()
}

// fillCart adds up items until none has come for an hour. It begins anew after every second one.
func fillCart(f *heddle.Flow, total int) (int, error) {
	f.Publish(&total)
	for range 2 {
		price, ok := addItem.ReceiveWithin(f, time.Hour)
		switch {
		case !ok:
			return total, nil
		case price < 0:
			f.Reply(nil, errors.New("the price is negative"))
		default:
			total += price
			f.Reply(total, nil)
		}
	}
	return 0, cart.Again(total)
}

func seller(t testing.TB) *sdktest.Engine {
	e := sdktest.New(t)
	sale.Handle(e, sell)
	sdktest.Stub(e, pay, "receipt")
	sdktest.Stub(e, courier, "parcel")
	sdktest.Stub(e, payBack, heddle.None{})
	return e
}

func same[T comparable](t *testing.T, what string, got []T, want ...T) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestFlowWaitsOnTheSimulatedClock(t *testing.T) {
	e := seller(t)
	run := e.Submit(sale.Job(500))
	e.Advance(24*time.Hour - time.Second)
	run.Want(map[string]heddle.Outcome{"pay": heddle.Succeeded, "deliver": 0, "delivered?": 0, "": 0})
	e.Advance(time.Second)
	if got := sdktest.Result(run, sale, ""); got != "parcel" {
		t.Errorf("the result is %q", got)
	}
	same(t, "sales", sdktest.Calls(e, sale), 500)
	same(t, "payments", sdktest.Calls(e, pay), 500)
	same(t, "refunds", sdktest.Calls(e, payBack))
}

func TestFlowUndoesItsWorkAfterAMessage(t *testing.T) {
	e := seller(t)
	run := e.Submit(sale.Job(500))
	e.Advance(time.Hour)
	must(t, sdktest.Post(run, withdraw, heddle.None{}))
	e.Drain()
	run.Want(map[string]heddle.Outcome{"deliver": heddle.Cancelled, "pay back": heddle.Succeeded, "": heddle.Failed})
	same(t, "refunds", sdktest.Calls(e, payBack), "receipt")
}

func TestRunFollowsAgain(t *testing.T) {
	e := sdktest.New(t)
	cart.Handle(e, fillCart)
	job := cart.Job(0, heddle.JobOptions{Unique: "ann"})
	run, err := sdktest.PostOrStart(e, addItem, job, 1)
	must(t, err)
	first := run.ID()
	var total int
	must(t, sdktest.Post(run, addItem, 2, heddle.PostOptions{Reply: &total}))
	if err := sdktest.Post(run, addItem, -1, heddle.PostOptions{Reply: &total}); !errors.Is(err, heddle.ErrRejected) {
		t.Errorf("a negative price: %v", err)
	}
	if published := sdktest.Published[int](run, ""); total != 3 || published != 3 {
		t.Errorf("the reply is %d, and the state %d", total, published)
	}
	if run.ID() == first || e.Find("ann").ID() != run.ID() {
		t.Errorf("the run %s has become %s, and %s has its key", first, run.ID(), e.Find("ann").ID())
	}
	e.Advance(time.Hour)
	if got := sdktest.Result(run, cart, ""); got != 3 {
		t.Errorf("the result is %d", got)
	}
	same(t, "starts", sdktest.Calls(e, cart), 0, 3)
}

func TestStepIsRetriedWithSteadyDelays(t *testing.T) {
	e := sdktest.New(t)
	start := e.Now()
	var at []time.Duration
	sale.Handle(e, func(f *heddle.Flow, _ int) (string, error) {
		return heddle.RunStep(f, "bank/call", func(context.Context) (string, error) {
			at = append(at, e.Now().Sub(start))
			return "", errors.New("the bank is down")
		})
	})
	run := e.Submit(sale.Job(0, heddle.JobOptions{Retry: &heddle.Retry{Attempts: 3, Backoff: heddle.Fixed, Initial: time.Minute}}))
	e.Drain()
	run.Want(map[string]heddle.Outcome{"bank/call": heddle.Failed, "": heddle.Failed})
	same(t, "attempts", at, 0, time.Minute, 2*time.Minute)
	if got := run.Error("bank/call"); got != "the bank is down" {
		t.Errorf("the error of the step is %q", got)
	}
}
