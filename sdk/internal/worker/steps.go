package worker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/internal/concurrency/pace"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
	"github.com/heddle-io/heddle/sdk/internal/callerr"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

const (
	// storeTimeout is how long one request about steps or the calls of a flow may take.
	storeTimeout = 15 * time.Second
	// lingerTime is how long a result may still be stored after the context of its handler has
	// ended. The work is done by then, and would otherwise be repeated.
	lingerTime = 5 * time.Second
)

// ReadSteps implements attempt.Backend. It makes no request for a job that has never run.
func (j *job) ReadSteps(ctx context.Context) (attempt.StoredSteps, error) {
	stored := attempt.StoredSteps{Steps: make(map[string][]byte)}
	if j.Lease.GetFirst() {
		return stored, nil
	}
	req := &heddlev1.ReadStepsRequest{Session: j.session.id, Lease: j.heldLease()}
	for more := true; more; {
		res, err := j.readStepPage(ctx, req)
		if err != nil {
			return stored, err
		}
		for _, s := range res.GetSteps() {
			stored.Steps[s.GetName()], err = j.decode(ctx, s.GetResult())
			if err != nil {
				return stored, err
			}
			req.After = s.GetName()
		}
		stored.Life = res.GetLife()
		more = res.GetMore()
	}
	return stored, nil
}

// readStepPage reads a page of steps. For the first page, it tries to share a request with other handlers.
func (j *job) readStepPage(ctx context.Context, req *heddlev1.ReadStepsRequest) (*heddlev1.ReadStepsResponse, error) {
	if req.GetAfter() == "" {
		if page, _ := j.session.w.stepReader.submit(ctx, j.session, req.GetLease(), heldLeaseBytes); page != nil {
			return page, nil
		}
	}
	return callWithRetries(ctx, j.session.w, "read the steps of earlier attempts", func(ctx context.Context, e *rpc.Engine) (*connect.Response[heddlev1.ReadStepsResponse], error) {
		return rpc.API(e).Workers.ReadSteps(ctx, connect.NewRequest(req))
	})
}

// FillsTolerantBatch implements attempt.ToleranceReader.
func (j *job) FillsTolerantBatch(ctx context.Context) (bool, error) {
	req := &heddlev1.ReadStepsRequest{Session: j.session.id, Lease: j.heldLease()}
	res, err := callWithRetries(ctx, j.session.w, "read the tolerance of the batch", func(ctx context.Context, e *rpc.Engine) (*connect.Response[heddlev1.ReadStepsResponse], error) {
		return rpc.API(e).Workers.ReadSteps(ctx, connect.NewRequest(req))
	})
	return res.GetFillsTolerantBatch(), err
}

// StoreStep implements attempt.Backend. It first tries to send the step together with those of other handlers.
func (j *job) StoreStep(ctx context.Context, name string, result []byte, ran time.Duration) ([]byte, error) {
	ctx, cancel := j.lingeringContext(ctx)
	defer cancel()
	encoded, err := j.encode(ctx, result)
	if err != nil {
		return nil, err
	}
	req := &heddlev1.StoreStepsRequest{Session: j.session.id, Steps: []*heddlev1.StepResult{{
		Lease: j.heldLease(), Step: &heddlev1.StoredStep{Name: name, Result: encoded}, RanUs: ran.Microseconds(),
	}}}
	for backoff := rpc.NewBackoff(); ; {
		const fixedFieldBytes = 100
		res, ok := j.session.w.stepSender.submit(ctx, j.session, req.Steps[0], fixedFieldBytes+len(name)+len(encoded))
		if !ok {
			res, err = callWithRetries(ctx, j.session.w, "store", func(ctx context.Context, e *rpc.Engine) (*connect.Response[heddlev1.StoreStepsResponse], error) {
				return rpc.API(e).Workers.StoreSteps(ctx, connect.NewRequest(req))
			})
			if err != nil {
				return nil, err
			}
		}
		why := errors.New("the engine gave no reason")
		for _, r := range res.GetReasons() {
			why = errors.New(callerr.TrimGroupIndex(r.GetText()))
		}
		switch onlyStatus(res) {
		case heddlev1.ReportStatus_REPORT_STATUS_DONE:
			for _, earlier := range res.GetEarlier() { // another attempt has stored the step first
				result, err = j.decode(ctx, earlier.GetResult())
			}
			return result, err
		case heddlev1.ReportStatus_REPORT_STATUS_STALE:
			return nil, fmt.Errorf("%w: %w", attempt.ErrLeaseLost, why)
		case heddlev1.ReportStatus_REPORT_STATUS_INVALID:
			return nil, &attempt.ControlError{Ending: heddlev1.Ending_ENDING_FAILED_NO_RETRY, Err: why} // the next attempt would do the work again, for nothing
		}
		if pace.Sleep(ctx, backoff.Next()) != nil {
			return nil, fmt.Errorf("%w: %w", context.Cause(ctx), why)
		}
	}
}

// onlyStatus returns the status in the response to a request with one step.
func onlyStatus(res *heddlev1.StoreStepsResponse) heddlev1.ReportStatus {
	if len(res.GetStatuses()) != 1 {
		return heddlev1.ReportStatus_REPORT_STATUS_UNSPECIFIED
	}
	return res.GetStatuses()[0]
}

// FinishInTx implements attempt.Backend. The engine reads the result from the row that write inserts.
func (j *job) FinishInTx(_ []byte, write func() error) error { return write() }

func (j *job) heldLease() *heddlev1.HeldLease {
	return &heddlev1.HeldLease{WorkflowId: j.Lease.GetWorkflowId(), Node: j.Lease.GetNode(), Lease: j.Lease.GetLease()}
}

// lingeringContext returns a context that ends lingerTime after ctx, or at once if the lease is lost.
func (j *job) lingeringContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return afterEnd(ctx, func() time.Duration {
		if errors.Is(context.Cause(ctx), attempt.ErrLeaseLost) {
			return 0
		}
		return lingerTime
	})
}

// afterEnd returns a context that ends later than ctx, by as much as delay returns when ctx ends.
func afterEnd(ctx context.Context, delay func() time.Duration) (context.Context, context.CancelFunc) {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		t := time.AfterFunc(delay(), cancel)
		context.AfterFunc(longer, func() { t.Stop() })
	})
	return longer, func() {
		stop()
		cancel()
	}
}

// callWithRetries makes a repeatable call for a handler. It asks one engine after the other,
// until the call succeeds or fails for good, or ctx ends.
func callWithRetries[T any](ctx context.Context, w *worker, op string, do func(context.Context, *rpc.Engine) (*connect.Response[T], error)) (*T, error) {
	retries := rpc.NewRetries()
	for {
		reconnected := w.untilReconnected().Done()
		e := w.currentEngine()
		callCtx, cancel := context.WithTimeout(ctx, storeTimeout)
		res, err := do(callCtx, e)
		cancel()
		switch {
		case err == nil:
			w.noteResponse(e, res.Header())
			return res.Msg, nil
		case ctx.Err() != nil:
			return nil, callerr.ContextEnded(ctx, op, err)
		}
		err = rpc.AbandonedAsUnavailable(ctx, err)
		if !rpc.CanRetry(err, rpc.Repeatable) {
			return nil, callerr.FromConnect(op, err)
		}
		w.noteFailure(e, err)
		if w.pauseBeforeRetry(ctx, retries.NextPause(w.cfg.Engines.Count(), err), reconnected) != nil {
			return nil, callerr.ContextEnded(ctx, op, err)
		}
	}
}
