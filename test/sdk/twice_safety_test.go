package sdk

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"sync/atomic"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

// stagedSafety is what the cases about omitted jobs and refused repairs need of a run.
type stagedSafety interface {
	giveUp(path string)
	// dismissDespite returns "ok", or why it has failed.
	dismissDespite(path string, names ...string) string
	// skip returns "ok", or why it has failed.
	skip(path string, despite ...string) string
	// handle returns the run as a client sees it.
	handle() *heddle.Run
}

func (r engineRun) giveUp(path string) { r.must(r.run.GiveUp(r.ctx, path)) }
func (r memoryRun) giveUp(path string) { r.run.GiveUp(path) }

func (r engineRun) handle() *heddle.Run { return r.run }
func (r memoryRun) handle() *heddle.Run { return r.e.Client().Run(r.run.ID()) }

func (r engineRun) skip(path string, despite ...string) string {
	return accepted(r.run.Skip(r.ctx, path, "", heddle.DismissOptions{Despite: despite}))
}

func (r memoryRun) skip(path string, despite ...string) string {
	return accepted(r.run.TrySkip(path, heddle.DismissOptions{Despite: despite}))
}

func (r engineRun) dismissDespite(path string, names ...string) string {
	return accepted(r.run.Dismiss(r.ctx, path, json.RawMessage("null"), "", heddle.DismissOptions{Despite: names}))
}

func (r memoryRun) dismissDespite(path string, names ...string) string {
	return accepted(r.run.TryDismiss(path, json.RawMessage("null"), heddle.DismissOptions{Despite: names}))
}

// repair runs the function that a case has set for the word "repair" of a script.
func (a *actor) repair(ctx context.Context) {
	a.mu.Lock()
	repairer := a.repairer
	a.mu.Unlock()
	repairer(ctx)
}

func despite(names ...string) heddle.RetryOptions { return heddle.RetryOptions{Despite: names} }

// retriesAfter lets a run end, calls prepare, and then makes retries. It sees whether each is accepted, and how the run then ends.
func retriesAfter(prepare func(staged), retries ...heddle.RetryOptions) flowPlay {
	return func(_ stage, _ *actor, r staged) (seen []string) {
		r.end("")
		if prepare != nil {
			prepare(r)
		}
		for _, retry := range retries {
			seen = append(seen, r.retryWith(retry))
			r.end("")
		}
		return seen
	}
}

// twoFailures is a batch in which the job x fails in some way, and then y. Both succeed when they are retried.
func twoFailures(xDoes string) func(*heddle.Workflow, *actor) {
	return func(wf *heddle.Workflow, a *actor) {
		b := wf.Batch("b", oneByOne)
		b.Add(a.job("x", thrice, xDoes, "ok"))
		b.Add(a.job("y", thrice, "final", "ok"))
	}
}

func alertAndRefund(refundDoes ...string) func(*heddle.Workflow, *actor) {
	return func(wf *heddle.Workflow, a *actor) {
		alert := wf.Add(a.job("alert", thrice)).After(wf.Add(a.job("ship", thrice, "final", "ok")).On(heddle.Failed))
		wf.Add(a.job("refund", thrice, refundDoes...)).After(alert)
	}
}

func failedRefund(wf *heddle.Workflow, a *actor) {
	wf.Add(a.job("refund", thrice, "final")).After(wf.Add(a.job("ship", thrice, "final", "ok")).On(heddle.Failed))
}

// failingUndo is a flow that fails, and whose undo function succeeds only when it is retried.
func failingUndo(a *actor) heddle.Job {
	a.function = func(f *heddle.Flow, a *actor, n int) (int, error) {
		a.undo(f, "refund", "final", "ok")
		return n, a.run(f, "ship", "final")
	}
	return a.flow.Job(1, heddle.JobOptions{Name: "pay"})
}

// operatedWithoutErrorText is like operated, but omits the run's error, which differs between the stages if the run has several nodes.
func operatedWithoutErrorText(build func(*heddle.Workflow, *actor), operate flowPlay) func(stage, *actor) []string {
	return func(s stage, a *actor) []string {
		seen := operated(build, operate)(s, a)
		end := &seen[len(seen)-1]
		*end, _, _ = strings.Cut(*end, ":")
		return seen
	}
}

