package worker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/dag"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
	"github.com/heddle-io/heddle/sdk/internal/callerr"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

const (
	// keepLimit is how long one call about steps may take.
	keepLimit = 15 * time.Second
	// keepAfter is how long a result may still be stored after the context of its handler
	// has ended. The work is done by then.
	keepAfter = 5 * time.Second
)

// ReadSteps reads what earlier attempts have stored.
func (j *job) ReadSteps(ctx context.Context) (attempt.StoredSteps, error) {
	stored := attempt.StoredSteps{Steps: make(map[string][]byte)}
	if j.Lease.GetFirst() {
		return stored, nil
	}
	req := &heddlev1.ReadStepsRequest{Session: j.s.id, Lease: j.held()}
	for more := true; more; {
		res, err := aboutSteps(ctx, j.s.w, "read the steps of earlier attempts", func(ctx context.Context, e *rpc.Engine) (*connect.Response[heddlev1.ReadStepsResponse], error) {
			return rpc.API(e).Workers.ReadSteps(ctx, connect.NewRequest(req))
		})
		if err != nil {
			return stored, err
		}
		for _, s := range res.GetSteps() {
			stored.Steps[s.GetName()] = s.GetResult()
			req.After = s.GetName()
		}
		stored.Life, more = res.GetLife(), res.GetMore()
	}
	return stored, nil
}

// StoreStep stores the result of a step, and returns the one that counts.
func (j *job) StoreStep(ctx context.Context, name string, result []byte, ran time.Duration) ([]byte, error) {
	ctx, cancel := j.lingering(ctx)
	defer cancel()
	req := &heddlev1.StoreStepsRequest{Session: j.s.id, Steps: []*heddlev1.StepResult{{
		Lease: j.held(), Step: &heddlev1.StoredStep{Name: name, Result: result}, RanUs: ran.Microseconds(),
	}}}
	for pause := rpc.NewBackoff(); ; {
		res, ok := j.s.w.steps.do(ctx, j.s, req.Steps[0], 100+len(name)+len(result))
		if !ok {
			var err error
			res, err = aboutSteps(ctx, j.s.w, "store", func(ctx context.Context, e *rpc.Engine) (*connect.Response[heddlev1.StoreStepsResponse], error) {
				return rpc.API(e).Workers.StoreSteps(ctx, connect.NewRequest(req))
			})
			if err != nil {
				return nil, err
			}
		}
		why := errors.New("the engine did not say why")
		for _, r := range res.GetReasons() {
			why = errors.New(callerr.TrimGroupIndex(r.GetText()))
		}
		switch status(res) {
		case heddlev1.ReportStatus_REPORT_STATUS_DONE:
			for _, earlier := range res.GetEarlier() {
				result = earlier.GetResult()
			}
			return result, nil
		case heddlev1.ReportStatus_REPORT_STATUS_STALE:
			return nil, fmt.Errorf("%w: %w", attempt.ErrLeaseLost, why)
		case heddlev1.ReportStatus_REPORT_STATUS_INVALID:
			return nil, &attempt.ControlError{Ending: heddlev1.Ending_ENDING_FAILED_NO_RETRY, Err: why} // the next attempt would do the work again, for nothing
		}
		if pace.Sleep(ctx, pause.Next()) != nil {
			return nil, fmt.Errorf("%w: %w", context.Cause(ctx), why)
		}
	}
}

// status of the only step in a call.
func status(res *heddlev1.StoreStepsResponse) heddlev1.ReportStatus {
	if len(res.GetStatuses()) != 1 {
		return heddlev1.ReportStatus_REPORT_STATUS_UNSPECIFIED
	}
	return res.GetStatuses()[0]
}

// FinishInTx has the handler write that its job is done.
func (j *job) FinishInTx(_ []byte, write func() error) error { return write() }

func (j *job) held() *heddlev1.HeldLease {
	return &heddlev1.HeldLease{WorkflowId: j.Lease.GetWorkflowId(), Node: j.Lease.GetNode(), Lease: j.Lease.GetLease()}
}

// lingering gives a context that outlives that of the handler for a while, unless the
// lease is lost.
func (j *job) lingering(ctx context.Context) (context.Context, context.CancelFunc) {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		if errors.Is(context.Cause(ctx), attempt.ErrLeaseLost) {
			cancel()
			return
		}
		t := time.AfterFunc(keepAfter, cancel)
		context.AfterFunc(longer, func() { t.Stop() })
	})
	return longer, func() {
		stop()
		cancel()
	}
}

// aboutSteps calls one engine after the other, until one answers for good or ctx ends.
func aboutSteps[T any](ctx context.Context, w *worker, op string, do func(context.Context, *rpc.Engine) (*connect.Response[T], error)) (*T, error) {
	tries := rpc.NewRetries()
	for {
		mended := w.whenMended()
		e := w.endpoint()
		tctx, cancel := context.WithTimeout(ctx, keepLimit)
		res, err := do(tctx, e)
		cancel()
		switch {
		case err == nil:
			w.answered(e, res.Header())
			return res.Msg, nil
		case ctx.Err() != nil:
			return nil, callerr.ContextEnded(ctx, op, err)
		case rpc.IsUnknownMethod(err):
			return nil, fmt.Errorf("%w: the engine does not support steps; upgrade it", dag.ErrRefused)
		}
		err = rpc.TimeoutAsUnavailable(ctx, err)
		if !rpc.CanRetry(err, rpc.Repeatable) {
			return nil, callerr.FromConnect(op, err)
		}
		w.failed(e, err)
		if w.rest(ctx, tries.NextPause(w.cfg.Engines.Count(), err), mended) != nil {
			return nil, callerr.ContextEnded(ctx, op, err)
		}
	}
}
