package store

import (
	"context"
	"errors"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// An operation may retry several runs of a schedule whose runs must not overlap. While it goes through its selection,
// it only stores their jobs as turns. Then it retries one run of each schedule at a time, the earliest first.

// turnPolicy says which runs of such schedules the step of an operation lets wait.
type turnPolicy struct {
	// isDue is true if the runs of the step go now, unless another run of their schedule is open.
	isDue bool
	// waitsForOpenRuns is false until the operation has done something. Until then, it passes over the runs beside an open one.
	waitsForOpenRuns bool
}

// turnPolicyOf returns the policy for a step, or nil if an engine that does not know turns may lead.
func (s *Store) turnPolicyOf(ctx context.Context, tx *pipelinedTx, op *model.Operation, step *OperationStep) (*turnPolicy, error) {
	if !s.canRepair() {
		return nil, nil //nolint:nilnil // a nil policy lets nothing wait
	}
	policy := &turnPolicy{isDue: step.Trying || op.Cursor == model.InTurnCursor, waitsForOpenRuns: op.HasChanged || step.Trying}
	if tx.plan != nil || policy.waitsForOpenRuns {
		return policy, nil
	}
	if err := tx.send(ctx); err != nil {
		return nil, err
	}
	hasTurns, err := tx.queries().HasTurns(ctx, op.ID)
	policy.waitsForOpenRuns = hasTurns
	return policy, err
}

// makesWait reports whether a run has to wait for its turn.
func (p *turnPolicy) makesWait(hasOpenRun bool) bool {
	if p == nil {
		return false
	}
	if hasOpenRun {
		return p.waitsForOpenRuns
	}
	return !p.isDue
}

// notItsTurnError is the reason for which a step does not revive a run yet.
type notItsTurnError struct {
	schedule int64
	fireAt   time.Time
}

func (*notItsTurnError) Error() string { return "it is not the turn of this run" }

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
