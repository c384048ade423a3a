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

var errNotEnded = fmt.Errorf("%w: it has not ended yet; cancel it, or wait until it ends", model.ErrRefused)

// Delete removes one ended workflow or lone job with all that belongs to it.
// model.ErrNotFound if there is none, model.ErrRefused if it has not ended.
func (s *Store) Delete(ctx context.Context, id uid.Workflow) error {
	err := pgx.BeginFunc(ctx, s.mainPool, func(tx pgx.Tx) error {
		if _, err := deleteRun(ctx, tx, id, access.From(ctx).Name); err != nil {
			return err
		}
		return addGlobalAudit(ctx, db.New(tx), "delete", id.String()) // its own audit is gone
	})
	if err != nil {
		return fmt.Errorf("delete workflow %s: %w", id, err)
	}
	return nil
}

// removeEndedRun removes one that has ended, and answers with the number of its
// jobs; else nothing is done.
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

// deleteRun removes one that has ended, and frees its unique key. That may be all that
// retention has left of it. The audit keeps the marks that nobody had dismissed.
func deleteRun(ctx context.Context, tx pgx.Tx, id uid.Workflow, author string) (int64, error) {
	marks, err := db.New(tx).OpenMarksOf(ctx, id)
	if err != nil {
		return 0, err
	}
	removed, err := removeEndedRun(ctx, tx, id)
	if err != nil && !errors.Is(err, model.ErrNotFound) {
		return removed, err
	}
	for _, m := range marks {
		note := fmt.Sprintf("%s/%d, %s: %s", id, m.Node, flow.MarkText(heddlev1.Mark(m.Mark)), m.MarkReason)
		if err := db.New(tx).AddAudit(ctx, db.AddAuditParams{Action: "delete marked flow", Note: note, Author: author}); err != nil {
			return removed, err
		}
	}
	held, failed := unique.Forget(ctx, tx, []uid.Workflow{id})
	if failed != nil || held {
		return removed, failed
	}
	return removed, err
}

// removeWorkflows removes ended graphs whose rows of workflows are locked, and
// answers with the number of their jobs.
func removeWorkflows(ctx context.Context, tx pgx.Tx, ids []uid.Workflow) (int64, error) {
	if err := removeStructure(ctx, tx, ids); err != nil {
		return 0, err
	}
	return removeHistory(ctx, tx, ids)
}

// removeStructure removes what is not partitioned.
func removeStructure(ctx context.Context, tx pgx.Tx, ids []uid.Workflow) error {
	batch := &create.Pipe{}
	q := db.New(batch)
	var err error
	for _, remove := range []func(context.Context, []uid.Workflow) error{
		q.RemoveWorkflows, q.RemoveBatches, q.RemoveGroups, q.RemoveGroupEdges, q.RemoveGroupRanges,
		q.RemoveAppendKeys, q.RemoveCascades, q.RemoveSignals, q.RemoveLinks, q.RemoveLeftOut,
	} {
		err = errors.Join(err, remove(ctx, ids))
	}
	if err != nil {
		return err
	}
	return tx.SendBatch(ctx, &batch.Batch).Close()
}

// removeHistory removes ended jobs and what hangs on them.
func removeHistory(ctx context.Context, tx pgx.Tx, ids []uid.Workflow) (int64, error) {
	all := tables.SpanOf(ids)
	removed, err := db.New(tx).RemoveFinishedJobs(ctx, db.RemoveFinishedJobsParams(all))
	if err != nil {
		return 0, err
	}
	batch := &create.Pipe{}
	q := db.New(batch)
	err = errors.Join(q.RemovePayloads(ctx, db.RemovePayloadsParams(all)), q.RemoveAttempts(ctx, db.RemoveAttemptsParams(all)),
		q.RemoveEdges(ctx, db.RemoveEdgesParams(all)), q.RemoveAudit(ctx, ids), q.RemoveSteps(ctx, ids), q.ForgetKeyed(ctx, ids),
		q.RemoveLogs(ctx, db.RemoveLogsParams(all)), q.RemoveProgress(ctx, db.RemoveProgressParams(all)), q.RemoveReadTokens(ctx, ids),
		q.RemoveTags(ctx, db.RemoveTagsParams(all)))
	if err != nil {
		return 0, err
	}
	return removed, tx.SendBatch(ctx, &batch.Batch).Close()
}
