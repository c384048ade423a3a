package store

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/unique"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

var errNotEnded = fmt.Errorf("%w: it has not finished yet; cancel it, or wait until it finishes", model.ErrRefused)

// Delete removes a workflow or lone job with everything that belongs to it. It returns model.ErrNotFound if there is
// no such run, and model.ErrRefused if the run has not ended.
func (s *Store) Delete(ctx context.Context, id uid.Workflow) error {
	err := pgx.BeginFunc(ctx, s.mainPool, func(tx pgx.Tx) error {
		if _, err := deleteRun(ctx, tx, id, access.From(ctx).Name); err != nil {
			return err
		}
		return addGlobalAudit(ctx, db.New(tx), "delete", id.String()) // the run's own audit has just moved to the trail
	})
	if err != nil {
		return fmt.Errorf("delete workflow %s: %w", id, err)
	}
	return nil
}

// removeEndedRun removes a workflow or lone job, and returns the number of its jobs. If the run has not ended or does
// not exist, it removes nothing and returns an error.
func removeEndedRun(ctx context.Context, tx pgx.Tx, id uid.Workflow) (int64, error) {
	q := db.New(tx)
	rows, err := q.LockWorkflow(ctx, id)
	if err != nil {
		return 0, err
	}
	ids := []uid.Workflow{id}
	if len(rows) > 0 {
		if rows[0].State != tables.StateEnded {
			return 0, errNotEnded
		}
		return removeWorkflows(ctx, tx, ids)
	}
	removed, err := removeHistory(ctx, tx, ids)
	if err != nil || removed > 0 {
		return removed, err
	}
	open, err := q.FindLoneJobs(ctx, db.FindLoneJobsParams(tables.SpanOf(ids)))
	if err != nil {
		return 0, err
	}
	if len(open) > 0 {
		return 0, errNotEnded
	}
	return 0, model.ErrNotFound
}

// deleteRun removes a run that has ended, frees its unique key, and returns the number of its jobs. It also succeeds if
// retention has removed the run and only the key is left. Open marks of its flows are copied to the audit, so that they
// are not lost unseen. Their reasons are not, since an error may repeat the run's data.
func deleteRun(ctx context.Context, tx pgx.Tx, id uid.Workflow, author string) (int64, error) {
	marks, err := db.New(tx).OpenMarksOf(ctx, id)
	if err != nil {
		return 0, err
	}
	removed, removeErr := removeEndedRun(ctx, tx, id)
	if removeErr != nil && !errors.Is(removeErr, model.ErrNotFound) {
		return removed, removeErr
	}
	for _, mark := range marks {
		note := fmt.Sprintf("%s/%d, %s", id, mark.Node, flow.MarkText(heddlev1.Mark(mark.Mark)))
		if err := db.New(tx).AddAudit(ctx, db.AddAuditParams{Action: "delete marked flow", Note: note, Author: author}); err != nil {
			return removed, err
		}
	}
	if err := db.New(tx).RemoveOwners(ctx, id); err != nil {
		return removed, err
	}
	hadKey, err := unique.Forget(ctx, tx, []uid.Workflow{id})
	if err != nil || hadKey {
		return removed, err
	}
	return removed, removeErr
}

// removeWorkflows removes graphs that have ended, and returns the number of their jobs. The caller must have locked
// their rows of workflows.
func removeWorkflows(ctx context.Context, tx pgx.Tx, ids []uid.Workflow) (int64, error) {
	if err := removeStructure(ctx, tx, ids); err != nil {
		return 0, err
	}
	return removeHistory(ctx, tx, ids)
}

// removeStructure removes the rows of workflows and batches, and the other rows that only graphs have, except edges.
// None of these tables is partitioned, so retention cannot drop them with a day.
func removeStructure(ctx context.Context, tx pgx.Tx, ids []uid.Workflow) error {
	pipe := &create.Pipe{}
	q := db.New(pipe)
	var err error
	for _, remove := range []func(context.Context, []uid.Workflow) error{
		q.RemoveWorkflows, q.RemoveBatches, q.RemoveGroups, q.RemoveGroupEdges, q.RemoveGroupRanges,
		q.RemoveAppendKeys, q.RemoveAdditionParts, q.RemoveCascades, q.RemoveSignals, q.RemoveLinks, q.RemoveLeftOut, q.RemoveRunWaits,
	} {
		err = errors.Join(err, remove(ctx, ids))
	}
	if err != nil {
		return err
	}
	return tx.SendBatch(ctx, &pipe.Batch).Close()
}

// removeHistory removes the finished jobs of runs with their payloads, attempts, edges, logs and the like.
// It returns the number of jobs.
func removeHistory(ctx context.Context, tx pgx.Tx, ids []uid.Workflow) (int64, error) {
	span := tables.SpanOf(ids)
	removed, err := db.New(tx).RemoveFinishedJobs(ctx, db.RemoveFinishedJobsParams(span))
	if err != nil {
		return 0, err
	}
	pipe := &create.Pipe{}
	q := db.New(pipe)
	err = errors.Join(
		q.RemovePayloads(ctx, db.RemovePayloadsParams(span)),
		q.RemoveAttempts(ctx, db.RemoveAttemptsParams(span)),
		q.RemoveEdges(ctx, db.RemoveEdgesParams(span)),
		q.RemoveAudit(ctx, ids),
		q.RemoveSteps(ctx, ids),
		q.ForgetKeyed(ctx, ids),
		q.RemoveLogs(ctx, db.RemoveLogsParams(span)),
		q.RemoveProgress(ctx, db.RemoveProgressParams(span)),
		q.RemoveReadTokens(ctx, ids),
		q.RemoveTags(ctx, db.RemoveTagsParams(span)),
	)
	if err != nil {
		return 0, err
	}
	return removed, tx.SendBatch(ctx, &pipe.Batch).Close()
}
