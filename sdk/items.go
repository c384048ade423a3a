package heddle

import (
	"context"
	"fmt"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/overlay"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// Skip gives up one item. The failed or cancelled job at path ends as if its handler had returned [Skip], so the jobs
// that need its success never start, and the run continues. If path names a batch, such as that of one customer, all
// its failed jobs are skipped, up to 500. The note, of at most 8 KiB, is written to the audit log.
//
// Skip returns ErrRefused for a producer, for a call of a flow, and while a job that handles the failure, such as a
// refund, is unfinished or has failed. If such a job has run, name it in [DismissOptions.Despite].
func (r *Run) Skip(ctx context.Context, path, note string, opts ...DismissOptions) error {
	return r.dismiss(ctx, "skip", &heddlev1.DismissRequest{Path: path, Note: note, Despite: overlay.Merged(opts).Despite, Skip: true})
}

// SkipJobsOptions are the settings of [Client.SkipJobs]. Several options are merged from left to right.
type SkipJobsOptions struct {
	// Despite is as in [RetryJobsOptions].
	Despite []string
	// Note records the reason for the operation, in at most 8 KiB.
	Note string
}

// SkipJobs skips the failed and cancelled jobs that match the filter, as [Run.Skip] does. To exclude cancelled jobs, set
// States to StateFailed. It omits cleanup jobs, the jobs of failure branches, and those that Run.Skip would refuse.
//
// The operation runs in the background; use [Operation.Wait] to wait for it and get its counts. The caller needs the
// operator role. An empty filter returns ErrInvalid, unless its All field is set.
func (c *Client) SkipJobs(ctx context.Context, f JobFilter, opts ...SkipJobsOptions) (*Operation, error) {
	o := overlay.Merged(opts)
	req := &heddlev1.OperationServiceStartRequest{Action: heddlev1.Action_ACTION_DISMISS, Skip: true, Despite: o.Despite, Note: o.Note}
	return c.startOperation(ctx, "skip jobs", &f, req, StateFailed, StateCancelled)
}

// RerunJobsOptions are the settings of [Client.RerunJobs]. Several options are merged from left to right.
type RerunJobsOptions struct {
	// Only is as in [RerunOptions].
	Only bool
	// Unstarted omits each matching job if a dependent job in its own batch, or a job that it added, has had an attempt,
	// or if one of them was cancelled. If nothing follows the job in that batch, later work counts instead, unless Only is set.
	// The omitted jobs count in [OperationStatus.PassedOver]. Use it in a paused run, to replace the results that nothing
	// has used yet.
	Unstarted bool
	// Note records the reason for the operation, in at most 8 KiB.
	Note string
}

// RerunJobs reruns the succeeded, failed and cancelled jobs that match the filter, as [Run.Rerun] does. They get new
// idempotency keys, and so does the work after them. The matching jobs of one run are rerun together, so work that
// follows several of them runs once. A run in which that is refused is listed in [OperationStatus.Refused].
//
// The operation runs in the background; use [Operation.Wait] to wait for it and get its counts. The caller needs the
// operator role. An empty filter returns ErrInvalid, unless its All field is set.
func (c *Client) RerunJobs(ctx context.Context, f JobFilter, opts ...RerunJobsOptions) (*Operation, error) {
	o := overlay.Merged(opts)
	req := &heddlev1.OperationServiceStartRequest{Action: heddlev1.Action_ACTION_RERUN, Only: o.Only, Unstarted: o.Unstarted, Note: o.Note}
	return c.startOperation(ctx, "rerun jobs", &f, req, StateSucceeded, StateFailed, StateCancelled, StateSkipped)
}

// requireUpgradedEngines refuses a request that an engine of 0.10.0 would take for another one, because it ignores
// unknown fields and actions. Only the engines of later releases accept typed values.
func (c *Client) requireUpgradedEngines(ctx context.Context, op string) error {
	res, err := call(ctx, c, op, rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (*heddlev1.AccessServiceWhoAmIResponse, error) {
		return messageOf(rpc.API(e).Access.WhoAmI(ctx, connect.NewRequest(&heddlev1.AccessServiceWhoAmIRequest{})))
	})
	if err == nil && !res.GetAcceptsTyped() {
		return fmt.Errorf("%s: %w: an engine runs a release before 0.11.0; finish the upgrade, and then repeat the call", op, ErrRefused)
	}
	return err
}
