package sdktest_test

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

// deployment is one run of a flow whose code a test changes. Its steps note their names.
type deployment struct {
	*sdktest.Engine
	t    *testing.T
	kind heddle.FlowKind[int, heddle.None]
	run  *sdktest.Run
	done []string
	// inStep is called by each step after its effect, and decides how the step ends.
	inStep func(name string) error
}

var withdrawal = heddle.NewSignal[int]("withdrawal")

func newDeployment(t *testing.T) *deployment {
	d := &deployment{Engine: sdktest.New(t), t: t, kind: heddle.NewFlowKind[int, heddle.None]("order")}
	d.AllowStuck()
	d.AllowUnreached("pay", "pay2", "notify", "book", "wait", "withdrawal", "new")
	return d
}

// deploy registers a function, and submits the run if it is the first.
func (d *deployment) deploy(fn func(f *heddle.Flow, n int) error) {
	d.kind.Do(d, fn)
	if d.run == nil {
		d.run = d.Submit(d.kind.Job(0))
	}
	d.Drain()
}

// lines deploys a function that is a list of calls, such as "pay", "undo refund" or "wait".
func (d *deployment) lines(lines ...string) {
	d.deploy(func(f *heddle.Flow, _ int) error {
		for _, line := range lines {
			switch what, isUndo := strings.CutPrefix(line, "undo "); {
			case isUndo:
				f.Undo(func() error { return d.step(f, what) })
			case line == "wait":
				f.Sleep("wait", time.Hour)
			case line == "check":
				return errors.New("the check has failed")
			case line == "panic":
				panic("broken")
			default:
				if err := d.step(f, line); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

func (d *deployment) step(f *heddle.Flow, name string) error {
	return heddle.DoStep(f, name, func(context.Context) error { return d.perform(name) })
}

// perform is the body of a step.
func (d *deployment) perform(name string) error {
	d.done = append(d.done, name)
	if d.inStep != nil {
		return d.inStep(name)
	}
	return nil
}

// diesIn lets the worker die in the next step of that name, after meanwhile has been done.
func (d *deployment) diesIn(step string, meanwhile func()) {
	d.inStep = func(name string) error {
		if name != step {
			return nil
		}
		d.inStep = nil
		meanwhile()
		return sdktest.ErrWorkerLost
	}
}

func (d *deployment) cancel() {
	d.run.Cancel()
	d.Drain()
}

func (d *deployment) hasDone(steps string) {
	d.t.Helper()
	if got := strings.Join(d.done, " "); got != steps {
		d.t.Errorf("the steps were %q, want %q", got, steps)
	}
}

func (d *deployment) isStuck(why, steps string) {
	d.t.Helper()
	if got := d.run.Stuck(""); !strings.Contains(got, why) {
		d.t.Errorf("the flow is stuck with %q, want %q", got, why)
	}
	d.hasDone(steps)
}

func (d *deployment) hasEnded(outcome heddle.Outcome, mark heddle.Mark, steps string) {
	d.t.Helper()
	if d.run.Outcome("") != outcome || d.run.Mark("") != mark {
		d.t.Errorf("the flow is %v and %q (%s), want %v and %q", d.run.Outcome(""), d.run.Mark(""), d.run.Error(""), outcome, mark)
	}
	d.hasDone(steps)
}

// account pays the withdrawals up to a limit, and rejects the others.
func (d *deployment) account(before func(*heddle.Flow), limit func(*heddle.Flow) int, turns int) {
	d.deploy(func(f *heddle.Flow, n int) error {
		before(f)
		for range turns {
			m := withdrawal.Take(f)
			amount := m.Value
			if amount > limit(f) {
				m.Reply(nil, errors.New("over the limit"))
				continue
			}
			m.Reply(amount, nil)
			n += amount
			_ = d.step(f, fmt.Sprint("pay", amount))
		}
		return d.kind.Again(n)
	})
}

func nothingBefore(*heddle.Flow) {}

func upTo(limit int) func(*heddle.Flow) int { return func(*heddle.Flow) int { return limit } }

func (d *deployment) withdraw(amount int) {
	_ = sdktest.Post(d.run, withdrawal, amount) // only a reply has an error
	d.Drain()
}

// Each case is a way in which a release, a cancel or a crash could make a flow break its word.
func TestFlowsKeepTheirWordThroughReleases(t *testing.T) {
	for name, play := range map[string]func(d *deployment){
		"an Undo moves below the wait": func(d *deployment) {
			d.lines("pay", "undo refund", "wait")
			d.lines("pay", "wait", "undo refund")
			d.cancel()
			d.isStuck("has to run 1 undo function, but its code has registered 0 when the flow stops", "pay")
			d.lines("pay", "undo refund", "wait")
			d.hasEnded(heddle.Cancelled, heddle.MarkUndone, "pay refund")
		},
		"a check is added above the payment": func(d *deployment) {
			d.lines("pay", "undo refund", "wait")
			d.lines("check", "pay", "undo refund", "wait")
			d.Advance(time.Hour)
			d.isStuck("if new code returns that error, wrap the code in f.Since", "pay")
			d.run.Dismiss("", nil)
			d.Drain()
			d.hasEnded(heddle.Failed, heddle.MarkUndoSkipped, "pay")
		},
		"a fresh retry does not undo what a force has skipped": func(d *deployment) {
			d.lines("pay", "undo refund", "wait")
			d.run.ForceCancel("")
			d.Drain()
			d.run.RetryFresh("")
			d.Drain()
			d.cancel()
			d.hasEnded(heddle.Cancelled, heddle.MarkUndoSkipped, "pay pay refund")
		},
		"an Undo and its work are added above": func(d *deployment) {
			d.lines("undo refund", "pay", "wait")
			d.lines("undo release", "reserve", "undo refund", "pay", "wait")
			d.cancel()
			d.isStuck("dismiss the flow while it is stuck, which runs its undo functions anyway", "pay")
			d.run.Dismiss("", nil)
			d.Drain()
			d.hasEnded(heddle.Cancelled, heddle.MarkUnsure, "pay release")
		},
		"an Undo and its work are added between the payment and its Undo": func(d *deployment) {
			d.lines("pay", "undo refund", "wait")
			d.lines("pay", "undo release", "reserve", "undo refund", "wait")
			d.cancel()
			d.hasEnded(heddle.Cancelled, heddle.MarkUnsure, "pay release")
		},
		"one Undo is lost and another is gained": func(d *deployment) {
			d.lines("pay", "undo refund", "wait")
			d.lines("undo release", "pay", "wait", "undo refund")
			d.cancel()
			d.hasEnded(heddle.Cancelled, heddle.MarkUnsure, "pay release")
		},
		"the call before an Undo is removed": func(d *deployment) {
			d.lines("pay", "notify", "undo refund", "wait")
			d.lines("pay", "undo refund", "wait")
			d.cancel()
			d.hasEnded(heddle.Cancelled, heddle.MarkUnsure, "pay notify refund")
		},
		"a step that was added at the top has run before the cancel": func(d *deployment) {
			d.StoreOldHistories(true)
			d.lines("pay", "undo refund", "wait", "wait")
			d.lines("audit", "pay", "undo refund", "wait", "wait")
			d.Advance(time.Hour)
			d.cancel()
			d.hasEnded(heddle.Cancelled, heddle.MarkUndone, "pay audit refund")
		},
		"an undo function calls what the function calls": func(d *deployment) {
			d.lines("book", "undo book", "book", "wait")
			d.lines("book", "undo book", "audit", "book", "wait")
			d.cancel()
			d.isStuck(`has stored the call "book#2"`, "book book")
			d.run.Dismiss("", nil)
			d.Drain()
			d.hasEnded(heddle.Cancelled, heddle.MarkUnsure, "book book book")
		},
		"the fix of a panic arrives during the undoing": func(d *deployment) {
			d.lines("pay", "undo refund", "pay2", "panic", "undo refund")
			d.diesIn("refund", func() { d.lines("pay", "undo refund", "pay2", "undo refund", "wait") })
			d.cancel()
			d.isStuck("started compensation with 1 undo function, but its code now registers 2", "pay pay2 refund")
			d.run.Dismiss("", nil)
			d.Drain()
			d.hasEnded(heddle.Cancelled, heddle.MarkUndoSkipped, "pay pay2 refund refund")
		},
		"a cancel ends a flow that panics below its Undo": func(d *deployment) {
			d.lines("pay", "undo refund", "panic")
			d.isStuck("panic: broken", "pay")
			d.cancel()
			d.hasEnded(heddle.Cancelled, heddle.MarkUnsure, "pay refund")
		},
		"a cancel ends a flow whose published state is too large": func(d *deployment) {
			d.deploy(func(f *heddle.Flow, _ int) error {
				f.Undo(func() error { return d.step(f, "refund") })
				_ = d.step(f, "pay")
				f.Publish(strings.Repeat("x", 2<<20))
				f.Sleep("wait", time.Hour)
				return nil
			})
			d.isStuck("publish a summary", "pay")
			d.cancel()
			d.hasEnded(heddle.Cancelled, heddle.MarkUndone, "pay refund")
		},
		"the worker dies in the first step, and the flow is cancelled": func(d *deployment) {
			d.diesIn("pay", func() { d.run.Cancel() })
			d.lines("undo refund", "pay")
			d.hasEnded(heddle.Cancelled, heddle.MarkUnsure, "pay refund")
		},
		"a lost step that is repeated leaves no doubt": func(d *deployment) {
			d.diesIn("pay", func() {})
			d.lines("pay", "undo refund", "wait")
			d.cancel()
			d.hasEnded(heddle.Cancelled, heddle.MarkUndone, "pay pay refund")
		},
		"a refund fails, and a retry finishes it": func(d *deployment) {
			d.lines("pay", "undo refund", "wait")
			d.inStep = func(string) error { return heddle.NoRetry(errors.New("the bank is down")) }
			d.cancel()
			d.hasEnded(heddle.Cancelled, heddle.MarkUndoFailed, "pay refund")
			d.inStep = nil
			d.run.Retry()
			d.Drain()
			d.hasEnded(heddle.Failed, heddle.MarkUndone, "pay refund refund")
		},
		"force skips the refund": func(d *deployment) {
			d.lines("pay", "undo refund", "wait")
			d.run.ForceCancel()
			d.hasEnded(heddle.Cancelled, heddle.MarkUndoSkipped, "pay")
		},
		"a loop gets shorter": func(d *deployment) {
			loop := func(turns int) {
				d.deploy(func(f *heddle.Flow, n int) error {
					for range turns {
						_ = d.step(f, "pay")
						f.Sleep("wait", time.Hour)
					}
					return d.kind.Again(n + turns)
				})
			}
			loop(3)
			d.Advance(2 * time.Hour)
			loop(2)
			d.Advance(time.Hour)
			d.isStuck(`has stored the call "pay#3", but its code now returns`, "pay pay pay")
		},
		"a step is renamed after its worker has died in it": func(d *deployment) {
			d.diesIn("pay", func() { d.lines("charge") })
			d.lines("pay")
			d.isStuck(`has stored the call "pay", but its code now makes the new call "charge"`, "pay")
		},
		"old code takes over after the worker has died in the new branch": func(d *deployment) {
			d.diesIn("new", func() { d.lines("old") })
			d.deploy(func(f *heddle.Flow, _ int) error {
				return d.step(f, map[bool]string{true: "new", false: "old"}[f.Since("change")])
			})
			d.isStuck(`does not know the change "change"`, "new")
		},
		"Since is false for the past turns of a loop, and true for new ones": func(d *deployment) {
			loop := func(changed bool) {
				d.deploy(func(f *heddle.Flow, _ int) error {
					for range 3 {
						if changed && f.Since("change") {
							_ = d.step(f, "new")
						}
						_ = d.step(f, "pay")
						f.Sleep("wait", time.Hour)
					}
					return nil
				})
			}
			loop(false)
			d.Advance(time.Hour)
			loop(true)
			d.Advance(2 * time.Hour)
			d.hasEnded(heddle.Succeeded, "", "pay pay new pay")
		},
		"Since becomes true after calls were removed, even the wait that the flow was in": func(d *deployment) {
			d.StoreOldHistories(true)
			d.lines("pay", "notify", "book", "wait")
			d.deploy(func(f *heddle.Flow, _ int) error {
				_, _ = d.step(f, "pay"), d.step(f, "book")
				f.Sleep("longer", time.Hour)
				return d.step(f, fmt.Sprint(f.Since("change")))
			})
			d.Advance(2 * time.Hour)
			d.hasEnded(heddle.Succeeded, "", "pay notify book true")
		},
		"Since is false above the Get in which a flow is waiting": func(d *deployment) {
			release := func(changed bool) {
				d.deploy(func(f *heddle.Flow, _ int) error {
					question := heddle.Approval{Title: "ok?"}.Ask(f, "ok", 0)
					_ = d.step(f, "pay")
					if changed && f.Since("change") {
						_ = d.step(f, "new")
					}
					_, err := question.Get()
					return err
				})
			}
			release(false)
			release(true)
			d.run.Approve("ok", heddle.Decision{})
			d.Drain()
			d.hasEnded(heddle.Succeeded, "", "pay")
		},
		"old code takes over from the new branch of an undo function": func(d *deployment) {
			d.diesIn("notify", func() { d.lines("pay", "undo old", "wait") })
			d.deploy(func(f *heddle.Flow, _ int) error {
				_ = d.step(f, "pay")
				f.Undo(func() error {
					return errors.Join(d.step(f, map[bool]string{true: "new", false: "old"}[f.Since("change")]), d.step(f, "notify"))
				})
				f.Sleep("wait", time.Hour)
				return nil
			})
			d.cancel()
			d.isStuck("an undo function took the new branch", "pay new notify")
		},
		"a release returns above the Undo of a flow that is cancelled": func(d *deployment) {
			d.lines("pay", "undo refund", "wait")
			d.lines("pay")
			d.cancel()
			d.isStuck("has to run 1 undo function", "pay")
		},
		"a type that writes a field of its own is not taken for a rename": func(d *deployment) {
			d.deploy(func(f *heddle.Flow, _ int) error {
				_, err := heddle.RunStep(f, "price", func(context.Context) (money, error) { return money{Cents: 5}, nil })
				return err
			})
			d.hasEnded(heddle.Succeeded, "", "")
		},
		"an added step does not move the clock": func(d *deployment) {
			d.StoreOldHistories(true)
			start := d.Now()
			ticket := func(audits bool) {
				d.deploy(func(f *heddle.Flow, _ int) error {
					if audits {
						_ = d.step(f, "audit")
					}
					_ = d.step(f, map[bool]string{true: "early", false: "full"}[f.Now().Equal(start)])
					f.Sleep("wait", time.Hour)
					return nil
				})
			}
			ticket(false)
			ticket(true)
			d.Advance(time.Hour)
			d.hasEnded(heddle.Succeeded, "", "early audit")
		},
		"a step is added above a rejected message": func(d *deployment) {
			d.StoreOldHistories(true)
			d.account(nothingBefore, upTo(100), 9)
			d.withdraw(300)
			d.account(func(f *heddle.Flow) { _ = d.step(f, "audit") }, upTo(100), 9)
			d.withdraw(50)
			d.hasDone("audit pay50")
		},
		"the limit is raised after a rejection, and then wrapped in Since": func(d *deployment) {
			d.account(nothingBefore, upTo(100), 2)
			d.withdraw(300)
			d.account(nothingBefore, upTo(500), 2)
			d.withdraw(400)
			d.isStuck("previously rejected the message", "")
			d.account(nothingBefore, func(f *heddle.Flow) int { return map[bool]int{true: 500, false: 100}[f.Since("change")] }, 2)
			// The flow was waiting for the second message, but had not got to the line after it.
			d.hasDone("pay400")
			if !slices.Equal(sdktest.Calls(d.Engine, d.kind), []int{0, 400}) {
				d.t.Errorf("the runs have begun with %v", sdktest.Calls(d.Engine, d.kind))
			}
		},
		"the limit is lowered after a payment": func(d *deployment) {
			d.account(nothingBefore, upTo(500), 9)
			d.withdraw(300)
			d.account(nothingBefore, upTo(100), 9)
			d.withdraw(50)
			d.isStuck("previously accepted the message", "pay300")
		},
		"a flow that has replied with the error of a payment is retried from it": func(d *deployment) {
			d.inStep = func(string) error { return heddle.NoRetry(errors.New("declined")) }
			d.deploy(func(f *heddle.Flow, _ int) error {
				m := withdrawal.Take(f)
				err := d.step(f, "pay")
				m.Reply(nil, err)
				return err
			})
			d.withdraw(50)
			d.inStep = nil
			d.run.RetryDownstream("pay")
			d.Drain()
			d.hasEnded(heddle.Succeeded, "", "pay pay")
		},
	} {
		t.Run(name, func(t *testing.T) { play(newDeployment(t)) })
	}
}

// A renamed field makes a flow stuck wherever it has stored the value, and the error quotes no value.
func TestRenamedFieldsAreNotReadAsZero(t *testing.T) {
	type before struct{ Cents, Other int }
	type after struct{ Amount, Other int }
	for _, where := range []string{"arguments", "arguments from Again", "message", "result", "arguments of a child", "arguments in a Map"} {
		t.Run(where, func(t *testing.T) {
			e := sdktest.New(t)
			e.AllowStuck()
			storeValueIn(e, where, before{Cents: 4711})
			run := e.Submit(heddle.NewFlowKind[before, heddle.None]("f").Job(before{Cents: map[bool]int{true: 4711}[where == "arguments"]}))
			_ = sdktest.Post(run, heddle.NewSignal[before]("s"), before{Cents: 4711})
			e.Drain()
			storeValueIn(e, where, after{Amount: 4711})
			e.Advance(time.Hour)
			if why := run.Stuck(""); !strings.Contains(why, `does not know the field "Cents"`) || strings.Contains(why, "4711") {
				t.Errorf("the flow is %v, and stuck with %q", run.Outcome(""), why)
			}
		})
	}
}

// storeValueIn registers a flow that stores a value in one way, and then sleeps.
func storeValueIn[V comparable](e *sdktest.Engine, where string, value V) {
	kind, child := heddle.NewFlowKind[V, heddle.None]("f"), heddle.NewKind[V, heddle.None]("child")
	sdktest.Stub(e, child, heddle.None{})
	kind.Do(e, func(f *heddle.Flow, args V) (err error) {
		switch where {
		case "arguments from Again":
			if args != value {
				return kind.Again(value)
			}
		case "message":
			heddle.NewSignal[V]("s").Receive(f)
		case "result":
			_, err = heddle.RunStep(f, "step", func(context.Context) (V, error) { return value, nil })
		case "arguments of a child":
			_, err = child.Run(f, args)
			_, _ = child.Run(f, value)
		case "arguments in a Map":
			_, err = child.Map(f, []V{value})
		}
		f.Sleep("wait", time.Hour)
		return err
	})
}

// money is written with a field that it does not read, and without one that it does.
type money struct {
	Cents    int
	Currency string
}

func (m money) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]any{"Cents": m.Cents, "Display": fmt.Sprint(m.Cents, " cents")})
}

// sealed has other bytes each time that it is encoded, as an encrypted value has.
type sealed struct{ Item string }

func (s sealed) MarshalJSON() ([]byte, error) { return json.Marshal(rand.Text() + " " + s.Item) }

func (s *sealed) UnmarshalJSON(data []byte) error {
	err := json.Unmarshal(data, &s.Item)
	_, s.Item, _ = strings.Cut(s.Item, " ")
	return err
}

func TestArgumentsAreComparedByValue(t *testing.T) {
	e := sdktest.New(t)
	price, prices := heddle.NewKind[sealed, string]("price"), heddle.NewFlowKind[heddle.None, []string]("prices")
	price.Handle(e, func(_ context.Context, s sealed) (string, error) { return "of " + s.Item, nil })
	items := []sealed{{"a"}, {"b"}, {"b"}, {"c"}}
	prices.Handle(e, func(f *heddle.Flow, _ heddle.None) ([]string, error) {
		if _, err := price.Run(f, sealed{"unnamed"}); err != nil {
			return nil, err
		}
		defer slices.Reverse(items) // as if they came from a map
		all, err := price.Map(f, items, heddle.JobOptions{Name: "all"})
		for i := range all {
			all[i] = items[i].Item + " " + all[i]
		}
		return all, err
	})
	run := e.Submit(prices.Job(heddle.None{}))
	e.Drain()
	if got, want := sdktest.Result(run, prices, ""), []string{"c of c", "b of b", "b of b", "a of a"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestATestFindsWhatOneRoundHides(t *testing.T) {
	for charge, isWorker := range map[string]bool{"charge 0": false, "charge 500": true} {
		d := newDeployment(t)
		if isWorker {
			d.ReplayLikeAWorker()
		}
		client := d.Client()
		submit := func(ctx context.Context) error {
			_, err := client.Submit(ctx, pay.Job(1))
			return err
		}
		sdktest.Stub(d.Engine, pay, "receipt")
		d.deploy(func(f *heddle.Flow, _ int) error {
			cents := 0
			_ = heddle.DoStep(f, "price", func(ctx context.Context) error {
				cents = 500
				return submit(ctx)
			})
			_ = d.step(f, fmt.Sprint("charge ", cents))
			return submit(t.Context())
		})
		d.isStuck("uses a client at", charge)
	}
}
