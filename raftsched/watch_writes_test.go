package raftsched

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/heddle-io/heddle/internal/concurrency/pace"
)

var errReadOnly = errors.New("read-only")

// CheckWrites implements WriteChecker.
func (t *table) CheckWrites(ctx context.Context) error {
	var check func(context.Context) error
	t.set(func() { check = t.checkWrites })
	if check == nil {
		return nil
	}
	return check(ctx)
}

func (t *table) setWriteCheck(check func(context.Context) error) {
	t.set(func() { t.checkWrites = check })
}

func failingCheck(context.Context) error { return errReadOnly }

func hangingCheck(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

// takeJobs asks for one job per second, and returns how many it got. If reports is set, their outcomes are stored.
func (k *worker) takeJobs(seconds int, reports bool) (started int) {
	second := time.NewTicker(time.Second)
	defer second.Stop()
	for range seconds {
		for _, grant := range k.poll(1, time.Second/2) {
			started++
			if reports {
				k.report(grant, nil)
			}
		}
		<-second.C
	}
	return started
}

func (w *world) submitBacklog() {
	for n := range int32(100) {
		w.submit(n + 1)
	}
}

func TestDispatchIsSuspendedWhileWritesFail(t *testing.T) {
	for name, c := range map[string]struct {
		check   func(context.Context) error
		reports bool
		cause   error
	}{
		"writes fail":                    {failingCheck, false, errReadOnly},
		"writes hang":                    {hangingCheck, false, context.DeadlineExceeded},
		"some outcomes are still stored": {failingCheck, true, errReadOnly},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, nil, func(t *testing.T, w *world) {
				k := w.worker("p0")
				w.submitBacklog()
				w.table.setWriteCheck(c.check)
				k.takeJobs(5, c.reports)
				if n := k.takeJobs(180, c.reports); n != 0 || !errors.Is(w.node.Suspended(), c.cause) {
					t.Errorf("%d jobs started during the outage; the reason is %v", n, w.node.Suspended())
				}
				if !w.node.Ready() || w.node.Status().Hindered || len(w.ends) > 0 {
					t.Errorf("the suspension ended %d attempts, and the status is %+v", len(w.ends), w.node.Status())
				}
				w.table.setWriteCheck(nil)
				if grants := k.poll(1, writeCheckTimeout+time.Second); len(grants) != 1 || w.node.Suspended() != nil {
					t.Errorf("a waiting poll got %d jobs after the outage; the reason is %v", len(grants), w.node.Suspended())
				}
			})
		})
	}
}

func TestOneBadWriteDoesNotSuspendDispatch(t *testing.T) {
	for name, check := range map[string]func(context.Context) error{"it fails": failingCheck, "it hangs": hangingCheck} {
		t.Run(name, func(t *testing.T) {
			bubble(t, nil, func(t *testing.T, w *world) {
				k := w.worker("p0")
				w.submitBacklog()
				var checks atomic.Int32
				w.table.setWriteCheck(func(ctx context.Context) error {
					if checks.Add(1) == 3 {
						return check(ctx)
					}
					return nil
				})
				if n := k.takeJobs(30, false); n != 30 || checks.Load() < 4 || checks.Load() > 31 {
					t.Errorf("%d jobs started in 30 seconds, with %d checks", n, checks.Load())
				}
			})
		})
	}
}

func TestSlowChecksDoNotSuspendDispatchWhileOutcomesAreStored(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		k := w.worker("p0")
		w.submitBacklog()
		w.table.setWriteCheck(func(ctx context.Context) error { return pace.Sleep(ctx, 2*suspendAfter) })
		if n := k.takeJobs(30, true); n != 30 {
			t.Errorf("%d jobs started in 30 seconds", n)
		}
	})
}

// Jobs that become due in the middle of an outage do not start, although no earlier job has shown the outage.
func TestIdleLeaderNoticesThatWritesFail(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		k := w.worker("p0")
		w.table.setWriteCheck(failingCheck)
		k.takeJobs(15, false)
		w.submitBacklog()
		synctest.Wait()
		if n := k.takeJobs(5, false); n != 0 {
			t.Errorf("%d jobs started", n)
		}
	})
}
