package store

import (
	"errors"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// An operation may retry several runs of a schedule whose runs must not overlap. While it goes through its selection,
// it only stores their jobs as turns. Then it retries one run of each schedule at a time, the earliest first.

// turnPolicy says what becomes of a run of such a schedule that a transaction would revive.
type turnPolicy int

const (
	// withoutTurns revives the run, or refuses that if another one is open. Commands do so.
	withoutTurns turnPolicy = iota
	// storeTurns lets the run wait for its turn, but refuses it if another one is open.
	storeTurns
	// takeTurns revives the run, or lets it go on waiting if another one is open.
	takeTurns
)

// turnPolicyOf returns the policy for the next step of an operation.
func (s *Store) turnPolicyOf(op *model.Operation) turnPolicy {
	switch {
	case op.Cursor == model.InTurnCursor:
		return takeTurns
	case s.canRepair():
		return storeTurns
	}
	return withoutTurns
}

// makesWait reports whether a run has to wait for its turn.
func (p turnPolicy) makesWait(hasOpenRun bool) bool {
	return p == storeTurns && !hasOpenRun || p == takeTurns && hasOpenRun
}

// notItsTurnError is the reason for which a step does not revive a run yet.
type notItsTurnError struct {
	schedule int64
	fireAt   time.Time
}

func (*notItsTurnError) Error() string {
	return "this run cannot be retried until another run of its schedule has finished"
}

// addOutcome records what becomes of a job whose event the rules have accepted. refusal is why its run is not revived, or nil.
// It reports whether the decision is to be written. A dry run treats a job that waits like one that changes now.
func (r *stepResult) addOutcome(tx *pipelinedTx, job uid.Job, refusal error) (isWritten bool) {
	var turn *notItsTurnError
	waits := errors.As(refusal, &turn)
	switch {
	case waits && tx.plan == nil:
		r.turns = append(r.turns, model.Turn{Job: job, Schedule: turn.schedule, FireAt: turn.fireAt})
		return false
	case waits:
		tx.plan.AddTurn(turn.schedule, job.Workflow)
	case refusal != nil:
		r.passOver(job, refusal)
		return false
	}
	r.addChanged(job.Workflow, job.Node)
	return true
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
		p.Schedules = append(p.Schedules, turn.Schedule)
		p.FireAts = append(p.FireAts, tables.TimeParam(turn.FireAt))
		p.Ids = append(p.Ids, turn.Job.Workflow)
		p.Nodes = append(p.Nodes, turn.Job.Node)
	}
	return p
}
