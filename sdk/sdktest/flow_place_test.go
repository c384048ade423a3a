package sdktest_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

// shipOrRefund deploys an order whose undo function refunds unless the parcel has left. change runs between the payment and the shipping.
func (d *deployment) shipOrRefund(change func(*heddle.Flow) error) {
	d.deploy(func(f *heddle.Flow, _ int) error {
		hasShipped := false
		f.Undo(func() error {
			if hasShipped {
				return nil
			}
			return d.step(f, "refund")
		})
		_ = d.step(f, "pay")
		if err := change(f); err != nil {
			return err
		}
		hasShipped = d.step(f, "ship") == nil
		f.Sleep("wait", 2*time.Hour)
		return nil
	})
}

func noChange(*heddle.Flow) error { return nil }

func TestUndoFunctionsWaitUntilTheFlowIsBackAtItsPlace(t *testing.T) {
	ends := map[string]struct {
		happen  func(*deployment)
		outcome heddle.Outcome
	}{
		"a cancel":     {(*deployment).cancel, heddle.Cancelled},
		"the deadline": {func(d *deployment) { d.Advance(time.Hour) }, heddle.Failed},
	}
	changes := map[string]func(*deployment, *heddle.Flow) error{
		`stops at the new call "audit"`: func(d *deployment, f *heddle.Flow) error { return d.step(f, "audit") },
		"returns an error":              func(*deployment, *heddle.Flow) error { return errors.New("no") },
		"fails":                         func(*deployment, *heddle.Flow) error { panic("broken") },
	}
	for name, end := range ends {
		for action, change := range changes {
			stuckOrder := func(t *testing.T) *deployment {
				t.Helper()
				d := newDeployment(t)
				d.AllowUnreached("ship")
				d.kind = heddle.NewFlowKind[int, heddle.None]("order", heddle.JobOptions{Deadline: time.Hour})
				d.shipOrRefund(noChange)
				d.shipOrRefund(func(f *heddle.Flow) error { return change(d, f) })
				end.happen(d)
				d.isStuck(`has stored the call "ship", but its code now `+action, "pay ship")
				return d
			}
			t.Run(name+", "+action+", a rollback", func(t *testing.T) {
				d := stuckOrder(t)
				d.shipOrRefund(noChange)
				d.hasEnded(end.outcome, heddle.MarkUndone, "pay ship")
			})
			t.Run(name+", "+action+", a dismissal", func(t *testing.T) {
				d := stuckOrder(t)
				d.run.Dismiss("", nil)
				d.Drain()
				d.hasEnded(end.outcome, heddle.MarkUnsure, "pay ship refund")
			})
		}
	}
}

func TestAnUndoingThatBeganAtAnUnreadableAnswerGoesOn(t *testing.T) {
	d := newDeployment(t)
	sdktest.Stub(d.Engine, payBack, heddle.None{})
	d.deploy(func(f *heddle.Flow, _ int) error {
		f.Undo(func() error {
			_, err := payBack.Run(f, "order")
			return err
		})
		_, err := heddle.RunStep(f, "pay", func(context.Context) (string, error) { return strings.Repeat("x", 2<<20), nil })
		return err
	})
	d.isStuck(`the result of the call "pay"`, "")
	d.cancel()
	d.hasEnded(heddle.Cancelled, heddle.MarkUnsure, "")
}

func TestANewCheckDoesNotFailAFlowThatIsPastIt(t *testing.T) {
	d := newDeployment(t)
	d.shipOrRefund(noChange)
	d.shipOrRefund(func(*heddle.Flow) error { return errors.New("no") })
	d.Advance(2 * time.Hour)
	d.isStuck("if new code returns that error, wrap the code in f.Since", "pay ship")
	d.shipOrRefund(func(f *heddle.Flow) error {
		if f.Since("check") {
			return errors.New("no")
		}
		return nil
	})
	d.hasEnded(heddle.Succeeded, "", "pay ship")
}

func TestTheMarkOfAnInterruptedChild(t *testing.T) {
	for name, c := range map[string]struct {
		code func(f *heddle.Flow) error
		want heddle.Mark
	}{
		"the Undo comes after the call": {func(f *heddle.Flow) error {
			if _, err := pay.Run(f, 1); err != nil {
				return err
			}
			f.Undo(func() error { return nil })
			return nil
		}, heddle.MarkUnsure},
		"the undo function does not ask": {func(f *heddle.Flow) error {
			f.Undo(func() error { return nil })
			_, err := pay.Run(f, 1)
			return err
		}, heddle.MarkUnsure},
		"the undo function reads the outcome": {func(f *heddle.Flow) error {
			payment := pay.Start(f, 1)
			f.Undo(func() error {
				if _, err := payment.Get(); err == nil {
					return errors.New("the payment has succeeded")
				}
				return nil
			})
			_, err := payment.Get()
			return err
		}, heddle.MarkUndone},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDeployment(t)
			pay.Handle(d, func(ctx context.Context, _ int) (string, error) {
				d.run.Cancel()
				return "", ctx.Err()
			})
			d.deploy(func(f *heddle.Flow, _ int) error { return c.code(f) })
			d.hasEnded(heddle.Cancelled, c.want, "")
		})
	}
}

func TestAChildThatNeverBeganLeavesNoMark(t *testing.T) {
	d := newDeployment(t)
	d.deploy(func(f *heddle.Flow, _ int) error {
		_, err := courier.Run(f, 1)
		return err
	})
	d.cancel()
	d.hasEnded(heddle.Cancelled, "", "")
}

