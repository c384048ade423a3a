package lead

import (
	"context"
	"errors"
	"fmt"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/engine/views"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/uid"
)

// cancelWorkflows cancels the whole workflows of a page as the command does, and then stores the operation's progress.
// Cancelling only their jobs would leave those that are being added, and batches that are open.
func (l *Leader) cancelWorkflows(ctx context.Context, op *views.RunningOperation, page *model.OperationPage) error {
	step := &store.OperationStep{Page: page}
	for _, w := range page.WorkflowsToCancel {
		log := l.store.NewOperationLog(ctx, &op.Operation, []uid.Job{{Workflow: w.ID}})
		cancelled, err := commander{leader: l}.Cancel(asAuthorOf(ctx, op), w.ID, dag.Root, op.Request.GetForce())
		pace.Progress(ctx)
		switch {
		case err == nil && cancelled.TooLate != "":
			step.PassedOver += w.Jobs
		case err == nil:
			step.ChangedBefore += w.Jobs
			log.WriteRuns(nil, w.ID)
		case errors.Is(err, model.ErrRefused), errors.Is(err, model.ErrNotFound):
			step.PassedOver += w.Jobs
		case ctx.Err() != nil, isTemporary(err):
			log.WriteRuns(err, w.ID)
			return err
		default:
			step.Failed += w.Jobs
			step.Fault = fmt.Sprintf("workflow %s: %v", w.ID, err)
		}
	}
	return l.runOperationTx(ctx, op, nil, step)
}

// asAuthorOf returns the context for a command that an operation gives.
func asAuthorOf(ctx context.Context, op *views.RunningOperation) context.Context {
	return access.WithNote(access.With(ctx, access.Caller{Name: op.Author, Role: access.Operator}), op.Request.GetNote())
}
