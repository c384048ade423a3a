package lead

import (
	"context"
	"errors"
	"fmt"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/engine/tables"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// countMove is the dry run of a move. It adds what depends on the workers and on the paused queues.
func (l *Leader) countMove(ctx context.Context, req *heddlev1.OperationServiceCountRequest) (*heddlev1.OperationServiceCountResponse, error) {
	changes := &model.QueueChanges{}
	res, err := l.views.CountOperation(ctx, req, func(ctx context.Context, plan *model.Plan, req *heddlev1.OperationServiceStartRequest, jobs []uid.Job) ([]uid.Job, error) {
		changes = &plan.QueueChanges
		return l.planStep(ctx, plan, req, jobs)
	})
	if err != nil {
		return nil, err
	}
	paused, err := l.store.PausedQueues(ctx)
	if err != nil {
		return nil, err
	}
	to := req.GetMove()
	res.NoWorker = changes.NoWorkerWarning(to.GetQueue(), func(kind string) bool { return l.cfg.Workers.Serving(to.GetQueue(), kind).Kind })
	if res.NoWorker != "" {
		res.Notes = append(res.Notes, res.NoWorker)
	}
	res.Notes = append(res.Notes, changes.PauseNotes(to.GetQueue(), paused)...)
	return res, nil
}

// beginMove does what precedes the snapshot of a new move. It checks the destination, and sets the priority of a run or batch.
// Each job is therefore either in the snapshot, or added late enough to inherit the new priority.
func (o operations) beginMove(ctx context.Context, req *heddlev1.OperationServiceStartRequest) error {
	l, to := o.leader, req.GetMove()
	id, err := tables.ParseWorkflowID(req.GetId())
	if err != nil {
		return err
	}
	if _, err := o.Get(ctx, id); !errors.Is(err, model.ErrNotFound) { // a repeated request must not revert a later move
		return err
	}
	if _, _, err := l.views.Freeze(req.GetAction(), req.GetSelection()); err != nil {
		return err
	}
	if to.GetQueue() != "" && !to.GetWithoutWorker() {
		count, err := l.countMove(ctx, &heddlev1.OperationServiceCountRequest{Action: req.GetAction(), Selection: req.GetSelection(), Move: to})
		if err != nil {
			return err
		}
		if count.GetNoWorker() != "" {
			return model.Explain(model.ErrRefused, fmt.Sprintf("no connected worker takes all of these jobs from the queue %q; "+
				"check the name, start a worker, or add the without-worker option (--without-worker)", to.GetQueue()))
		}
	}
	batch, isWhole := model.MovedBatchOf(req.GetSelection().GetFilter())
	if !isWhole || to.GetPriority() == 0 {
		return nil
	}
	run, err := tables.ParseWorkflowID(batch.RunID)
	if err != nil {
		return err
	}
	if batch.HasFlowCalls { // the ID names a whole flow
		run, err = l.store.LastRun(ctx, run)
		if err != nil {
			return err
		}
	}
	return l.runCommand(ctx, run, func(ctx context.Context, reign model.Reign, _ store.Leases) (model.Effects, error) {
		return l.store.SetInheritedPriority(ctx, reign, run, batch, int16(to.GetPriority()), req.GetNote())
	})
}
