package heddle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/internal/concurrency/pace"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/overlay"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// RetryJobsOptions are the settings of [Client.RetryJobs]. Several options are merged from left to right.
type RetryJobsOptions struct {
	// Downstream also reruns dependent jobs that have already run; see [RetryOptions].
	Downstream bool
	// TryFirst is the number of jobs, at most 100, to retry first as a trial. The operation waits for them to finish,
	// and stops unless all of them succeed. Set TryFirst or Downstream, not both.
	TryFirst int
	// Note records the reason for the operation, in at most 8 KiB.
	Note string
	// Recommended retries a matching job only if it is part of the recommended repair of its run, and does not follow a
	// failure that the filter excludes; see [RetryOptions]. Set Recommended or Downstream, not both.
	Recommended bool
	// IncludeOmitted also retries emails that may have been delivered, and resolved jobs; see [RetryOptions].
	IncludeOmitted bool
	// Despite is as in [RetryOptions]. The operation leaves the runs with other such work unchanged, and lists them in
	// [OperationStatus.Refused].
	Despite []string
}

// CancelJobsOptions are the settings of [Client.CancelJobs]. Several options are merged from left to right.
type CancelJobsOptions struct {
	// Force cancels flows without running their undo functions, so that a payment, for example, is not refunded. Like
	// [Run.ForceCancel], it also cancels Cleanup nodes, calls made by undo functions, and everything inside them.
	// Without Force, those jobs are skipped and counted in PassedOver.
	Force bool
	// Note records the reason for the operation, in at most 8 KiB.
	Note string
}

// RetryJobs retries the failed and cancelled jobs that match the filter, as [Run.Retry] does. To exclude cancelled
// jobs, set States to StateFailed. It skips flows that have undone their work, and failed calls that their flow has
// already continued past. A cancelled job that is still stopping restarts when its handler returns, unless it succeeded.
//
// It omits emails that may have been delivered. It omits resolved jobs unless the filter asks for them, or only for
// cancelled jobs. It runs a job that a repair has made obsolete only if States has StateSkipped.
//
// The matching jobs of one run are retried together. The client logs the same warnings as [Run.Retry], unless the
// engine cannot provide them within ten seconds.
//
// The operation runs in the background; use [Operation.Wait] to wait for it and get its counts. The caller needs the
// operator role. An empty filter returns ErrInvalid, unless its All field is set.
func (c *Client) RetryJobs(ctx context.Context, f JobFilter, opts ...RetryJobsOptions) (*Operation, error) {
	const op = "retry jobs"
	o := overlay.Merged(opts)
	if o.TryFirst < 0 || o.TryFirst > 100 {
		return nil, fmt.Errorf("%s: %w", op, invalid(fmt.Errorf("try first %d: must be 0 to 100", o.TryFirst)))
	}
	req := &heddlev1.OperationServiceStartRequest{
		Action: heddlev1.Action_ACTION_RETRY, Note: o.Note, Downstream: o.Downstream, TryFirst: int32(o.TryFirst), Recommended: o.Recommended,
		IncludeOmitted: o.IncludeOmitted, Despite: o.Despite,
	}
	return c.startOperation(ctx, op, &f, req, StateFailed, StateCancelled, StateSkipped)
}

// retryNotesTimeout limits how long a bulk retry waits for its warnings.
const retryNotesTimeout = 10 * time.Second

// retryNotes returns the engine's warnings about a bulk retry that has not started yet. It returns nil for other
// operations. An error becomes a warning too, because a missing check must not prevent the retry.
func (c *Client) retryNotes(ctx context.Context, req *heddlev1.OperationServiceStartRequest) []string {
	isRetry := req.GetAction() == heddlev1.Action_ACTION_RETRY || req.GetAction() == heddlev1.Action_ACTION_RETRY_FROM
	if !isRetry || ctx == nil { // call reports a nil context
		return nil
	}
	timeout := retryNotesTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/2) // leave time for the retry itself
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	count, err := call(ctx, c, "count jobs", rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (*heddlev1.OperationServiceCountResponse, error) {
		return messageOf(rpc.API(e).Operations.Count(ctx, connect.NewRequest(&heddlev1.OperationServiceCountRequest{
			Action: req.GetAction(), Selection: req.GetSelection(), Downstream: req.GetDownstream(),
			FromCall: req.GetFromCall(), Recommended: req.GetRecommended(), IncludeOmitted: req.GetIncludeOmitted(), Despite: req.GetDespite(),
		})))
	})
	if err != nil {
		return []string{"The engine could not check what this retry would do, so warnings may be missing: " + err.Error()}
	}
	return count.GetNotes()
}

// CancelJobs cancels the unfinished jobs that match the filter, as [Run.Cancel] does. It does not select runs that are
// queued behind a unique key, because they have no jobs yet. The client logs a warning that names them. If the filter has
// only a Tag or Tenant, it cancels the whole workflows that have it, as well as other matching jobs.
//
// The operation runs in the background; use [Operation.Wait] to wait for it and get its counts. The caller needs the
// operator role. An empty filter returns ErrInvalid, unless its All field is set.
func (c *Client) CancelJobs(ctx context.Context, f JobFilter, opts ...CancelJobsOptions) (*Operation, error) {
	o := overlay.Merged(opts)
	req := &heddlev1.OperationServiceStartRequest{Action: heddlev1.Action_ACTION_CANCEL, Note: o.Note, Force: o.Force}
	return c.startOperation(ctx, "cancel jobs", &f, req, openStates...)
}

