package store

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
)

// A bulk retry or rerun first stores its selection as turns, one for each run, and then resets the jobs of each turn in one
// transaction. If the runs of a schedule must not overlap, their turns are stored again with that schedule. Those are
// retried last, one run of each schedule at a time, the earliest first.

// These are the values of Turn.FireAt without a schedule. A run whose wait for another run is retried comes behind the
// others, because that wait would fail again until the other run is retried.
var (
	turnAhead  = time.Unix(0, 0)
	turnBehind = time.Unix(1, 0)
)

// StoreSelection stores a page of the jobs of a bulk retry, and moves the operation's cursor.
func (s *Store) StoreSelection(ctx context.Context, reign model.Reign, op *model.Operation, page *model.OperationPage) error {
	tx, err := s.begin(ctx, &reign)
	if err != nil {
		return err
	}
	defer tx.close()
	turns := make([]model.Turn, len(page.Jobs))
	for i, job := range page.Jobs {
		turns[i] = model.Turn{Run: job.ID.Workflow, FireAt: turnAhead, Nodes: []dag.ID{dag.ID(job.ID.Node)}}
		if job.IsRunWait {
			turns[i].FireAt = turnBehind
		}
	}
	queueTurns(tx, op, nil, turns)
	if page.Last {
		tx.queue(db.MoveRunsBehindSQL, op.ID, turnBehind, turnAhead)
	}
	queueAdvance(tx, advanceParams(op, &OperationStep{Page: page}, 0, page.PassedOver))
	if err := tx.commit(ctx); err != nil {
		return fmt.Errorf("store the selection of operation %s: %w", op.ID, err)
	}
	return nil
}

// turnPolicy says what becomes of a run of such a schedule that a transaction would revive.
type turnPolicy int

const (
	// withoutTurns revives the run, or refuses that if another one is busy. Commands do so.
	withoutTurns turnPolicy = iota
	// storeTurns lets the run wait for its turn, but refuses it if another one is busy.
	storeTurns
	// takeTurns revives the run, or lets it go on waiting if another one is busy or is being repaired. The view due_turns agrees.
	takeTurns
	// onlyAlone revives the run, or refuses that if another one is open. It is for programs that add jobs.
	onlyAlone
)

// turnPolicyOf returns the policy for a step of an operation. Either all its turns have a schedule, or none.
func (s *Store) turnPolicyOf(step *OperationStep) turnPolicy {
	if len(step.Turns) > 0 && step.Turns[0].Schedule != 0 {
		return takeTurns
	}
	return storeTurns
}

// isBlockedBy reports whether another open run of the schedule keeps a run from being revived.
func (p turnPolicy) isBlockedBy(other db.GoingRunsRow) bool {
	return other.IsBusy || p == onlyAlone || (p == takeTurns && other.IsRevived)
}

// makesWait reports whether a run has to wait for its turn.
func (p turnPolicy) makesWait(isBlocked bool) bool {
	return (p == storeTurns && !isBlocked) || (p == takeTurns && isBlocked)
}

// notItsTurnError is the reason for which a step does not revive a run yet.
type notItsTurnError struct {
	schedule int64
	fireAt   time.Time
}

func (*notItsTurnError) Error() string {
	return "this run cannot be retried until another run of its schedule has finished"
}

// queueTurns removes the turns that a step has used up, and stores the new ones. A job may be among both.
func queueTurns(tx *pipelinedTx, op *model.Operation, used, added []model.Turn) {
	if p := turnParams(used); len(p.Ids) > 0 {
		tx.queue(db.RemoveTurnsSQL, p.Schedules, p.FireAts, p.Ids, p.Nodes, op.ID)
	}
	if p := turnParams(added); len(p.Ids) > 0 {
		tx.queue(db.AddTurnsSQL, op.ID, p.Schedules, p.FireAts, p.Ids, p.Nodes)
	}
}

func turnParams(turns []model.Turn) (p db.AddTurnsParams) {
	for _, turn := range turns {
		for _, node := range slices.Concat(turn.Nodes, turn.Stale) {
			p.Schedules = append(p.Schedules, turn.Schedule)
			p.FireAts = append(p.FireAts, tables.TimeParam(turn.FireAt))
			p.Ids = append(p.Ids, turn.Run)
			p.Nodes = append(p.Nodes, int32(node))
		}
	}
	return p
}
