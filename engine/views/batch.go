package views

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// These constants bound what is shown of a batch. ratePeriod is the period over which its rate is measured.
const (
	maxNestedBatches = 1000
	maxBlockers      = 20
	ratePeriod       = time.Minute
)

// Batch returns one batch with its nested batches, its parents and continuations, and the jobs
// that hold it up. Node 0 is the root.
func (v *Views) Batch(ctx context.Context, id uid.Workflow, node int32) (*heddlev1.BatchServiceGetResponse, error) {
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	resp, err := v.readBatch(ctx, id, node)
	if err != nil {
		return nil, fmt.Errorf("batch %s/%d: %w", id, node, err)
	}
	return resp, nil
}

func (v *Views) readBatch(ctx context.Context, id uid.Workflow, node int32) (*heddlev1.BatchServiceGetResponse, error) {
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	w, row, err := v.readBatchRow(ctx, id, node)
	if err != nil {
		return nil, err
	}
	b := batchFromRow(row)
	if node != 0 {
		paths, err := v.readBatchPaths(ctx, []db.Batch{*row})
		if err != nil {
			return nil, err
		}
		b.Path = paths[0]
	}
	resp := &heddlev1.BatchServiceGetResponse{Batch: &heddlev1.BatchOf{
		WorkflowId:     id.String(),
		Workflow:       textOrEmpty(w.Name),
		CreatedAt:      tables.ProtoTimeOfColumn(w.CreatedAt),
		Batch:          b,
		WorkflowPaused: w.Flags&tables.FlagPaused != 0,
	}}
	if node != 0 {
		relatives, err := v.readRelatives(ctx, uid.Job{Workflow: id, Node: node})
		if err != nil {
			return nil, err
		}
		resp.Before = relatives.Before
		resp.After = relatives.After
		resp.BeforeTotal = relatives.BeforeTotal
		resp.AfterTotal = relatives.AfterTotal
		resp.Reasons, err = v.explainOrder(ctx, uid.Job{Workflow: id, Node: node})
		if err != nil {
			return nil, err
		}
	}
	if node == 0 && row.State != tables.StateEnded && w.Flags&tables.FlagDisordered != 0 {
		resp.Reasons, err = v.explainCompensatedWaiters(ctx, id)
		if err != nil {
			return nil, err
		}
	}
	if node == 0 && row.State != tables.StateEnded {
		trials, err := v.explainTrials(ctx, id)
		if err != nil {
			return nil, err
		}
		resp.Reasons = append(resp.Reasons, trials...)
	}
	nested, err := v.readDB.NestedBatches(ctx, db.NestedBatchesParams{
		WorkflowID: id,
		Lo:         row.Lo,
		Hi:         row.Hi,
		Batch:      node,
		MaxRows:    maxNestedBatches,
	})
	if err != nil {
		return nil, err
	}
	inner, err := v.batchesFromRows(ctx, nested)
	if err != nil {
		return nil, err
	}
	for _, b := range inner {
		resp.Nested = append(resp.Nested, b.Batch)
	}
	if row.State != tables.StateEnded {
		if err := v.showBatchProgress(ctx, row, resp, now); err != nil {
			return nil, err
		}
	}
	resp.Blockers, err = v.readBlockers(ctx, row, now)
	if err == nil {
		err = v.showOrigins(ctx, resp.GetBlockers()...)
	}
	return resp, err
}

// readBatchRow reads the rows of a batch and its workflow. Node 0 is the root.
func (v *Views) readBatchRow(ctx context.Context, id uid.Workflow, node int32) (*db.Workflow, *db.Batch, error) {
	w, err := v.readDB.FindWorkflow(ctx, id)
	switch {
	case err != nil:
		return nil, nil, err
	case len(w) == 0:
		return nil, nil, fmt.Errorf("%w: the workflow is a single job without a graph", model.ErrNotFound)
	case node == 0:
		return &w[0], rootBatch(&w[0]), nil
	}
	rows, err := v.readDB.GetBatch(ctx, db.GetBatchParams{WorkflowID: id, Node: node})
	if err != nil || len(rows) == 0 {
		return nil, nil, cmp.Or(err, model.ErrNotFound)
	}
	return &w[0], &rows[0], nil
}

