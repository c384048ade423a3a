package store

import (
	"context"
	"slices"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// The rules have nothing to say about two kinds of rounds, so these need not read before they write.

// onlyStep reports whether an item is a round that stores one step, and goes on.
func onlyStep(item *model.Finish) bool {
	in := item.Round
	return item.Ending == model.EndStored && onlyCalls(in) && len(in.Calls) == 1 &&
		in.Calls[0].GetType() == heddlev1.CallType_CALL_TYPE_STEP && in.Calls[0].Node == 0 && in.Calls[0].Message == 0
}

// onlyEnd reports whether an item is the success of a flow that has no other node and no unique key, and nothing more to store.
func onlyEnd(item *model.Finish) bool {
	in := item.Round
	return item.Ending == model.EndSucceeded && in != nil && onlyCalls(in) && len(in.Calls) == 0 && in.ContinueArgs == nil && item.Then == nil &&
		item.Batch < 0 && item.Flags&(tables.FlagFlow|tables.FlagUnique) == tables.FlagFlow && len(item.Result) <= tables.PayloadThreshold
}

func onlyCalls(in *model.Round) bool {
	return len(in.Nodes)+len(in.Abandoned)+len(in.Replies) == 0 && in.Published == nil && in.Unreached == nil && in.Undos == nil
}

// writePlain is write for such items, in one round trip instead of two. It answers with those whose
// rows may not be as they say: write finds out why.
func (f *flush) writePlain(ctx context.Context, todo []int) (left []int, err error) {
	var p db.StoreStepCallsParams
	var last ends
	var lone, graphs []uid.Workflow
	var stepping, ending []int
	var writes []int32
	for _, i := range todo {
		item := &f.items[i]
		if item.Batch < 0 {
			lone = append(lone, item.Job.Workflow)
		} else {
			graphs = append(graphs, item.Job.Workflow)
		}
		if item.Ending == model.EndSucceeded {
			last.add(item, nil)
			ending, writes = append(ending, i), append(writes, item.Round.Writes)
			continue
		}
		stepping = append(stepping, i)
		p.Ords, p.Ids, p.Nodes, p.Turns = append(p.Ords, int32(i)), append(p.Ids, item.Job.Workflow), append(p.Nodes, item.Job.Node), append(p.Turns, item.Turn)
		step := &item.Round.Calls[0]
		p.Writes, p.Places, p.Bodies = append(p.Writes, item.Round.Writes), append(p.Places, step.Place), append(p.Bodies, step.Body)
		p.Names, p.Notes = append(p.Names, step.Name), append(p.Notes, step.EncodedNotes)
		p.Lone = append(p.Lone, item.Batch < 0)
	}
	tx, err := f.store.begin(ctx, &f.reign)
	if err != nil {
		return nil, err
	}
	defer tx.close()
	paused := map[uid.Workflow]bool{}
	if len(graphs) > 0 {
		queueQuery(tx, db.LockWorkflowsQuery, slices.Compact(graphs)).forEach(func(r db.LockWorkflowsView) { paused[r.ID()] = r.Flags()&tables.FlagPaused != 0 })
	}
	if len(lone) > 1 {
		tx.queue(db.LockLoneJobsSQL, lone)
	}
	stored := make(map[int]*model.StoredRound, len(stepping))
	if len(stepping) > 0 {
		queueQuery(tx, db.StoreStepCallsQuery, flow.StoredBytes, p.Ords, p.Ids, p.Nodes, p.Turns, p.Writes, p.Lone, p.Places, p.Bodies, p.Names, p.Notes).forEach(func(r db.StoreStepCallsView) {
			i := int(r.Ord())
			forced := r.Flags()&tables.FlagCancelled != 0
			stored[i] = &model.StoredRound{MustStop: forced, Stopping: forced || r.Flags()&tables.FlagStopping != 0, Paused: paused[f.items[i].Job.Workflow]}
		})
	}
	var moved int64
	if len(ending) > 0 {
		tx.queue(db.FinishLoneSQL, last.alone(writes)...).Exec(func(tag commandTag) error {
			moved = tag.RowsAffected()
			return nil
		})
	}
	if err := tx.commit(ctx); err != nil {
		return nil, err
	}
	f.committed = true
	for _, i := range stepping {
		f.flushed[i].Round = stored[i]
		if stored[i] == nil {
			left = append(left, i)
		} else {
			f.effects.Touched = append(f.effects.Touched, f.items[i].Job.Workflow)
		}
	}
	if moved < int64(len(ending)) { // only their number is known
		left = append(left, ending...)
		slices.SortFunc(left, f.order)
		return left, nil
	}
	f.endedAlone(ending)
	return left, nil
}
