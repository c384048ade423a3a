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

// Stuck describes a flow whose rounds fail through its code. The engine tries it again without a limit.
type Stuck struct {
	// Since is when the first of those rounds failed.
	Since time.Time
	// Error is the first line of the error of the last one.
	Error string
	// Declined is true if the code has not failed, but the flow waits for newer code: see [FlowKind.Versioned].
	Declined bool
	// Waivable is true if [Run.Dismiss] lets the flow go on with the undo functions that it has.
	Waivable bool
	// CancelWaits says why a cancel or a deadline is waiting for the flow, and what force would skip. It is empty if
	// none is waiting.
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
	return nil, fmt.Errorf("mark: %q is not a mark; use a constant such as MarkUndoFailed", m)
}

// DismissMark says that somebody has dealt with the mark of the flow at the path, so that it is no longer a problem and
// retention may remove the run. The flow keeps its outcome and its mark. The note, at most 8 KiB, goes into the audit.
// It returns ErrRefused if the flow has no mark.
func (r *Run) DismissMark(ctx context.Context, path, note string) error {
	return r.callForPaths(ctx, "dismiss mark", rpc.Repeatable, []string{path}, func(ctx context.Context, e *rpc.Engine, path string) error {
		_, err := rpc.API(e).Workflows.DismissMark(ctx, connect.NewRequest(&heddlev1.DismissMarkRequest{WorkflowId: r.id, Path: path, Note: note}))
		return err
	})
}

// DismissMarks dismisses the marks of the flows that match the filter, as [Run.DismissMark] does. It returns once the
// engine has stored the operation; use [Operation.Wait] for its end and its counts.
//
// It returns ErrInvalid for a filter without a condition, unless All is set, and needs the role operator.
func (c *Client) DismissMarks(ctx context.Context, f JobFilter, note string) (*Operation, error) {
	return c.startOperation(ctx, "dismiss marks", &f, &heddlev1.OperationServiceStartRequest{Action: heddlev1.Action_ACTION_DISMISS_MARK, Note: note}, f.States...)
}