// rootBatch converts the row of a workflow to that of its root batch.
func rootBatch(w *db.Workflow) *db.Batch {
	return &db.Batch{
		WorkflowID:       w.ID,
		Lo:               1,
		Hi:               w.NextNode - 1,
		State:            w.State,
		Outcome:          w.Outcome,
		Flags:            w.Flags &^ tables.FlagPaused,
		Total:            w.Total,
		Succeeded:        w.Succeeded,
		Failed:           w.Failed,
		Cancelled:        w.Cancelled,
		Skipped:          w.Skipped,
		ToleranceCount:   w.ToleranceCount,
		TolerancePercent: w.TolerancePercent,
		Details:          w.Details,
		Name:             w.Name,
		StartedAt:        w.CreatedAt,
		FinishedAt:       w.FinishedAt,
	}
}

// showBatchProgress counts the open members of a batch by state, and estimates its rate and the time that is left.
func (v *Views) showBatchProgress(ctx context.Context, row *db.Batch, resp *heddlev1.BatchServiceGetResponse, now time.Time) error {
	c := resp.Batch.Batch.Members
	jobs, err := v.readDB.BatchJobCounts(ctx, db.BatchJobCountsParams{
		WorkflowID: row.WorkflowID,
		Lo:         row.Lo,
		Hi:         row.Hi,
		Batch:      row.Node,
		Now:        tables.TimeParam(now),
		Leased:     v.leasedNodes(row.WorkflowID),
	})
	if err != nil {
		return err
	}
	for _, n := range jobs {
		tables.AddToCounts(c, heddlev1.State(n.State), n.Jobs)
	}
	batches, err := v.readDB.NestedCounts(ctx, db.NestedCountsParams{WorkflowID: row.WorkflowID, Lo: row.Lo, Hi: row.Hi, Batch: row.Node})
	if err != nil {
		return err
	}
	for _, n := range batches {
		tables.AddToCounts(c, tables.BatchState(n.State, 0), n.Batches)
	}
	if err := v.countItems(ctx, []db.Batch{*row}, []*heddlev1.Batch{resp.Batch.Batch}, now); err != nil {
		return err
	}
	ended, err := v.readDB.EndedSince(ctx, db.EndedSinceParams{
		WorkflowID: row.WorkflowID,
		Lo:         row.Lo,
		Hi:         row.Hi,
		Batch:      row.Node,
		Since:      tables.TimeParam(now.Add(-ratePeriod)),
	})
	if err != nil {
		return err
	}
	period := ratePeriod
	if row.StartedAt.Valid {
		period = min(max(now.Sub(row.StartedAt.Time), time.Second), ratePeriod)
	}
	if ended > 0 {
		resp.Rate = float64(ended) / period.Seconds()
		open := c.Total - c.Succeeded - c.Failed - c.Cancelled - c.Skipped
		resp.Left = durationpb.New(time.Duration(float64(open) / resp.Rate * float64(time.Second)))
	}
	return nil
}

// readBlockers returns the jobs that hold up a batch, including those in nested batches. The failed
// ones come first. While the batch is running, those that have been due longest follow.
func (v *Views) readBlockers(ctx context.Context, row *db.Batch, now time.Time) ([]*heddlev1.Job, error) {
	if row.State == tables.StateEnded && dag.Outcome(row.Outcome) == dag.Succeeded {
		return nil, nil
	}
	nodes, err := v.readDB.FailedWithin(ctx, db.FailedWithinParams{
		WorkflowID: row.WorkflowID,
		Lo:         row.Lo,
		Hi:         row.Hi,
		Batch:      row.Node,
		MaxRows:    maxBlockers,
	})
	if err != nil {
		return nil, err
	}
	if row.State == tables.StateReleased && len(nodes) < maxBlockers {
		waiting, err := v.readDB.WaitingWithin(ctx, db.WaitingWithinParams{
			WorkflowID: row.WorkflowID,
			Lo:         row.Lo,
			Hi:         row.Hi,
			Batch:      row.Node,
			MaxRows:    int32(maxBlockers - len(nodes)),
		})
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, waiting...)
	}
	keys := make([]paging.Key, len(nodes))
	for i, n := range nodes {
		keys[i] = paging.Key{ID: row.WorkflowID, Node: n}
	}
	if len(keys) == 0 {
		return nil, nil
	}
	rows, err := readJobRows(ctx, v.readDB, keys)
	if err != nil {
		return nil, err
	}
	var jobs []*heddlev1.Job
	for _, k := range slices.Compact(keys) {
		if rows[k] == nil {
			continue
		}
		job, err := v.jobFromRow(ctx, rows[k], now)
		if err != nil {
			return nil, err
		}
		jobs = append(jobs, job)
	}
	return jobs, v.showTroubles(ctx, jobs...)
}
