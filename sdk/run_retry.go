package heddle

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"connectrpc.com/connect"
	"github.com/google/uuid"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// RetryOptions say what to retry.
type RetryOptions struct {
	// Path of the job or batch to retry. If empty, everything that failed or was
	// cancelled is retried.
	//
	// Path can also refer to a [Flow.Batch], a Map or one of their members, even after the flow has moved on or
	// finished. Only the failed jobs run again, and the flow keeps the result that it already received. Such a retry is
	// rejected once the flow has started compensation.
	Path string
	// Downstream also reruns the nodes that depend on the retried node. By default, a dependent node that has already
	// run does not run again.
	//
	// With Downstream, Path can refer to a successful wait node, which then waits again. Path can also refer to any
	// call in a finished flow: the flow discards that call and all later calls, and runs again from there.
	Downstream bool
	// Fresh discards the stored step results of the jobs (see [Step]), so that they repeat all their work. Flows
	// discard all their stored calls.
	Fresh bool
	// Recommended retries only the failures that keep the run from succeeding, and failed compensation and cleanup. It
	// omits tolerated and resolved failures, cancelled work, and emails that may have been delivered. With a Path, it
	// also omits the jobs that follow a failure outside that path.
	//
	// The client logs what was omitted. If nothing is left to retry, as in a healthy run, Retry returns ErrRefused.
	// Recommended cannot be combined with Downstream, Fresh or IncludeOmitted.
	Recommended bool
	// IncludeOmitted also retries the emails that may have been delivered, and the jobs that somebody has resolved or
	// cancelled individually. Otherwise, they are omitted unless Path is their own, or Fresh is set.
	IncludeOmitted bool
	// Despite names the work that has started after the failure and does not prevent its repair, such as an alert. If
	// a job of a failure branch is running, has done work, or would run before the retried job, Retry returns ErrRefused
	// unless Despite has that job's name, its kind, or the name of a batch of the branch around it. A handler need not
	// name its own job.
	Despite []string
}

// Retry resets failed and cancelled jobs, along with the nodes that finished as a consequence. It returns the number of
// jobs that will run again, or ErrRefused if there is nothing to retry. The client logs the engine's warnings, for
// example if the retry omits jobs (see [RetryOptions.IncludeOmitted]), reverts a cancellation, or leaves a dependent job
// with an outdated result. They also name the continuations ([Client.SubmitAfter]) that have already failed, which need
// their own retry. To repair a run after an outage, set [RetryOptions.Recommended].
//
// Retry returns ErrRefused if a failure branch, such as a refund, has run and is not in [RetryOptions.Despite], or if a
// flow of that branch is in progress.
//
// Retried jobs wait for unfinished upstream work. A job whose start condition no longer holds, such as the rollback of
// a deploy that has now succeeded, is skipped; the client logs a warning if it is half done. To run it anyway, retry it
// by its own path once its parent has finished.
// A cancelled job that is still stopping restarts when its handler returns, unless it succeeded or is omitted.
//
// If the engine's response is lost, the client does not resend the request. Retry then returns ErrUnavailable, and the
// retry may or may not have taken effect.
//
// The jobs keep their idempotency keys. To repeat work that has succeeded, use [Run.Rerun].
func (r *Run) Retry(ctx context.Context, opts RetryOptions) (int, error) {
	c, err := r.client()
	if err != nil {
		return 0, err
	}
	return call(ctx, c, "retry", rpc.OnceOnly, func(ctx context.Context, e *rpc.Engine, _ int) (int, error) {
		res, err := rpc.API(e).Workflows.Retry(ctx, connect.NewRequest(&heddlev1.RetryRequest{
			WorkflowId: r.id, Path: opts.Path, Downstream: opts.Downstream, Fresh: opts.Fresh, Recommended: opts.Recommended,
			IncludeOmitted: opts.IncludeOmitted, Despite: opts.Despite, Lease: r.leaseOfCaller(ctx),
		}))
		if err != nil {
			return 0, err
		}
		for _, note := range res.Msg.GetNotes() {
			c.logRetryNote(note, opts.Recommended, "workflow", r.id)
		}
		return int(res.Msg.GetJobs()), nil
	})
}