// startOperation checks a filter, adds it to req, and starts the operation. applicableStates are
// those in which the operation can change a job.
func (c *Client) startOperation(ctx context.Context, op string, f *JobFilter, req *heddlev1.OperationServiceStartRequest, applicableStates ...State) (*Operation, error) {
	filter, err := f.proto()
	switch {
	case err != nil:
	case len(f.States) > 0 && !slices.ContainsFunc(f.States, func(s State) bool { return slices.Contains(applicableStates, s) }):
		err = fmt.Errorf("states %v: the operation does not apply to jobs in these states; use one of %v, or leave States empty", f.States, applicableStates)
	case proto.Size(filter) > 0:
		req.Selection = &heddlev1.Selection{Filter: filter}
	case f.All:
		req.Selection = &heddlev1.Selection{All: true}
	default:
		err = errors.New("the filter is empty, so it would select every job; set a field such as Kind, or set All")
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", op, invalid(err))
	}
	if req.GetSkip() || req.GetAction() == heddlev1.Action_ACTION_RERUN || req.GetAction() == heddlev1.Action_ACTION_MOVE {
		if err := c.requireUpgradedEngines(ctx, op); err != nil {
			return nil, err
		}
	}
	if err := c.resolveUniqueKey(ctx, filter.Unique); err != nil {
		return nil, err
	}
	c.warnIfKindLacksPrefix(ctx, op, filter)
	notes := c.retryNotes(ctx, req)
	req.Id = cmp.Or(req.Id, uid.New().String()) // so that a repeated call starts nothing, also if middleware repeats it
	res, err := call(ctx, c, op, rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (*heddlev1.OperationServiceStartResponse, error) {
		return messageOf(rpc.API(e).Operations.Start(ctx, connect.NewRequest(req)))
	})
	if err != nil {
		return nil, err
	}
	for _, note := range notes {
		c.logRetryNote(note, req.GetRecommended(), "operation", req.GetId())
	}
	c.logCancelNotes(res.GetNotes(), "operation", req.GetId())
	return c.Operation(req.GetId()), nil
}

// Operation is the handle of a bulk operation, such as retrying many jobs. It applies to the jobs that matched the
// filter when it started, and that still match when they are processed. The engine processes them in chunks, and
// continues even if it restarts or your program exits. The admin page lists all operations.
//
// The methods that start an operation return once the engine has stored it.
type Operation struct {
	c  *Client
	id string
}

// Operation returns the handle of the operation with this ID. It does not call an engine.
func (c *Client) Operation(id string) *Operation { return &Operation{c: c, id: id} }

// ID returns the ID of the operation.
func (o *Operation) ID() string { return o.id }

// OperationStatus is a snapshot of an operation.
type OperationStatus struct {
	// Total is the number of jobs that matched at the start. If More is true, Total is a lower bound.
	Total int64
	More  bool
	// Changed counts the jobs changed so far. PassedOver counts the jobs that were skipped because the operation no
	// longer applied to them. Failed counts the jobs that could not be changed.
	Changed, PassedOver, Failed int64
	// Error is the message of the first failure, or the reason why the operation stopped after its TryFirst jobs.
	Error string
	// Refused has the first 10,000 runs that a retry has left unchanged, for example because a refund has run. Their
	// jobs count in PassedOver.
	Refused []RefusedRun
	// Stopped is true if [Operation.Stop] was called, or if one of the TryFirst jobs did not succeed.
	Stopped   bool
	CreatedAt time.Time
	// FinishedAt is zero until the operation has finished.
	FinishedAt time.Time
}

// RefusedRun is a run that a bulk retry has left unchanged.
type RefusedRun struct {
	ID string
	// Reason also has the remedy.
	Reason string
}

// Get returns the current status.
func (o *Operation) Get(ctx context.Context) (*OperationStatus, error) {
	res, err := call(ctx, o.c, "get operation", rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (*heddlev1.OperationServiceGetResponse, error) {
		return messageOf(rpc.API(e).Operations.Get(ctx, connect.NewRequest(&heddlev1.OperationServiceGetRequest{Id: o.id})))
	})
	if err != nil {
		return nil, err
	}
	m := res.GetOperation()
	var refused []RefusedRun
	for _, run := range m.GetRefused() {
		refused = append(refused, RefusedRun{ID: run.GetId(), Reason: run.GetReason()})
	}
	return &OperationStatus{
		Refused: refused,
		Total:   m.GetTotal(), More: m.GetMore(), Changed: m.GetChanged(), PassedOver: m.GetPassedOver(), Failed: m.GetFailed(),
		Error: m.GetError(), Stopped: m.GetStopRequested(), CreatedAt: timeOf(m.GetCreatedAt()), FinishedAt: timeOf(m.GetFinishedAt()),
	}, nil
}

// Wait waits for the operation to finish and returns its status. Check Failed, Refused and Stopped in the status, because
// Wait does not report them as errors. When Wait returns, retried jobs may not have run yet, and cancelled handlers may
// still be running. If ctx is done first, the operation continues.
func (o *Operation) Wait(ctx context.Context) (*OperationStatus, error) {
	for pause := 10 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		s, err := o.Get(ctx)
		if err != nil || !s.FinishedAt.IsZero() {
			return s, err
		}
		if pace.Sleep(ctx, pause) != nil {
			return nil, fmt.Errorf("wait for operation %s: %w", o.id, ctx.Err())
		}
	}
}

// Stop stops the operation after its current chunk of jobs. Changes already made are not reverted.
func (o *Operation) Stop(ctx context.Context) error {
	_, err := call(ctx, o.c, "stop operation", rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (*heddlev1.OperationServiceStopResponse, error) {
		return messageOf(rpc.API(e).Operations.Stop(ctx, connect.NewRequest(&heddlev1.OperationServiceStopRequest{Id: o.id})))
	})
	return err
}
