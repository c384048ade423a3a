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

// Two sorts of rounds are simple: one that only stores a step, and the plain success of a lone flow. The rules have
// nothing to decide about them, so a statement can check and write them without a read before it.
// If their rows are as expected, flow.RoundEnd can only say KeepRunning for the first and EndSucceeded for the second.
// Any other round goes the usual way, and asks it.

// allAreSimpleRounds reports whether writeSimpleRounds can take these items.
func (f *flush) allAreSimpleRounds(todo []int) bool {
	for _, i := range todo {
		item := &f.items[i]
		if !storesOnlyOneStep(item) && !isPlainSuccessOfLoneFlow(item) {
			return false
		}
	}
	return true
}

// storesOnlyOneStep reports whether an item is a write in the middle of a round, with one step and nothing else.
func storesOnlyOneStep(item *model.Finish) bool {
	round := item.Round
	if item.Ending != model.EndStored || !writesNothingButCalls(round) || len(round.Calls) != 1 {
		return false
	}
	call := &round.Calls[0]
	return call.GetType() == heddlev1.CallType_CALL_TYPE_STEP && call.Node == 0 && call.Message == 0
}

// isPlainSuccessOfLoneFlow reports whether an item ends a lone flow for good, and only the flow's own row has to move.
func isPlainSuccessOfLoneFlow(item *model.Finish) bool {
	round := item.Round
	if item.Ending != model.EndSucceeded || round == nil || !isOfLoneJob(item) {
		return false
	}
	storesNothing := writesNothingButCalls(round) && len(round.Calls) == 0
	nothingFollows := round.ContinueArgs == nil && item.Then == nil && !round.HasUnreadFailure
	isFlowWithoutUniqueKey := item.Flags&(tables.FlagFlow|tables.FlagUnique) == tables.FlagFlow
	resultFitsRow := len(item.Result) <= tables.PayloadThreshold
	return storesNothing && nothingFollows && isFlowWithoutUniqueKey && resultFitsRow
}

func writesNothingButCalls(round *model.Round) bool {
	return len(round.Nodes) == 0 && len(round.Abandoned) == 0 && len(round.Replies) == 0 &&
		round.Published == nil && round.Tags == nil && round.Unreached == nil && round.Undos == nil
}

// simpleRounds has the items of writeSimpleRounds, as the arguments of its statements.
type simpleRounds struct {
	// These two are in ascending order, in which their rows must be locked. The workflows come first.
	loneFlows, workflows []uid.Workflow
	// The ends and then the steps lock their own rows, each in that order. So only the loneFlows before the last end
	// need a lock of their own, and only if a step is among them. lockedFirst is their number.
	lockedFirst int

	stepIndexes []int
	steps       db.StoreStepCallsParams

	endIndexes []int
	ends       finishParams
	endWrites  []int32 // for each end, the number of writes that its round knows of
}

func (s *simpleRounds) add(index int, item *model.Finish) {
	if isOfLoneJob(item) {
		s.loneFlows = append(s.loneFlows, item.Job.Workflow)
	} else {
		s.workflows = append(s.workflows, item.Job.Workflow)
	}
	if item.Ending == model.EndSucceeded {
		s.endIndexes = append(s.endIndexes, index)
		if followsStep := len(s.loneFlows) > len(s.endIndexes); followsStep {
			s.lockedFirst = len(s.loneFlows) - 1
		}
		s.ends.add(item, nil)
		s.endWrites = append(s.endWrites, item.Round.Writes)
		return
	}
	s.stepIndexes = append(s.stepIndexes, index)
	step := &item.Round.Calls[0]
	p := &s.steps
	p.Ords = append(p.Ords, int32(index))
	p.Ids = append(p.Ids, item.Job.Workflow)
	p.Nodes = append(p.Nodes, item.Job.Node)
	p.Turns = append(p.Turns, item.Turn)
	p.Writes = append(p.Writes, item.Round.Writes)
	p.Lone = append(p.Lone, isOfLoneJob(item))
	p.Places = append(p.Places, step.Place)
	p.Bodies = append(p.Bodies, step.Body)
	p.Names = append(p.Names, step.Name)
	p.Notes = append(p.Notes, step.EncodedNotes)
}

// writeSimpleRounds is a stage of a flush. It does what write does, in one round trip instead of two. It returns the
// items that its statements may have left out, for write to find out why.
func (f *flush) writeSimpleRounds(ctx context.Context, todo []int) (unsettled []int, err error) {
	var rounds simpleRounds
	for _, i := range todo {
		rounds.add(i, &f.items[i])
	}
	tx, err := f.store.begin(ctx, &f.reign)
	if err != nil {
		return nil, err
	}
	defer tx.close()

	tx.noteLocks(rounds.workflows)
	tx.noteLocks(rounds.loneFlows)
	paused := map[uid.Workflow]bool{}
	if len(rounds.workflows) > 0 {
		queueQuery(tx, db.LockWorkflowsQuery, slices.Compact(rounds.workflows)).forEach(func(row db.LockWorkflowsView) {
			paused[row.ID()] = row.Flags()&tables.FlagPaused != 0
		})
	}
	if early := rounds.loneFlows[:rounds.lockedFirst]; len(early) > 0 {
		tx.queue(db.LockLoneJobsSQL, early)
	}
	var rowsMoved int64
	if len(rounds.endIndexes) > 0 {
		tx.queueCounted(&rowsMoved, db.FinishLoneSQL, rounds.ends.loneArgs(rounds.endWrites)...)
	}
	stored := make(map[int]*model.StoredRound, len(rounds.stepIndexes))
	if p := &rounds.steps; len(p.Ids) > 0 {
		queueQuery(tx, db.StoreStepCallsQuery, flow.StoredBytes, p.Ords, p.Ids, p.Nodes, p.Turns, p.Writes, p.Lone,
			p.Places, p.Bodies, p.Names, p.Notes).forEach(func(row db.StoreStepCallsView) {
			i := int(row.Ord())
			forceCancelled := row.Flags()&tables.FlagCancelled != 0
			stopping := row.Flags()&tables.FlagStopping != 0
			stored[i] = &model.StoredRound{MustStop: forceCancelled, Stopping: forceCancelled || stopping, Paused: paused[f.items[i].Job.Workflow]}
		})
	}
	if err := tx.commit(ctx); err != nil {
		return nil, err
	}

	f.hasCommitted = true
	for _, i := range rounds.stepIndexes {
		f.flushed[i].Round = stored[i]
		if stored[i] == nil {
			unsettled = append(unsettled, i)
		} else {
			f.effects.Touched = append(f.effects.Touched, f.items[i].Job.Workflow)
		}
	}
	if rowsMoved < int64(len(rounds.endIndexes)) { // FinishLone does not say which rows it has left out
		unsettled = append(unsettled, rounds.endIndexes...)
		slices.SortFunc(unsettled, f.compareLockOrder)
		return unsettled, nil
	}
	f.noteEndsOfLoneJobs(rounds.endIndexes)
	return unsettled, nil
}