// leaseOfCaller returns the lease of the job whose handler has ctx, or nil unless that job belongs to this run.
func (r *Run) leaseOfCaller(ctx context.Context) *heddlev1.LeaseRef {
	a := attempt.From(ctx)
	if a == nil {
		return nil
	}
	lease := a.LeaseRef()
	if id, err := uuid.FromBytes(lease.GetWorkflowId()); err != nil || !strings.EqualFold(id.String(), r.id) {
		return nil
	}
	return lease
}

// logRetryNote logs an engine's warning about a retry. The engine leaves it to each client to say how to retry the jobs
// that the recommended repair omits.
func (c *Client) logRetryNote(note string, isRecommended bool, attrs ...any) {
	if isRecommended && strings.HasPrefix(note, "The retry omits ") {
		note += " To retry an omitted job anyway, call Run.Retry with that job's Path and without Recommended."
	}
	c.cfg.Logger.With(attrs...).Warn("the retry may not do what you expect", "note", note)
}

// RerunOptions are the settings of [Run.Rerun].
type RerunOptions struct {
	// Args replace the arguments of the job or flow at the path. They are encoded as JSON. If nil, it keeps its arguments.
	Args any
	// Only repeats one item alone: the job at the path and the work that follows it inside its own batch or, if the path
	// names a batch, that batch. Later work that has succeeded is not repeated, and is listed in [Status.OutOfDate].
	// Unfinished later work behaves as after [Run.Retry].
	Only bool
}

// Rerun runs the job or batch at path again, even if it succeeded, along with everything inside it and downstream of
// it. An empty path means the whole run. Rerun returns the number of jobs that will run again, not counting jobs that
// they will add.
//
// The jobs get new idempotency keys, so other systems treat their requests as new. Stored steps and flow calls are
// discarded, and nodes that were added with [Then] or [AddNow] are replaced. Excluded ("left out") jobs remain
// excluded.
//
// Inside a flow, you can rerun only a node of a [Flow.Batch] that depends on another node of that batch, such as a
// subtotal. The flow keeps the batch's original result.
//
// Rerun returns ErrRefused for any other node inside a flow, if the node has not run, or if an affected job (or a job
// that it added) is unfinished and has had an attempt. A waiting job that has had none waits for its dependencies
// again. As with [Run.Retry], the client does not resend the request if the response is lost.
func (r *Run) Rerun(ctx context.Context, path string, opts ...RerunOptions) (int, error) {
	c, err := r.client()
	if err != nil {
		return 0, err
	}
	if len(opts) > 1 {
		return 0, invalid(errors.New("rerun: several RerunOptions are given; give at most one"))
	}
	var o RerunOptions
	if len(opts) == 1 {
		o = opts[0]
	}
	var args []byte
	if o.Args != nil {
		args, err = encode(o.Args)
		if err != nil {
			return 0, invalid(fmt.Errorf("rerun: Args: %w", err))
		}
	}
	if o.Only {
		if err := c.requireUpgradedEngines(ctx, "rerun"); err != nil {
			return 0, err
		}
	}
	return call(ctx, c, "rerun", rpc.OnceOnly, func(ctx context.Context, e *rpc.Engine, _ int) (int, error) {
		res, err := rpc.API(e).Workflows.Rerun(ctx, connect.NewRequest(&heddlev1.RerunRequest{WorkflowId: r.id, Path: path, Args: args, Only: o.Only}))
		if err != nil {
			return 0, err
		}
		for _, note := range res.Msg.GetNotes() {
			c.cfg.Logger.Warn("the rerun may not do what you expect", "workflow", r.id, "note", note)
		}
		return int(res.Msg.GetJobs()), nil
	})
}
