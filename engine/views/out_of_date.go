package views

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/internal/outofdate"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// The overview finds up to maxRepairedRuns in the newest maxRepairEntries of the audit log, and examines the first
// maxRepairedGraphs graphs among them.
const (
	maxRepairEntries  = 20_000
	maxRepairedRuns   = 500
	maxRepairedGraphs = 20
)

// OutOfDateRuns returns the IDs of the recently repaired runs in the caller's scope that have out-of-date results.
func (v *Views) OutOfDateRuns(ctx context.Context) (ids []string, err error) {
	runs, err := v.recentlyRepairedRuns(ctx)
	if err != nil {
		return nil, err
	}
	runs, err = outofdate.Among(ctx, v.readDB, runs, maxRepairedGraphs)
	if err != nil {
		return nil, fmt.Errorf("find out-of-date results: %w", err)
	}
	for _, run := range runs {
		ids = append(ids, run.String())
	}
	return ids, nil
}

// IncompleteRuns returns the recently repaired runs in the caller's scope that have incomplete compensation or cleanup.
func (v *Views) IncompleteRuns(ctx context.Context) (incomplete []*heddlev1.Workflow, err error) {
	runs, err := v.recentlyRepairedRuns(ctx)
	if err == nil {
		runs, err = outofdate.Affected(ctx, v.readDB, runs...)
	}
	if err != nil {
		return nil, err
	}
	for _, id := range runs[:min(len(runs), maxRepairedGraphs)] {
		w, err := v.readIncomplete(ctx, id)
		if err != nil {
			return nil, fmt.Errorf("find incomplete work of %s: %w", id, err)
		}
		if len(w.GetIncomplete()) > 0 {
			incomplete = append(incomplete, &heddlev1.Workflow{Id: w.GetId(), Name: w.GetName(), Incomplete: w.GetIncomplete()})
		}
	}
	return incomplete, nil
}

// readIncomplete reads a workflow as far as showIncomplete needs it. It returns nil if the workflow was deleted.
func (v *Views) readIncomplete(ctx context.Context, id uid.Workflow) (*heddlev1.Workflow, error) {
	row, err := v.readDB.GetWorkflow(ctx, id)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	sums, _, err := v.readBatchSums(ctx, []uid.Workflow{id})
	if err != nil {
		return nil, err
	}
	w := workflowFromRow(&row, sumOf(sums, id))
	return w, v.showIncomplete(ctx, &row, w)
}

// recentlyRepairedRuns returns the runs in the caller's scope that were repaired during the last day, latest first.
func (v *Views) recentlyRepairedRuns(ctx context.Context) ([]uid.Workflow, error) {
	runs, err := v.readDB.RecentlyRepairedRuns(ctx, db.RecentlyRepairedRunsParams{MaxEntries: maxRepairEntries, MaxRows: maxRepairedRuns})
	if err != nil {
		return nil, fmt.Errorf("list repaired runs: %w", err)
	}
	if scopeOf(ctx).IsZero() {
		return runs, nil
	}
	isInScope, err := v.runsInScope(ctx, runs)
	return slices.DeleteFunc(runs, func(run uid.Workflow) bool { return !isInScope[run] }), err
}

// showOutOfDate sets the fields of a workflow that list its out-of-date results.
func (v *Views) showOutOfDate(ctx context.Context, id uid.Workflow, w *heddlev1.Workflow) error {
	if w.GetNodes() <= 1 {
		return nil
	}
	found, err := outofdate.Find(ctx, v.readDB, id)
	for _, n := range found.Nodes {
		w.OutOfDate = append(w.OutOfDate, n.Node)
		w.OutOfDatePaths = append(w.OutOfDatePaths, n.Path)
	}
	w.OutOfDateCalls, w.MoreOutOfDate = found.Calls, found.More
	return err
}

// showIfOutOfDate sets OutOfDate of a job.
func (v *Views) showIfOutOfDate(ctx context.Context, id uid.Job, job *heddlev1.Job) error {
	mayHaveResult := job.GetState() == heddlev1.State_STATE_SUCCEEDED || job.GetState() == heddlev1.State_STATE_SKIPPED
	if !mayHaveResult || job.GetReleasedBy() == 0 && id.Node == 1 && job.GetKind() != model.KindEnded {
		return nil
	}
	isPossible, err := v.readDB.MayBeOutOfDate(ctx, db.MayBeOutOfDateParams{ID: id.Workflow, Node: id.Node})
	if err != nil || !isPossible {
		return err
	}
	found, err := outofdate.Find(ctx, v.readDB, id.Workflow)
	job.OutOfDate = slices.ContainsFunc(found.Nodes, func(n outofdate.Node) bool { return n.Node == id.Node })
	return err
}
