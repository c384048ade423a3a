package store

import (
	"context"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
)

// recheck is the last stage of a flush, for the items whose rows were not as they expect. Each is one of three:
//
//   - It is written already, because it is a repeated report, or this flush is being repeated.
//   - Its job is still open with the same turn, but was asked to cancel or has become part of a graph. recheck corrects
//     the item and returns it, to be written in the next pass.
//   - It is stale.
//
// The transaction writes a record although it changes nothing. A COMMIT that has only read would not wait for the
// standby, so an end that recheck has seen and acknowledged could still be lost with the server (C11).
func (f *flush) recheck(ctx context.Context, todo []int) (corrected []int, err error) {
	tx, err := f.store.begin(ctx, &f.reign)
	if err != nil {
		return nil, err
	}
	defer tx.close()
	jobs, err := f.readStoredJobs(ctx, tx, todo)
	if err != nil {
		return nil, err
	}
	tx.queue(db.WriteCommitRecordSQL)
	if err := tx.commit(ctx); err != nil {
		return nil, err
	}
	f.hasCommitted = true
	f.copyItemsOnce()
	for k, i := range todo {
		item := &f.items[i]
		stored := &jobs[k]
		switch {
		case stored.hasEndOf(item):
			if stored.finished.exists && stored.finished.batch == noBatch {
				f.effects.Ended = append(f.effects.Ended, item.Job.Workflow)
			} else {
				f.effects.Touched = append(f.effects.Touched, item.Job.Workflow)
			}
		case stored.awaitsEndOf(item):
			stored.correct(item)
			corrected = append(corrected, i)
		default:
			f.flushed[i].Stale = true
		}
	}
	return corrected, nil
}

// storedJob is what the tables have about the job of an item.
type storedJob struct {
	open     openJobRow
	finished finishedJobRow
	// attemptEnding is how the item's attempt has ended according to the table attempts. It is 0 if that has no row for it.
	attemptEnding model.Ending
}

type openJobRow struct {
	exists             bool
	turn, flags, batch int32
	state              int16
}

type finishedJobRow struct {
	exists             bool
	turn, flags, batch int32
	outcome            dag.Outcome
}

// readStoredJobs returns a storedJob for each item of todo, in the same order.
func (f *flush) readStoredJobs(ctx context.Context, tx *pipelinedTx, todo []int) ([]storedJob, error) {
	var p db.FindAttemptsParams
	for k, i := range todo {
		item := &f.items[i]
		p.Ords = append(p.Ords, int32(k))
		p.Ids = append(p.Ids, item.Job.Workflow)
		p.Nodes = append(p.Nodes, item.Job.Node)
		p.Turns = append(p.Turns, item.Turn+1) // writing an end raises the turn
	}
	jobs := make([]storedJob, len(todo))
	queueQuery(tx, db.FindOpenQuery, p.Ords, p.Ids, p.Nodes).forEach(func(row db.FindOpenView) {
		jobs[row.Ord()].open = openJobRow{
			exists: true, turn: row.Turn(), flags: row.Flags(), batch: row.BatchOr(noBatch), state: row.State(),
		}
	})
	queueQuery(tx, tables.WithDayPartitions(db.FindFinishedQuery, p.Ids), p.Ords, p.Ids, p.Nodes).forEach(func(row db.FindFinishedView) {
		jobs[row.Ord()].finished = finishedJobRow{
			exists: true, turn: row.Turn(), flags: row.Flags(), batch: row.BatchOr(noBatch), outcome: dag.Outcome(row.Outcome()),
		}
	})
	queueQuery(tx, tables.WithDayPartitions(db.FindAttemptsQuery, p.Ids), p.Ords, p.Ids, p.Nodes, p.Turns).forEach(func(row db.FindAttemptsView) {
		jobs[row.Ord()].attemptEnding = model.Ending(row.How())
	})
	return jobs, tx.send(ctx)
}

// revertedCancel is how KeepEnds records the attempt of a cancelled job that a retry resets.
const revertedCancel = model.Ending(10 + dag.Cancelled)

// hasEndOf reports whether the end that an item reports is written already.
func (j *storedJob) hasEndOf(item *model.Finish) bool {
	if item.Ending == model.EndStored { // it is a write in the middle of a round, not an end
		return false
	}
	if item.WillRetry && j.attemptEnding == item.Ending {
		return true
	}
	if j.attemptEnding == revertedCancel && item.Ending != model.EndSucceeded { // the job was owed a retry
		return true
	}
	finished := &j.finished
	if !finished.exists || finished.turn != item.Turn+1 {
		return false
	}
	// After a request to cancel, any end but a success is stored as cancelled, or as skipped if the job is left out or replaced.
	wasUnwanted := finished.outcome == dag.Skipped && finished.flags&(tables.FlagLeftOut|tables.FlagReplaced) != 0
	if (finished.outcome == dag.Cancelled || wasUnwanted) && item.Ending != model.EndSucceeded {
		return true
	}
	return !item.WillRetry && finished.outcome == outcomeOf(item.Ending)
}

// awaitsEndOf reports whether the job is still released with the turn of an item, so that the item can be written.
func (j *storedJob) awaitsEndOf(item *model.Finish) bool {
	return j.open.exists && j.open.turn == item.Turn && j.open.state == tables.StateReleased
}

// correct brings an item up to date with the row of its open job. A job that was asked to cancel, was stopped or was
// replaced gets no further attempt (T5). For a flow, flow.RoundEnd decides that. A replaced job adds no graph.
func (j *storedJob) correct(item *model.Finish) {
	item.Batch = j.open.batch
	item.Flags = j.open.flags
	if j.open.flags&tables.FlagReplaced != 0 {
		item.Then = nil
	}
	if item.WillRetry && j.open.flags&tables.FlagNoFurtherAttempt != 0 && !isFlowItem(item) {
		item.Ending = model.EndCancelled
		item.WillRetry = false
	}
}
