package store

import (
	"context"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

type commandTag = pgconn.CommandTag

// found is what the tables say of an item whose row was not as it says.
type found struct {
	open         bool
	turn, flags  int32
	batch        int32
	state        int16
	finished     bool
	finishedTurn int32
	outcome      dag.Outcome
	endFlags     int32
	endBatch     int32
	how          int16
}

// examine tells items that an earlier run of the same flush has written (the
// history or the attempts hold this very end) from stale ones, and answers with
// those to write once more, corrected. It is a transaction with a write of its
// own: a COMMIT that only reads would not wait for the standby, and what it
// saw could be lost with the server (C11).
func (f *flush) examine(ctx context.Context, items []int) (again []int, err error) {
	tx, err := f.store.begin(ctx, &f.reign)
	if err != nil {
		return nil, err
	}
	defer tx.close()
	facts, err := f.find(ctx, tx, items)
	if err != nil {
		return nil, err
	}
	tx.queue(db.WriteCommitRecordSQL)
	if err := tx.commit(ctx); err != nil {
		return nil, err
	}
	f.committed = true
	f.own()
	for k, i := range items {
		item, fact := &f.items[i], &facts[k]
		switch {
		case fact.holds(item):
			if fact.finished && fact.endBatch < 0 {
				f.effects.Ended = append(f.effects.Ended, item.Job.Workflow)
			} else {
				f.effects.Touched = append(f.effects.Touched, item.Job.Workflow)
			}
		case fact.correct(item):
			again = append(again, i)
		default:
			f.flushed[i].Stale = true
		}
	}
	return again, nil
}

func (f *flush) find(ctx context.Context, tx *pipelinedTx, items []int) ([]found, error) {
	var ords, nodes, turns []int32
	var ids []uid.Workflow
	for k, i := range items {
		item := &f.items[i]
		ords, ids, nodes = append(ords, int32(k)), append(ids, item.Job.Workflow), append(nodes, item.Job.Node)
		turns = append(turns, item.Turn+1)
	}
	facts := make([]found, len(items))
	queueQuery(tx, db.FindOpenQuery, ords, ids, nodes).forEach(func(r db.FindOpenView) {
		fact := &facts[r.Ord()]
		fact.open, fact.turn, fact.state, fact.batch, fact.flags = true, r.Turn(), r.State(), r.BatchOr(-1), r.Flags()
	})
	queueQuery(tx, tables.OfOneDay(db.FindFinishedQuery, ids), ords, ids, nodes).forEach(func(r db.FindFinishedView) {
		fact := &facts[r.Ord()]
		fact.finished, fact.finishedTurn, fact.outcome, fact.endFlags = true, r.Turn(), dag.Outcome(r.Outcome()), r.Flags()
		fact.endBatch = r.BatchOr(-1)
	})
	queueQuery(tx, tables.OfOneDay(db.FindAttemptsQuery, ids), ords, ids, nodes, turns).forEach(func(r db.FindAttemptsView) { facts[r.Ord()].how = r.How() })
	return facts, tx.send(ctx)
}

// holds tells whether the tables hold the item's end.
func (x *found) holds(item *model.Finish) bool {
	if item.Ending == model.EndStored {
		return false
	}
	if item.WillRetry && x.how == int16(item.Ending) {
		return true
	}
	if !x.finished || x.finishedTurn != item.Turn+1 {
		return false
	}
	stopped := x.outcome == dag.Cancelled || x.outcome == dag.Skipped && x.endFlags&tables.FlagLeftOut != 0
	if stopped && item.Ending != model.EndSucceeded {
		// A cancel request, of the job or of a batch around it, came first.
		return true
	}
	return !item.WillRetry && x.outcome == outcomeOf(item.Ending)
}

// correct makes the item what the open row asks for. False: the item is stale.
func (x *found) correct(item *model.Finish) bool {
	if !x.open || x.turn != item.Turn || x.state != tables.StateReleased {
		return false
	}
	item.Batch, item.Flags = x.batch, x.flags
	if item.WillRetry && x.flags&tables.FlagCancelled != 0 && !isFlowItem(item) {
		item.Ending, item.WillRetry = model.EndCancelled, false
	}
	return true
}
