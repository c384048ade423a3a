package sdktest

import (
	"errors"
	"fmt"

	"github.com/heddle-io/heddle/dag"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	heddle "github.com/heddle-io/heddle/sdk"
)

// Retry resets the jobs or batches at the given paths, along with everything that finished as a consequence of their
// failure. Without paths, it retries the whole run. Call Drain afterwards to run the jobs again.
//
// Like [heddle.Run.Retry], it omits emails that may have been delivered and resolved jobs unless it names them, and is
// refused after a failure branch has run. If the retry is refused, the test fails immediately. To pass options or to
// expect a refusal, use [Run.TryRetry].
//
// A path may name a flow's batch even if the flow has continued past it; see [heddle.RetryOptions].
func (r *Run) Retry(paths ...string) {
	r.e.t.Helper()
	r.retryEach(heddle.RetryOptions{}, paths)
}

// RetryDownstream is like Retry with [heddle.RetryOptions.Downstream]: work that ran after the nodes also runs again,
// and waits that already succeeded wait again. If the path names a call of a finished flow, the flow discards that
// call and all later calls, and runs again from that point.
func (r *Run) RetryDownstream(paths ...string) {
	r.e.t.Helper()
	r.retryEach(heddle.RetryOptions{Downstream: true}, paths)
}

// RetryFresh is like Retry with [heddle.RetryOptions.Fresh]: it discards the stored steps of jobs and all stored calls
// of flows.
func (r *Run) RetryFresh(paths ...string) {
	r.e.t.Helper()
	r.retryEach(heddle.RetryOptions{Fresh: true}, paths)
}

// TryRetry is like Retry, but takes the options of [heddle.Run.Retry], such as Despite and IncludeOmitted. If the retry is
// refused, it changes nothing and returns an error that wraps [heddle.ErrRefused]. Recommended is not simulated.
func (r *Run) TryRetry(opts heddle.RetryOptions) error {
	r.e.t.Helper()
	if opts.Recommended {
		r.e.t.Fatalf("sdktest: the recommended repair is not simulated; retry the failed jobs by their paths, or use a real engine")
	}
	defer r.e.lock()()
	return asRefusal(r.retry(opts, nil))
}

func asRefusal(err error) error {
	if err == nil || errors.Is(err, heddle.ErrRefused) {
		return err
	}
	return fmt.Errorf("%w: %w", heddle.ErrRefused, err)
}

func (r *Run) retryEach(opts heddle.RetryOptions, paths []string) {
	r.e.t.Helper()
	defer r.e.lock()()
	if len(paths) == 0 {
		paths = []string{""}
	}
	for _, path := range paths {
		opts.Path = path
		if err := r.retry(opts, nil); err != nil {
			r.e.t.Fatalf("sdktest: %q: %v (TryRetry takes options, and returns a refusal)", path, err)
		}
	}
}

// retry carries out a retry. caller is the lease of the handler that asks for it, or nil.
func (r *Run) retry(opts heddle.RetryOptions, caller *heddlev1.LeaseRef) (err error) {
	r.e.t.Helper()
	if err := r.e.refuseIfQueued(r.ID()); err != nil {
		return err
	}
	wasOver := r.over()
	accepted := despite{opts.Despite, caller}
	if id, c := r.callAt(opts.Path); c != nil && opts.Downstream {
		err = r.rewind(id, c, accepted)
	} else {
		err = r.retryNode(r.find(opts.Path), opts, accepted)
	}
	if err != nil {
		return err
	}
	r.keep()
	r.checkScheduleAllows(wasOver)
	return nil
}

var errOnlyOmitted = errors.New("nothing is left to retry after omitting emails that may have been delivered, and jobs that somebody has resolved; " +
	"to retry such jobs anyway, name them by their own paths, or add the include-omitted option")

func (r *Run) retryNode(id dag.ID, opts heddle.RetryOptions, accepted despite) error {
	event := dag.Event{Kind: dag.Retry, Node: id, Downstream: opts.Downstream, Fresh: opts.Fresh, Repair: true}
	var omitted map[dag.ID]bool
	if !opts.IncludeOmitted && !opts.Fresh {
		omitted = r.omittedNodes(id)
	}
	omitsAny := r.omit(&event, omitted)
	d, err := r.sim.Decide(event)
	switch {
	case omitted[id], omitsAny && errors.As(err, &dag.NothingToRetryError{}):
		return errOnlyOmitted
	case err != nil:
		return err
	}
	if err := r.checkConflicts(event, &d, accepted); err != nil {
		return err
	}
	return r.command(event)
}
