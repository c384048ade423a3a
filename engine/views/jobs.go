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

// takenBackEndOffset is added to the outcome in the column attempts.how if a command, such as a retry, has
// taken back that end of the job.
const takenBackEndOffset = 10

// attemptWords maps the values of the column attempts.how to the words of the API.
var attemptWords = map[int16]string{
	int16(model.EndFailed): "failed", int16(model.EndLost): "lost", int16(model.EndSnoozed): "snoozed",
	int16(model.EndReleased): "released", int16(model.EndTimeout): "timeout", int16(model.EndThrottled): "snoozed",
	takenBackEndOffset + int16(dag.Succeeded): "succeeded", takenBackEndOffset + int16(dag.Failed): "failed", takenBackEndOffset + int16(dag.Cancelled): "cancelled",
	takenBackEndOffset + int16(dag.Skipped): "skipped",
}

// Job returns one job with its arguments, its result, its earlier attempts, and what people did
// to it, newest first. If there is no such job, the error is model.ErrNotFound, and its text says
// whether the node is a batch.
func (v *Views) Job(ctx context.Context, id uid.Job) (*heddlev1.Job, error) {
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	row, err := v.readJobRow(ctx, id)
	if err != nil {
		return nil, err
	}
	job, err := v.jobFromRow(ctx, row, now)
	if err != nil {
		return nil, err
	}
	if _, err := v.showFlowStart(ctx, row, job); err != nil {
		return nil, fmt.Errorf("job %s: %w", id, err)
	}
	if err := errors.Join(v.showTroubles(ctx, job), v.showTolerated(ctx, []jobRow{*row}, []*heddlev1.Job{job}),
		v.showOrigins(ctx, job), v.showIfOutOfDate(ctx, id, job), v.showIfObsolete(ctx, id, job)); err != nil {
		return nil, fmt.Errorf("job %s: %w", id, err)
	}
	if err := v.showWaitStart(ctx, row, job, now); err != nil {
		return nil, fmt.Errorf("job %s: %w", id, err)
	}
	keys := uniqueKeyFields{}
	keys.add(id.Workflow, row.Flags, &job.Unique)
	targets := targetFields{}
	targets.add(id.Node, job.GetKind(), &job.Target)
	starter := keyFields{&job.StartedByUnique: job.GetStartedBy()}
	if err := errors.Join(keys.fill(ctx, v.readDB), targets.fill(ctx, v, id.Workflow), starter.fill(ctx, v), v.showLiveRuns(ctx, []jobRow{*row}, []*heddlev1.Job{job})); err != nil {
		return nil, fmt.Errorf("job %s: %w", id, err)
	}
	job.Args, job.Result, err = v.readArgsAndResult(ctx, id, row.Flags)
	if err != nil {
		return nil, fmt.Errorf("job %s: %w", id, err)
	}
	if err := v.showAttempts(ctx, id.Workflow, map[int32]*heddlev1.Job{id.Node: job}); err != nil {
		return nil, fmt.Errorf("attempts of job %s: %w", id, err)
	}
	job.Actions, err = v.readJobActions(ctx, id, job)
	if err != nil {
		return nil, fmt.Errorf("actions on job %s: %w", id, err)
	}
	job.FormerArgs, err = v.readFormerArgs(ctx, id, job.Actions)
	return job, err
}

func (v *Views) readJobRow(ctx context.Context, id uid.Job) (*jobRow, error) {
	rows, err := v.readDB.ViewJob(ctx, db.ViewJobParams{WorkflowID: id.Workflow, Node: id.Node})
	if err != nil {
		return nil, fmt.Errorf("job %s: %w", id, err)
	}
	if len(rows) > 0 {
		return &rows[0], nil
	}
	batches, err := v.readDB.GetBatch(ctx, db.GetBatchParams{WorkflowID: id.Workflow, Node: id.Node})
	if err != nil {
		return nil, fmt.Errorf("job %s: %w", id, err)
	}
	if len(batches) > 0 {
		return nil, fmt.Errorf("job %s: %w: node %d is a batch", id, model.ErrNotFound, id.Node)
	}
	return nil, notFoundJob(id)
}

// readArgsAndResult reads the arguments and the result of a job, from its row or, if they are large, from the table payloads.
func (v *Views) readArgsAndResult(ctx context.Context, id uid.Job, flags int32) (args, result []byte, err error) {
	return readArgsAndResultFrom(ctx, v.readDB, id, flags)
}

func readArgsAndResultFrom(ctx context.Context, q *db.Queries, id uid.Job, flags int32) (args, result []byte, err error) {
	rows, err := q.JobBodies(ctx, db.JobBodiesParams{WorkflowID: id.Workflow, Node: id.Node})
	if err != nil {
		return nil, nil, err
	}
	if len(rows) > 0 {
		args = rows[0].Args
		result = rows[0].Result
	}
	if flags&(tables.FlagArgsInPayloads|tables.FlagResultInPayloads) == 0 {
		return args, result, nil
	}
	payloads, err := q.JobPayloads(ctx, db.JobPayloadsParams{WorkflowID: id.Workflow, Node: id.Node})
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