// waitFor deploys a flow that waits a day for some events, and counts its rounds.
func (d *deployment) waitFor(rounds *int, events ...heddle.Event) {
	d.deploy(func(f *heddle.Flow, _ int) error {
		*rounds++
		if f.First("wait", append(events, heddle.For(24*time.Hour))...) == withdrawal {
			withdrawal.Receive(f)
			return d.step(f, "withdrawn")
		}
		return nil
	})
}

func TestASignalThatAReleaseAddsWakesTheFlow(t *testing.T) {
	d, rounds := newDeployment(t), 0
	d.waitFor(&rounds)
	d.waitFor(&rounds, withdrawal)
	d.withdraw(1)
	d.hasEnded(heddle.Succeeded, "", "withdrawn")
}

func TestStrayMessagesWakeAFlowOnceAMinute(t *testing.T) {
	d, rounds := newDeployment(t), 0
	d.waitFor(&rounds)
	for amount := range 50 {
		d.withdraw(amount)
	}
	if rounds != 2 {
		t.Errorf("%d rounds, want the first and one for all messages", rounds)
	}
	d.waitFor(&rounds, withdrawal) // the old code has got the first wake
	d.Advance(59 * time.Second)
	d.hasDone("")
	d.Advance(time.Second)
	d.hasEnded(heddle.Succeeded, "", "withdrawn")
}

// The release rewords the second mail, and is then rolled back. The name in the error heals the flows of both.
func TestTheErrorAboutOtherArgumentsNamesAWayOut(t *testing.T) {
	e := sdktest.New(t)
	e.AllowStuck()
	mail, series := heddle.NewKind[string, heddle.None]("mail"), heddle.NewFlowKind[int, heddle.None]("series")
	sdktest.Stub(e, mail, heddle.None{})
	deploy := func(text, name string) {
		series.Do(e, func(f *heddle.Flow, _ int) error {
			_, _ = mail.Run(f, "first")
			_, _ = mail.Run(f, text, heddle.JobOptions{Name: name})
			_, _ = mail.Run(f, "last")
			f.Sleep("wait", time.Hour)
			return nil
		})
	}
	var runs []*sdktest.Run
	for _, text := range []string{"Hello", "Hi"} {
		deploy(text, "")
		runs = append(runs, e.Submit(series.Job(0)))
		e.Drain()
	}
	deploy("Hello", "")
	e.Advance(30 * time.Minute)
	e.Submit(series.Job(0)).Cancel()
	_ = sdktest.Post(runs[1], withdrawal, 1)
	e.Drain()
	if stuck := runs[1].Stuck(""); !strings.Contains(stuck, `give it the Name "mail#2"`) {
		t.Fatalf("the flow is stuck with %q", stuck)
	}
	deploy("Hello", "mail#2")
	e.Advance(time.Hour)
	for _, run := range runs {
		run.Want(map[string]heddle.Outcome{"": heddle.Succeeded})
	}
	if got, want := sdktest.Calls(e, mail), []string{"first", "Hello", "last", "first", "Hi", "last"}; !slices.Equal(got, want) {
		t.Errorf("the mails were %q, want %q", got, want)
	}
}

// A flow stores the answer of a step with what follows. Whatever that is, the step must not run again.
func TestTheAnswerOfAStepSurvivesWhatFollows(t *testing.T) {
	for name, breakOnce := range map[string]func(*deployment, *heddle.Flow){
		"a panic":                 func(*deployment, *heddle.Flow) { panic("broken") },
		"a call without a name":   func(_ *deployment, f *heddle.Flow) { f.Sleep("", time.Hour) },
		"a state that is too big": func(_ *deployment, f *heddle.Flow) { f.Publish(strings.Repeat("x", 2<<20)) },
		"a lost worker": func(d *deployment, f *heddle.Flow) {
			_ = heddle.DoStep(f, "last", func(context.Context) error { return sdktest.ErrWorkerLost })
		},
	} {
		t.Run(name, func(t *testing.T) {
			d, rounds := newDeployment(t), 0
			code := func(f *heddle.Flow, _ int) error {
				_ = d.step(f, "pay")
				rounds++
				if rounds == 1 {
					breakOnce(d, f)
				}
				return d.step(f, "last")
			}
			d.deploy(code)
			d.deploy(code)
			d.hasEnded(heddle.Succeeded, "", "pay last")
		})
	}
}

// failFirstRound lets middleware fail the first round after its function has run. It returns the number of rounds.
func (d *deployment) failFirstRound() (rounds *int) {
	rounds = new(int)
	d.ReplayLikeAWorker()
	d.UseHooks(heddle.ClientConfig{}, heddle.WorkerConfig{Middleware: []func(heddle.HandlerFunc) heddle.HandlerFunc{func(next heddle.HandlerFunc) heddle.HandlerFunc {
		return func(ctx context.Context, args []byte) ([]byte, error) {
			result, err := next(ctx, args)
			*rounds++
			if *rounds == 1 {
				return nil, errors.New("the audit log is down")
			}
			return result, err
		}
	}}})
	return rounds
}

func TestTheAnswerOfAStepSurvivesMiddlewareThatFailsTheSuccess(t *testing.T) {
	d := newDeployment(t)
	rounds := d.failFirstRound()
	d.lines("pay")
	d.Advance(time.Hour)
	d.hasEnded(heddle.Succeeded, "", "pay")
	if *rounds != 2 {
		t.Errorf("%d rounds, want 2", *rounds)
	}
}

func TestTheAnswerOfAStepSurvivesMiddlewareThatFailsAReceive(t *testing.T) {
	d := newDeployment(t)
	d.failFirstRound()
	d.deploy(func(f *heddle.Flow, _ int) error {
		err := d.step(f, "pay")
		withdrawal.Receive(f)
		return err
	})
	d.Advance(time.Hour)
	d.withdraw(1)
	d.hasEnded(heddle.Succeeded, "", "pay")
}
