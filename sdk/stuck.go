package heddle

import (
	"context"
	"fmt"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// Stuck describes a flow that cannot make progress because its code fails on replay. The engine retries it
// indefinitely.
type Stuck struct {
	// Since is the time of the first failed replay.
	Since time.Time
	// Error is the first line of the latest replay's error.
	Error string
	// Declined is true if the flow is waiting for a worker with newer code, rather than failing. See
	// [FlowKind.Versioned].
	Declined bool
	// Waivable is true if [Run.Dismiss] can unblock the flow by letting it run only the undo functions that it still
	// has.
	Waivable bool
	// CancelWaits explains why a cancellation or expired deadline cannot end the flow yet, and what a forced
	// cancellation would skip. It is empty if neither is pending.
	CancelWaits string
}

func stuckOf(m *heddlev1.Stuck) *Stuck {
	if m == nil {
		return nil
	}
	return &Stuck{Since: timeOf(m.GetSince()), Error: m.GetError(), Declined: m.GetDeclined(), Waivable: m.GetWaivable(), CancelWaits: m.GetCancelWaits()}
}

// markOfStatus returns the mark of a job or workflow.
func markOfStatus(m interface{ GetMark() heddlev1.Mark }) Mark {
	return Mark(flow.MarkText(m.GetMark()))
}

// markCondition returns m as it is sent in a filter, or nil if m is empty.
func markCondition(m Mark) (*heddlev1.Mark, error) {
	if m == "" {
		return nil, nil
	}
	for known := range flow.MarkWords {
		if flow.MarkText(known) == string(m) {
			return &known, nil
		}
	}
	return nil, fmt.Errorf("mark: %q is not a compensation status; use a constant such as MarkUndoFailed", m)
}

// DismissMark records that someone has dealt with the compensation status ([Mark]) of the flow at path. The flow is no
// longer listed as a problem, and retention can delete its run. Its outcome and mark do not change. The note, of at
// most 8 KiB, is written to the audit log. DismissMark returns ErrRefused if the flow has no mark.
func (r *Run) DismissMark(ctx context.Context, path, note string) error {
	return r.callForPaths(ctx, "dismiss mark", rpc.Repeatable, []string{path}, func(ctx context.Context, e *rpc.Engine, path string) error {
		_, err := rpc.API(e).Workflows.DismissMark(ctx, connect.NewRequest(&heddlev1.DismissMarkRequest{WorkflowId: r.id, Path: path, Note: note}))
		return err
	})
}

// DismissMarks dismisses the compensation status of every flow that matches the filter; see [Run.DismissMark].
//
// The operation runs in the background; use [Operation.Wait] to wait for it and get its counts. The caller needs the
// operator role. An empty filter returns ErrInvalid, unless its All field is set.
func (c *Client) DismissMarks(ctx context.Context, f JobFilter, note string) (*Operation, error) {
	return c.startOperation(ctx, "dismiss marks", &f, &heddlev1.OperationServiceStartRequest{Action: heddlev1.Action_ACTION_DISMISS_MARK, Note: note}, f.States...)
}