// slowUndo has a flow that sleeps for an hour, and so does its undo function.
func slowUndo(wf *heddle.Workflow, a *actor) {
	a.function = func(f *heddle.Flow, a *actor, n int) (int, error) {
		f.Undo(func() error {
			err := a.run(f, "refund")
			f.Sleep("settle", time.Hour)
			return err
		})
		err := a.run(f, "ship")
		f.Sleep("wait", time.Hour)
		return n, err
	}
	wf.Batch("orders").Add(a.flow.Job(1, heddle.JobOptions{Name: "pay"}))
}

// retriedWhileUndoing cancels a node of slowUndo, and retries the run while the flow is stopping.
func retriedWhileUndoing(path string) flowPlay {
	return func(s stage, a *actor, r staged) []string {
		s.until(a, "ship#1/3")
		r.cancelAt(path, false)
		s.until(a, "refund#1/3")
		result := r.retryWith(heddle.RetryOptions{})
		r.cancelAt(path, true)
		return []string{result}
	}
}

// undoBesideFailure has a flow that sleeps for an hour, and a job x that fails once, after a signal.
// The flow's refund calls actor.meanwhile.
func undoBesideFailure(wf *heddle.Workflow, a *actor) {
	a.function = func(f *heddle.Flow, a *actor, n int) (int, error) {
		a.undo(f, "refund", "meanwhile+ok")
		err := a.run(f, "ship")
		f.Sleep("wait", time.Hour)
		return n, err
	}
	wf.Add(a.job("x", thrice, "final", "ok")).After(wf.Add(bell.Wait(0, theWait)))
	wf.Batch("orders").Add(a.flow.Job(1, heddle.JobOptions{Name: "pay"}))
}

// retriedThrice cancels a node of undoBesideFailure. It retries the run twice while the flow is stopping, and again afterwards.
func retriedThrice(path string, cancelsRun bool) flowPlay {
	return func(s stage, a *actor, r staged) []string {
		first := make(chan string, 1)
		a.meanwhile(func() {
			if cancelsRun {
				r.cancel()
			}
			first <- r.retryWith(heddle.RetryOptions{}) + ", " + r.retryWith(heddle.RetryOptions{})
		})
		s.until(a, "ship#1/3")
		r.send("wait", 1)
		r.end("x")
		r.cancelAt(path, false)
		r.end("")
		return []string{<-first, r.retryWith(heddle.RetryOptions{})}
	}
}

// resumedAndCancelled cancels a flow, retries it by its path, and lets cancelAgain end it. It then retries the run.
// The flow waits for a message, and cancels itself once if that is 0.
func resumedAndCancelled(cancelAgain func(staged)) func(stage, *actor) []string {
	return func(s stage, a *actor) []string {
		var isRetried atomic.Bool
		return operated(func(wf *heddle.Workflow, a *actor) {
			a.function = func(f *heddle.Flow, a *actor, n int) (int, error) {
				err := a.run(f, "ship")
				if bell.Receive(f) == 0 && !isRetried.Load() {
					return n, heddle.CancelSelf("no stock")
				}
				return n, err
			}
			wf.Batch("orders").Add(a.flow.Job(1, heddle.JobOptions{Name: "pay"}))
		}, func(s stage, a *actor, r staged) []string {
			s.until(a, "ship#1/3")
			r.end("orders/pay/ship")
			r.cancelAt("orders/pay", false)
			r.end("")
			r.retry("orders/pay")
			cancelAgain(r)
			end, _, _ := strings.Cut(r.end(""), ":")
			isRetried.Store(true)
			retry := r.retryWith(heddle.RetryOptions{})
			r.post(bell, 1, heddle.PostOptions{Path: "orders/pay"}) // the flow may have finished already
			return []string{end, retry}
		})(s, a)
	}
}

var includeOmitted = heddle.RetryOptions{IncludeOmitted: true}

