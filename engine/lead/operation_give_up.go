package lead

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/engine/views"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/uid"
)

// heldJobs has, for each running give-up, one of its jobs for each node that they keep on hold. It is lost if the leader
// changes or somebody stops the operation. The holds then remain, and the overview still lists their failures.
type heldJobs map[uid.Workflow]map[uid.Job]model.OperationJob

// giveUpPage resolves the jobs of a page. After the last page, it ends the holds that no other failure justifies, which
// needs a scan of their runs' failures. Only then does it store the operation's progress.
func (l *Leader) giveUpPage(ctx context.Context, op *views.RunningOperation, page *model.OperationPage, held heldJobs) error {
	byHolder, err := l.views.JobsByHolder(ctx, page.Jobs)
	if err != nil {
		return err
	}
	maps.Copy(byHolder, held[op.ID])
	held[op.ID] = byHolder
	for _, part := range splitPage(page.Jobs) {
		if err := l.runOperationPart(ctx, op, part, &store.OperationStep{}); err != nil {
			return err
		}
	}
	for hasEndedHold := page.Last; hasEndedHold; { // a batch may fail in turn, and then hold back the work after it
		holds, err := l.views.ResolvedHolds(ctx, slices.Collect(maps.Values(byHolder)))
		if err != nil {
			return err
		}
		hasEndedHold = false
		for _, node := range holds {
			switch err := l.giveUpHold(ctx, op, node); {
			case err == nil:
				hasEndedHold = true
			case !errors.Is(err, model.ErrRefused) && !errors.Is(err, model.ErrNotFound):
				return err
			}
		}
	}
	return l.runOperationTx(ctx, op, nil, &store.OperationStep{Page: page, PassedOver: page.PassedOver})
}

func (l *Leader) giveUpHold(ctx context.Context, op *views.RunningOperation, node uid.Job) error {
	defer pace.Progress(ctx)
	log := l.store.NewOperationLog(ctx, &op.Operation, []uid.Job{node})
	err := l.runCommand(asAuthorOf(ctx, op), node.Workflow, func(ctx context.Context, reign model.Reign, leased store.Leases) (model.Effects, error) {
		return l.store.EndHold(ctx, reign, node, leased)
	})
	if err == nil || isTemporary(err) {
		log.WriteJobs(err, node)
	}
	return err
}
