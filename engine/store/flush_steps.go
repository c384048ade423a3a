package store

import (
	"context"
	"slices"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// onlyStep reports whether an item is a round that stores one step, and goes on. The rules have nothing to say about that.
func onlyStep(item *model.Finish) bool {
	in := item.Round
	return item.Ending == model.EndStored && len(in.Calls) == 1 && in.Calls[0].Node == 0 && in.Calls[0].Message == 0 &&
		len(in.Nodes)+len(in.Abandoned)+len(in.Replies) == 0 && in.Published == nil && in.Unreached == nil
}

// writeSteps is write for items that are all onlyStep, in one round trip instead of two. It answers with those whose
// rows are not as they say: write finds out why.
func (f *flush) writeSteps(ctx context.Context, todo []int) (left []int, err error) {
	var p db.StoreStepCallsParams
	var lone []uid.Workflow
	for _, i := range todo {
		item := &f.items[i]
		p.Ords, p.Ids, p.Nodes, p.Turns = append(p.Ords, int32(i)), append(p.Ids, item.Job.Workflow), append(p.Nodes, item.Job.Node), append(p.Turns, item.Turn)
		p.Writes, p.Places, p.Bodies = append(p.Writes, item.Round.Writes), append(p.Places, item.Round.Calls[0].Place), append(p.Bodies, item.Round.Calls[0].Body)
		if p.Lone = append(p.Lone, item.Batch < 0); item.Batch < 0 {
			lone = append(lone, item.Job.Workflow)
		}
	}
	w, err := f.s.begin(ctx, &f.reign)
	if err != nil {
		return nil, err
	}
	defer w.end()
	paused := map[uid.Workflow]bool{}
	if len(lone) < len(todo) {
		w.each(func(r tables.Raw) { paused[r.ID(0)] = r.Int4(3)&tables.FlagPaused != 0 }, db.LockWorkflowsSQL, slices.Compact(slices.Clone(p.Ids)))
	}
	if len(lone) > 1 {
		w.queue(db.LockLoneJobsSQL, lone)
	}
	stored := make(map[int]*model.StoredRound, len(todo))
	w.each(func(r tables.Raw) {
		i := int(r.Int4(0))
		forced := r.Int4(1)&tables.FlagCancelled != 0
		stored[i] = &model.StoredRound{Outdated: forced, Stopping: forced || r.Int4(1)&tables.FlagStopping != 0, Paused: paused[f.items[i].Job.Workflow]}
	}, db.StoreStepCallsSQL, p.Ords, p.Ids, p.Nodes, p.Turns, p.Writes, p.Lone, p.Places, p.Bodies)
	if err := w.commit(ctx); err != nil {
		return nil, err
	}
	f.committed = true
	for _, i := range todo {
		if f.answers[i].Round = stored[i]; stored[i] == nil {
			left = append(left, i)
		} else {
			f.eff.Touched = append(f.eff.Touched, f.items[i].Job.Workflow)
		}
	}
	return left, nil
}