var twiceSafetyCases = []twiceCase{
	{"a retry omits an email in doubt", operated(twoFailures("doubt"), retriesAfter(nil, heddle.RetryOptions{}, heddle.RetryOptions{Path: "b"}, includeOmitted)),
		"ok, refused, ok, succeeded | x#1/3 y#1/3 y#2/4 x#2/4"},
	{"a retry omits a resolved job unless it names it", operated(twoFailures("final"),
		retriesAfter(func(r staged) { r.giveUp("b/x") }, heddle.RetryOptions{}, heddle.RetryOptions{}, heddle.RetryOptions{Path: "b/x"})),
		"ok, refused, ok, succeeded | x#1/3 y#1/3 y#2/4 x#2/4"},
	{"a retry omits the jobs of a resolved batch unless it is fresh", operated(twoFailures("final"),
		retriesAfter(func(r staged) { r.giveUp("b") }, heddle.RetryOptions{}, heddle.RetryOptions{Fresh: true})),
		"refused, ok, succeeded | x#1/3 y#1/3 x#2/4 y#2/4"},
	{"a retry omits what was cancelled individually", operated(func(wf *heddle.Workflow, a *actor) {
		wf.Add(a.job("x", thrice))
		wf.Batch("b").Add(a.job("y", thrice))
		wf.Add(a.job("z", thrice))
	}, func(_ stage, _ *actor, r staged) []string {
		r.cancelAt("x", false)
		r.cancelAt("b", false)
		r.cancel()
		return []string{r.retryWith(heddle.RetryOptions{}), r.end(""), r.retryWith(heddle.RetryOptions{Path: "b"}), r.end(""), r.retryWith(includeOmitted)}
	}), "ok, cancelled, ok, cancelled, ok, succeeded | z#1/3 y#1/3 x#1/3"},
	{"a retry omits a stopping flow that was cancelled individually", operated(slowUndo, retriedWhileUndoing("orders/pay")),
		"refused, cancelled | ship#1/3 refund#1/3"},
	{"a retry omits a batch that was cancelled individually while its flow is stopping", operated(slowUndo, retriedWhileUndoing("orders")),
		"refused, cancelled | ship#1/3 refund#1/3"},
	{"a flow stays resolved after a retry has omitted it", operated(undoBesideFailure, retriedThrice("orders/pay", false)),
		"ok, refused, ok, cancelled | ship#1/3 x#1/3 refund#1/3 x#2/4"},
	{"a flow stays resolved after a retry has omitted its batch", operated(undoBesideFailure, retriedThrice("orders", false)),
		"ok, refused, ok, cancelled | ship#1/3 x#1/3 refund#1/3 x#2/4"},
	{"a stopping flow stays resolved if its run is cancelled too", operated(undoBesideFailure, retriedThrice("orders/pay", true)),
		"ok, refused, ok, cancelled | ship#1/3 x#1/3 refund#1/3 x#2/4"},
	{"a stopping batch stays resolved if its run is cancelled too", operated(undoBesideFailure, retriedThrice("orders", true)),
		"ok, refused, ok, cancelled | ship#1/3 x#1/3 refund#1/3 x#2/4"},
	{"a force-cancelled flow stays resolved if another job is retried during its step", operated(func(wf *heddle.Workflow, a *actor) {
		a.function = func(f *heddle.Flow, a *actor, n int) (int, error) {
			bell.Receive(f)
			return n, errors.Join(a.step(f, "charge", "meanwhile+hang", "ok"), a.run(f, "ship"))
		}
		wf.Add(a.job("x", thrice, "final", "ok"))
		wf.Batch("orders").Add(a.flow.Job(1, heddle.JobOptions{Name: "pay"}))
	}, func(s stage, a *actor, r staged) []string {
		a.meanwhile(func() {
			r.cancelAt("orders/pay", true)
			r.retry("x")
		})
		r.end("x")
		r.post(bell, 1, heddle.PostOptions{Path: "orders/pay"})
		return retriesAfter(nil, heddle.RetryOptions{})(s, a, r)
	}), "ok, cancelled | x#1/3 charge x#2/4"},
	{"a flow is not resolved if a retry has reverted its cancellation, and its run is cancelled", resumedAndCancelled(staged.cancel),
		"cancelled, ok, succeeded | ship#1/3"},
	{"a flow is not resolved if a retry has reverted its cancellation, and it cancels itself", resumedAndCancelled(func(r staged) {
		r.post(bell, 0, heddle.PostOptions{Path: "orders/pay"})
	}), "cancelled, ok, succeeded | ship#1/3"},
	{"only its own path skips a handler, even after its failure was dismissed", operated(func(wf *heddle.Workflow, a *actor) {
		b := wf.Batch("b")
		b.Add(a.job("refund", thrice, "final")).After(b.Add(a.job("ship", thrice, "final")).On(heddle.Failed))
	}, func(_ stage, _ *actor, r staged) []string {
		r.end("")
		return []string{r.dismissDespite("b/ship"), r.skip("b"), r.skip("b/refund")}
	}), "ok, refused, ok, succeeded | ship#1/3 refund#1/3"},
	{"a stopping email that ends in doubt is not restarted", operated(func(wf *heddle.Workflow, a *actor) {
		wf.Add(a.job("x", thrice, "meanwhile+hang in doubt", "ok"))
		wf.Add(a.job("y", thrice))
	}, retriedWhileStopping(heddle.RetryOptions{})), "cancelled | x#1/3 ok y#1/3"},
	{"a retry omits a flow whose child or step is in doubt", operated(func(wf *heddle.Workflow, a *actor) {
		a.function = func(f *heddle.Flow, a *actor, n int) (int, error) {
			if n == 1 {
				return n, a.run(f, "child", "doubt", "ok")
			}
			return n, a.step(f, "step", "doubt", "ok")
		}
		first := wf.Add(a.flow.Job(1, heddle.JobOptions{Name: "first"}))
		wf.Add(a.flow.Job(2, heddle.JobOptions{Name: "second"})).After(first)
	}, retriesAfter(nil, heddle.RetryOptions{}, heddle.RetryOptions{Path: "first"}, heddle.RetryOptions{Path: "first/child"}, heddle.RetryOptions{Path: "second"}, includeOmitted)),
		"refused, refused, ok, refused, ok, succeeded | child#1/3 child#2/4 step step"},
	{"a dismissal that lets a flow continue omits its email in doubt", single(func(f *heddle.Flow, a *actor, n int) (int, error) {
		x := a.start(f, "x", "final")
		mail := a.kind.Start(f, script{Name: "mail", Does: []string{"doubt", "ok"}}, heddle.JobOptions{Name: "mail", Priority: 4, Retry: thrice.Retry})
		_, mailErr := mail.Get()
		_, err := x.Get()
		return n, errors.Join(err, mailErr)
	}, func(_ stage, a *actor, r staged) []string {
		r.end("")
		return []string{r.dismissDespite("x")}
	}), "ok, failed: mail failed: may have been delivered | x#1/3 mail#1/3"},
	{"a stopping flow is not restarted if its child ends in doubt", single(func(f *heddle.Flow, a *actor, n int) (int, error) {
		return n, a.run(f, "mail", "meanwhile+hang in doubt", "ok")
	}, retriedWhileStopping(heddle.RetryOptions{})), "cancelled | mail#1/3 ok"},
	{"the ID of a flow does not name its resolved calls", single(func(f *heddle.Flow, a *actor, n int) (int, error) {
		return n, a.run(f, "refund", "final", "ok")
	}, retriesAfter(func(r staged) { r.giveUp("") }, heddle.RetryOptions{}, includeOmitted)), "refused, ok, = 0 | refund#1/3 refund#2/4"},
	{"the path of a call does not name the other resolved calls", single(func(f *heddle.Flow, a *actor, n int) (int, error) {
		x := a.start(f, "x", "final", "ok")
		refund := a.kind.Start(f, script{Name: "refund", Does: []string{"final", "ok"}}, heddle.JobOptions{Name: "refund", Priority: 4, Retry: thrice.Retry})
		_, refundErr := refund.Get()
		_, err := x.Get()
		return n, errors.Join(err, refundErr)
	}, retriesAfter(func(r staged) { r.giveUp("") }, heddle.RetryOptions{Path: "x"})),
		"ok, failed: refund failed: never | x#1/3 refund#1/3 x#2/4"},
	{"the retry of a batch omits the emails in doubt that its flows have started", operated(func(wf *heddle.Workflow, a *actor) {
		a.function = func(f *heddle.Flow, a *actor, n int) (int, error) { return n, a.run(f, "mail", "doubt", "ok") }
		wf.Batch("orders").Add(a.flow.Job(1, heddle.JobOptions{Name: "order"}))
	}, retriesAfter(nil, heddle.RetryOptions{Path: "orders"}, heddle.RetryOptions{Path: "orders", IncludeOmitted: true})),
		"refused, ok, succeeded | mail#1/3 mail#2/4"},
	{"the dismissal of a flow that has undone its work needs its name", operated(func(wf *heddle.Workflow, a *actor) {
		a.function = func(f *heddle.Flow, a *actor, n int) (int, error) {
			a.undo(f, "refund")
			return n, a.run(f, "ship", "final")
		}
		wf.Add(a.job("announce", thrice)).After(wf.Add(a.flow.Job(1, heddle.JobOptions{Name: "pay"})))
	}, func(_ stage, _ *actor, r staged) []string {
		r.end("")
		return []string{r.dismissDespite("pay"), r.dismissDespite("pay", "pay")}
	}), "refused, ok, succeeded | ship#1/3 refund#1/3 announce#1/3"},
	{"a retry needs the names of all work after the failure", operated(alertAndRefund(), retriesAfter(nil, despite(), despite("alert"), despite("alert", "refund"))),
		"refused, refused, ok, succeeded | ship#1/3 alert#1/3 refund#1/3 ship#2/4"},
	{"a refund that has only failed is no obstacle", operated(failedRefund, retriesAfter(nil, despite())),
		"ok, succeeded | ship#1/3 refund#1/3 ship#2/4"},
	{"a resolved refund counts as done", operated(failedRefund, retriesAfter(func(r staged) { r.giveUp("refund") }, despite(), includeOmitted)),
		"refused, ok, succeeded | ship#1/3 refund#1/3 ship#2/4"},
	{"the retry of an obsolete job needs the names of the work after its failure", operated(func(wf *heddle.Workflow, a *actor) {
		refund := wf.Add(a.job("refund", thrice, "final", "ok")).After(wf.Add(a.job("ship", thrice, "final", "ok")).On(heddle.Failed))
		wf.Add(a.job("voucher", thrice)).After(refund.On(heddle.Failed))
	}, retriesAfter(nil, despite("voucher", "refund"), heddle.RetryOptions{Path: "refund"}, heddle.RetryOptions{Path: "refund", Despite: []string{"voucher"}})),
		"ok, refused, ok, succeeded | ship#1/3 refund#1/3 voucher#1/3 ship#2/4 refund#2/4"},
	{"a retry that only continues undo functions needs no name", operatedWithoutErrorText(func(wf *heddle.Workflow, a *actor) {
		pay := wf.Add(failingUndo(a))
		alert := wf.Add(a.job("alert", thrice)).After(pay.On(heddle.Failed))
		wf.Batch("skipped").Add(a.job("y", thrice)).After(pay)
		failed := wf.Batch("failed")
		failed.Add(a.job("x", thrice, "final")).After(alert)
		failed.Add(a.job("z", thrice)).After(pay)
	}, retriesAfter(nil, heddle.RetryOptions{Path: "pay"})), "ok, failed | ship#1/3 refund#1/3 alert#1/3 x#1/3 refund#2/4"},
	{"a retry of undo functions needs the names if it also reverts a batch's cancellation", operated(func(wf *heddle.Workflow, a *actor) {
		orders := wf.Batch("orders", heddle.BatchOptions{Tolerance: heddle.Count(1)})
		pay := orders.Add(failingUndo(a))
		orders.Add(a.job("x", thrice, "meanwhile+ok")).After(pay.On(heddle.Failed))
		wf.Add(a.job("rollback", thrice)).After(orders.On(heddle.Cancelled))
		wf.Add(a.job("publish", thrice)).After(orders)
	}, func(s stage, a *actor, r staged) []string {
		a.meanwhile(func() { r.cancelAt("orders", false) })
		return retriesAfter(nil, heddle.RetryOptions{Path: "orders"}, heddle.RetryOptions{Path: "orders", Despite: []string{"rollback", "x"}})(s, a, r)
	}), "refused, ok, succeeded | ship#1/3 refund#1/3 x#1/3 rollback#1/3 refund#2/4 publish#1/3"},
	{"a retry of undo functions needs the names if it also revives an obsolete batch", operatedWithoutErrorText(func(wf *heddle.Workflow, a *actor) {
		deploy := wf.Add(a.job("deploy", thrice, "final", "ok"))
		rollback := wf.Batch("rollback")
		rollback.After(deploy.On(heddle.Failed))
		drain := rollback.Add(a.job("drain", thrice, "final", "ok"))
		rollback.Add(failingUndo(a)).After(drain.On(heddle.Finished))
		wf.Add(a.job("alert", thrice)).After(rollback.On(heddle.Failed))
	}, retriesAfter(nil, despite("rollback", "alert"), heddle.RetryOptions{Path: "rollback"}, heddle.RetryOptions{Path: "rollback", Despite: []string{"alert"}})),
		"ok, refused, ok, failed | deploy#1/3 drain#1/3 ship#1/3 refund#1/3 alert#1/3 deploy#2/4 drain#2/4 refund#2/4"},
	{"a retry of undo functions needs the names if it also resumes a batch", operatedWithoutErrorText(func(wf *heddle.Workflow, a *actor) {
		orders := wf.Batch("orders", heddle.BatchOptions{FailFast: true})
		orders.Add(a.job("x", thrice)).After(orders.Add(failingUndo(a)).On(heddle.Finished))
		wf.Add(a.job("rollback", thrice)).After(orders.On(heddle.Failed))
	}, retriesAfter(nil, heddle.RetryOptions{Path: "orders/pay"}, heddle.RetryOptions{Path: "orders/pay", Despite: []string{"rollback"}})),
		"refused, ok, failed | ship#1/3 refund#1/3 rollback#1/3 refund#2/4"},
	{"the calls of a flow after its batch has failed need their names", single(func(f *heddle.Flow, a *actor, n int) (int, error) {
		_, _ = sendEmails(f, a, heddle.Count(0), "ok") // the apology handles the failure
		return n, a.step(f, "apologize")
	}, retriesAfter(nil, heddle.RetryOptions{Path: "emails"}, heddle.RetryOptions{Path: "emails", Despite: []string{"apologize"}})),
		"refused, ok, = 0 | x#1/3 y#1/3 apologize y#2/4"},
	{"a dismissal needs the names or kinds too", operated(alertAndRefund(), func(_ stage, a *actor, r staged) []string {
		r.end("")
		return []string{r.dismissDespite("ship"), r.end("ship"), r.dismissDespite("ship", a.kind.Name())}
	}), "refused, failed: never, ok, succeeded | ship#1/3 alert#1/3 refund#1/3"},
	{"a dismissal is refused while the branch is running", operated(alertAndRefund("meanwhile+ok"), func(_ stage, a *actor, r staged) []string {
		a.meanwhile(func() { a.note("%s", r.dismissDespite("ship", "alert", "refund")) })
		r.end("")
		return []string{r.dismissDespite("ship", "alert", "refund")}
	}), "ok, succeeded | ship#1/3 alert#1/3 refund#1/3 refused"},
	{"a retry is refused while a flow of the branch is in progress", operated(func(wf *heddle.Workflow, a *actor) {
		a.function = func(f *heddle.Flow, a *actor, n int) (int, error) {
			return n, errors.Join(a.step(f, "drain"), a.run(f, "restore", "meanwhile+ok"))
		}
		wf.Add(a.flow.Job(1, heddle.JobOptions{Name: "rollback"})).After(wf.Add(a.job("deploy", thrice, "final", "ok")).On(heddle.Failed))
	}, func(_ stage, a *actor, r staged) []string {
		a.meanwhile(func() { a.note("%s", r.retryWith(despite("rollback"))) })
		r.end("")
		return []string{r.retryWith(despite()), r.retryWith(despite("rollback"))}
	}), "refused, ok, succeeded | deploy#1/3 drain restore#1/3 refused deploy#2/4"},
	{"a handler that retries its parent need not name itself", operated(alertAndRefund("repair"), func(_ stage, a *actor, r staged) []string {
		run := r.handle()
		a.mu.Lock()
		defer a.mu.Unlock()
		a.repairer = func(ctx context.Context) {
			for _, retry := range []heddle.RetryOptions{despite(), despite("alert")} {
				_, err := run.Retry(ctx, retry)
				a.note("%s", accepted(err))
			}
		}
		return nil
	}), "succeeded | ship#1/3 alert#1/3 refund#1/3 refused ok ship#2/4"},
}
