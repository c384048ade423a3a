package heddle

import (
	"context"
	"errors"
	"fmt"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// RetryOptions say what to retry.
type RetryOptions struct {
	// Path of the job or batch to retry. If empty, everything that failed or was
	// cancelled is retried.
	//
	// It may name a [Flow.Batch] or a Map, or one of their members, also after the flow has gone on or ended. Only the failures
	// there run again, and the flow keeps the answer that it had. That is refused once the flow has begun to undo its work.
	Path string
	// Downstream also reruns what already ran after it. Otherwise a continuation
	// that has already run does not run again. With it, Path may name a wait that
	// has succeeded, which then waits again. It may also name any call of a flow that has ended:
	// the flow forgets that call and all later ones, and runs again from there.
	Downstream bool
	// Fresh makes the jobs forget the results of their steps (see [Step]), and repeat all
	// of their work. Flows forget all their calls.
	Fresh bool
}

// Retry resets jobs that failed or were cancelled, and everything that ended
// because of them. It returns the number of jobs that will run again, or
// ErrRefused if nothing there failed or was cancelled. Retry is not repeated
// after a lost answer: it then returns ErrUnavailable, and the jobs may or may
// not run again. The client logs a warning if the retry takes back a cancel,
// leaves a continuation out of date, or repeats no call of a flow.
//
// The jobs keep their idempotency keys. To repeat work that has succeeded, use [Run.Rerun].
func (r *Run) Retry(ctx context.Context, opts RetryOptions) (int, error) {
	c, err := r.client()
	if err != nil {
		return 0, err
	}
	return call(ctx, c, "retry", rpc.OnceOnly, func(ctx context.Context, e *rpc.Engine, _ int) (int, error) {
		res, err := rpc.API(e).Workflows.Retry(ctx, connect.NewRequest(&heddlev1.RetryRequest{
			WorkflowId: r.id, Path: opts.Path, Downstream: opts.Downstream, Fresh: opts.Fresh,
		}))
		if err != nil {
			return 0, err
		}
		for _, note := range res.Msg.GetNotes() {
			c.cfg.Logger.Warn("the retry may not do what you expect", "workflow", r.id, "note", note)
		}
		return int(res.Msg.GetJobs()), nil
	})
}

// RerunOptions change a job that [Run.Rerun] repeats.
type RerunOptions struct {
	// Args replace the arguments of the job or flow at the path. They are encoded as JSON. If nil, it keeps its arguments.
	Args any
}

// Rerun repeats the job or batch at the path, with everything inside and after it, whether it has succeeded or not. The empty
// path stands for the whole run. It returns the number of jobs that will run again, without those that they will add.
//
// The jobs get new idempotency keys, so other systems take their work for new work. They forget their steps, flows forget their
// calls, and what they had added with [Then] or [AddNow] is replaced. Jobs that were left out stay out.
//
// Rerun returns ErrRefused if the node has not run or is inside a flow, and while one of the jobs, or one that they have added,
// is under way. Like [Run.Retry], it is not repeated after a lost answer.
func (r *Run) Rerun(ctx context.Context, path string, opts ...RerunOptions) (int, error) {
	c, err := r.client()
	if err != nil {
		return 0, err
	}
	if len(opts) > 1 {
		return 0, invalid(errors.New("rerun: several RerunOptions are given; give at most one"))
	}
	var args []byte
	if len(opts) == 1 && opts[0].Args != nil {
		args, err = encode(opts[0].Args)
		if err != nil {
			return 0, invalid(fmt.Errorf("rerun: Args: %w", err))
		}
	}
	if err := c.requireBatches(ctx, "rerun", "reruns"); err != nil {
		return 0, err
	}
	return call(ctx, c, "rerun", rpc.OnceOnly, func(ctx context.Context, e *rpc.Engine, _ int) (int, error) {
		res, err := rpc.API(e).Workflows.Rerun(ctx, connect.NewRequest(&heddlev1.RerunRequest{WorkflowId: r.id, Path: path, Args: args}))
		if err != nil {
			return 0, err
		}
		for _, note := range res.Msg.GetNotes() {
			c.cfg.Logger.Warn("the rerun may not do what you expect", "workflow", r.id, "note", note)
		}
		return int(res.Msg.GetJobs()), nil
	})
}
