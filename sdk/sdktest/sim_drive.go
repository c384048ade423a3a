package sdktest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
	"github.com/heddle-io/heddle/internal/rules/retry"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

const (
	// callingJobHeader has the id of the job whose handler makes a call. Such a call must not wait for that handler's end.
	callingJobHeader = "Heddle-Sim-Job"
	// idleHeader marks the response for an idleError.
	idleHeader = "Heddle-Sim-Idle"
)

// callingJobKey is the key of that id in the context of a call.
type callingJobKey struct{}

// driver is a call that lets jobs run, such as a drain or a wait for a result.
type driver struct {
	ctx    context.Context
	caller *remoteAttempt // nil: the test has made the call
}

// remoteAttempt is an attempt that a worker runs, or is about to get.
type remoteAttempt struct {
	backend
	lease         *heddlev1.Lease
	running       *running
	parent        *remoteAttempt // the attempt whose call has started this one, or nil
	session, poll uint64         // 0: no worker has it
	cancelCommand uint64         // the number of the command that cancels it, or 0
}

// drive calls work, which may run jobs. Such calls take turns, so attempts run one after the other, in the same order each time.
// A call of the test also returns the mistakes that were found since the last one.
func (s *simServer) drive(ctx context.Context, work func() error) error {
	caller := s.callingAttempt(ctx)
	if !s.waitUntil(ctx, never, func() bool { return !s.drivenFor[caller] }) {
		return ctx.Err()
	}
	s.drivenFor[caller] = true
	defer delete(s.drivenFor, caller)
	err := catchFatal(func() error {
		s.awaitAttempts(driver{ctx, caller}) // an earlier call may have given up on one
		return work()
	})
	if caller != nil {
		return err
	}
	mistakes := errors.Join(s.test.errors...)
	s.test.errors = nil
	return cmp.Or(mistakes, err)
}

// callingAttempt returns the attempt that has made a call, or nil.
func (s *simServer) callingAttempt(ctx context.Context) *remoteAttempt {
	for _, a := range s.attempts {
		if ctx.Value(callingJobKey{}) == fmt.Sprint(a.r.ID(), "/", int(a.id)) {
			return a
		}
	}
	return nil
}

// runOnWorker offers a due job to the workers, and waits for the end of its attempt.
func (s *simServer) runOnWorker(r *Run, id dag.ID) {
	j := r.jobs[id]
	if kind := j.spec.GetKind(); !slices.Contains(s.handledKinds, kind) {
		r.queue(&s.e.waiting, id, s.e.now) // a later release may bring the handler
		s.test.Fatalf("no handler for the kind %q; add its handler or a stub to the test's handlers", kind)
	}
	r.beginAttempt(id)
	j.running = begin(s.test.ctx, 0, nil, s.e.now)
	a := &remoteAttempt{backend: backend{r, id}, lease: proto.CloneOf(r.lease(id)), running: j.running, parent: s.driver.caller}
	a.lease.Lease = s.nextNumber()
	s.attempts = append(s.attempts, a)
	s.awaitAttempts(s.driver)
}

// awaitAttempts waits until the attempts that a driver's caller has started are over, and then hands the engine's loop to that driver.
func (s *simServer) awaitAttempts(d driver) {
	firstOpen := func() int {
		return slices.IndexFunc(s.attempts, func(a *remoteAttempt) bool { return d.caller == nil || a.parent == d.caller })
	}
	if !s.waitUntil(d.ctx, s.config.HandlerTimeout, func() bool { return firstOpen() < 0 }) {
		a := s.attempts[firstOpen()]
		if a.session == 0 {
			s.test.Fatalf("no worker has polled for the kind %q in %v; start one", a.lease.GetKind(), s.config.HandlerTimeout)
		}
		s.test.Fatalf("the handler of the kind %q has not returned after %v; "+
			"handlers run one at a time and in real time, so a handler must not wait for another handler or for a long timer; "+
			"if it is just slow, raise the handler timeout",
			a.lease.GetKind(), s.config.HandlerTimeout)
	}
	s.driver = d
}

// endAttempt stores the end of an attempt. cause is ErrWorkerLost or nil.
func (s *simServer) endAttempt(a *remoteAttempt, report *heddlev1.AttemptReport, cause error) {
	j := a.r.jobs[a.id]
	s.attempts = slices.DeleteFunc(s.attempts, func(other *remoteAttempt) bool { return other == a })
	j.running.stop()
	j.running = nil
	a.r.count(a.id, -1)
	err := catchFatal(func() error {
		a.storeReport(report, cause)
		return nil
	})
	switch {
	case err != nil:
		s.test.Error(err)
	case a.r.stuckReason(a.id, j) != "" && !s.allowsStuck:
		s.test.Errorf("%s is stuck, and a real engine would retry it until its code is changed (to test a stuck flow, set allowStuck): %s", a.r.calledFlow(a.id), a.r.stuckReason(a.id, j))
	}
}

// storeReport stores a worker's report in the same way as the end of a handler in a Go test.
func (a *remoteAttempt) storeReport(m *heddlev1.AttemptReport, cause error) {
	r, j := a.r, a.r.jobs[a.id]
	output := attempt.Output{Result: m.GetResult(), Then: m.GetThen(), Err: cause}
	end := attempt.End{Ending: m.GetEnding(), Error: m.GetError(), Codes: errtext.CodesOf(m), Delay: m.GetAfter().AsDuration(), Throttled: m.GetThrottled()}
	switch {
	case end.Ending == heddlev1.Ending_ENDING_TIMEOUT:
		end.Codes = end.Codes.With(errcode.Timeout)
	case end.Ending == heddlev1.Ending_ENDING_FAILED && m.GetAfter() != nil:
		end.Delay = max(end.Delay, time.Microsecond) // 0 would stand for the policy's delay
	case m.GetStepTries() > 0 && m.GetAfter() == nil:
		end.Delay = retry.Delay(j.spec.GetOptions().GetRetry(), int(m.GetStepTries()), a.Jitter())
	}
	if j.flow == nil && m.GetCutOff() {
		j.cutOff = true
		end = end.FailIfOnlyAttempt(a.lease)
	}
	switch {
	case end.Ending == heddlev1.Ending_ENDING_RELEASED && m.GetRound() == nil && r.mayTryAgain(a.id):
		j.cutOff = j.cutOff || m.GetCutOff()
		r.sim.Stop(a.id)
		r.await(&r.e.waiting, a.id, r.e.now)
	case j.flow == nil:
		r.storeAttemptEnd(a.id, end, output)
	case m.GetRound() != nil && m.GetRound().GetWrites() != j.flow.writes:
		r.park(a.id, true)
	default:
		r.storeRoundEnd(a.id, end, m.GetRound(), output, &attempt.RoundResult{CutOff: m.GetCutOff(), Undos: m.Undos})
	}
}
