package views

import (
	"context"
	"errors"
	"fmt"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// undone is what attempts.how adds to the outcome of an end that was undone.
const undone = 10

// attemptWords are the texts of attempts.how.
var attemptWords = map[int16]string{
	int16(model.EndFailed): "failed", int16(model.EndLost): "lost", int16(model.EndSnoozed): "snoozed",
	int16(model.EndReleased): "released", int16(model.EndTimeout): "timeout", int16(model.EndThrottled): "snoozed",
	undone + int16(dag.Succeeded): "succeeded", undone + int16(dag.Failed): "failed", undone + int16(dag.Cancelled): "cancelled",
}

// Job gives one job with its args and result, the attempts before its present
// one, and what people did to it, the newest first. model.ErrNotFound if there
// is none of that number; the text tells if it is that of a batch.
func (v *Views) Job(ctx context.Context, id uid.Job) (*heddlev1.Job, error) {
	v, done, err := v.still(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	row, err := v.viewRow(ctx, id)
	if err != nil {
		return nil, err
	}
	job, err := v.viewJob(ctx, row, now)
	if err != nil {
		return nil, err
	}
	if _, err := v.showStart(ctx, row, job); err != nil {
		return nil, fmt.Errorf("job %s: %w", id, err)
	}
	if err := v.showTroubles(ctx, job); err != nil {
		return nil, fmt.Errorf("job %s: %w", id, err)
	}
	keys := keyed{}
	keys.add(id.Workflow, row.Flags, &job.Unique)
	if err := errors.Join(keys.show(ctx, v.rdb), v.showLiveRuns(ctx, []viewRow{*row}, []*heddlev1.Job{job})); err != nil {
		return nil, fmt.Errorf("job %s: %w", id, err)
	}
	job.Args, job.Result, err = v.bodies(ctx, id, row.Flags)
	if err != nil {
		return nil, fmt.Errorf("job %s: %w", id, err)
	}
	attempts, err := v.rdb.JobAttempts(ctx, db.JobAttemptsParams{WorkflowID: id.Workflow, Node: id.Node})
	if err != nil {
		return nil, fmt.Errorf("attempts of job %s: %w", id, err)
	}
	for _, a := range attempts {
		job.Attempts = append(job.Attempts, &heddlev1.Attempt{
			Attempt: int32(a.Attempt), How: attemptWords[a.How], Worker: a.Worker, Error: a.Error,
			StartedAt: tables.ProtoTimeOfColumn(a.StartedAt), FinishedAt: tables.ProtoTimeOfColumn(a.FinishedAt), UndoneAt: tables.ProtoTimeOfColumn(a.UndoneAt),
		})
	}
	job.Actions, err = v.actions(ctx, id, job)
	if err != nil {
		return nil, fmt.Errorf("actions on job %s: %w", id, err)
	}
	job.FormerArgs, err = v.formerArgs(ctx, id, job.Actions)
	return job, err
}

func (v *Views) viewRow(ctx context.Context, id uid.Job) (*viewRow, error) {
	rows, err := v.rdb.ViewJob(ctx, db.ViewJobParams{WorkflowID: id.Workflow, Node: id.Node})
	if err != nil {
		return nil, fmt.Errorf("job %s: %w", id, err)
	}
	if len(rows) > 0 {
		return &rows[0], nil
	}
	batches, err := v.rdb.GetBatch(ctx, db.GetBatchParams{WorkflowID: id.Workflow, Node: id.Node})
	if err != nil {
		return nil, fmt.Errorf("job %s: %w", id, err)
	}
	if len(batches) > 0 {
		return nil, fmt.Errorf("job %s: %w: node %d is a batch", id, model.ErrNotFound, id.Node)
	}
	return nil, notFoundJob(id)
}

// bodies reads args and result, wherever they lie.
func (v *Views) bodies(ctx context.Context, id uid.Job, flags int32) (args, result []byte, err error) {
	rows, err := v.rdb.JobBodies(ctx, db.JobBodiesParams{WorkflowID: id.Workflow, Node: id.Node})
	if err != nil {
		return nil, nil, err
	}
	if len(rows) > 0 {
		args, result = rows[0].Args, rows[0].Result
	}
	if flags&(tables.FlagArgsInPayloads|tables.FlagResultInPayloads) == 0 {
		return args, result, nil
	}
	payloads, err := v.rdb.JobPayloads(ctx, db.JobPayloadsParams{WorkflowID: id.Workflow, Node: id.Node})
	if err != nil {
		return nil, nil, err
	}
	for _, p := range payloads {
		switch {
		case p.Slot == tables.SlotArgs && flags&tables.FlagArgsInPayloads != 0:
			args = p.Body
		case p.Slot == tables.SlotResult && flags&tables.FlagResultInPayloads != 0:
			result = p.Body
		}
	}
	return args, result, nil
}
