package views

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/internal/outofdate"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxRepairedRunsListed is how many runs with findings the overview lists.
const maxRepairedRunsListed = 20

// RepairedRuns finds the recently repaired runs in the caller's scope that need more attention.
func (v *Views) RepairedRuns(ctx context.Context) (*model.RepairedRuns, error) {
	runs, hasMore, err := v.recentlyRepairedRuns(ctx)
	if err != nil {
		return nil, err
	}
	found := &model.RepairedRuns{}
	unchecked := int64(len(runs))
	until := time.Now().Add(v.thresholds.RepairedRunsBudget)
	for _, id := range runs {
		if max(len(found.OutOfDate), len(found.Incomplete)) >= maxRepairedRunsListed || time.Now().After(until) {
			break
		}
		results, err := outofdate.Find(ctx, v.readDB, &v.thresholds.Reads, id)
		if err != nil {
			return nil, fmt.Errorf("find out-of-date results of %s: %w", id, err)
		}
		w, err := v.readIncomplete(ctx, id)
		if err != nil {
			return nil, fmt.Errorf("find incomplete work of %s: %w", id, err)
		}
		isOutOfDate, isIncomplete := len(results.Nodes)+len(results.Calls) > 0, len(w.GetIncomplete()) > 0
		if isOutOfDate {
			found.OutOfDate = append(found.OutOfDate, id.String())
		}
		if isIncomplete {
			found.Incomplete = append(found.Incomplete, &heddlev1.Workflow{Id: w.GetId(), Name: w.GetName(), Incomplete: w.GetIncomplete()})
		}
		if (isOutOfDate || !results.More) && (isIncomplete || !w.GetMoreIncomplete()) {
			unchecked--
		}
	}
	if unchecked > 0 || hasMore {
		found.Unchecked = &heddlev1.Count{N: unchecked, More: hasMore}
	}
	return found, nil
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

// recentlyRepairedRuns returns the graphs in the caller's scope that were repaired during the last day, latest first.
// hasMore is true if there may be others.
func (v *Views) recentlyRepairedRuns(ctx context.Context) (runs []uid.Workflow, hasMore bool, err error) {
	runs, err = v.readDB.RecentlyRepairedRuns(ctx, v.thresholds.RepairedRuns)
	if err != nil {
		return nil, false, fmt.Errorf("list repaired runs: %w", err)
	}
	hasMore = len(runs) >= int(v.thresholds.RepairedRuns)
	if scopeOf(ctx).IsZero() {
		return runs, hasMore, nil
	}
	isInScope, err := v.runsInScope(ctx, runs)
	return slices.DeleteFunc(runs, func(run uid.Workflow) bool { return !isInScope[run] }), hasMore, err
}

// showOutOfDate sets the fields of a workflow that list its out-of-date results.
func (v *Views) showOutOfDate(ctx context.Context, id uid.Workflow, w *heddlev1.Workflow) error {
	if w.GetNodes() <= 1 {
		return nil
	}
	found, err := outofdate.Find(ctx, v.readDB, &v.thresholds.Reads, id)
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
	found, err := outofdate.Find(ctx, v.readDB, &v.thresholds.Reads, id.Workflow)
	job.OutOfDate = slices.ContainsFunc(found.Nodes, func(n outofdate.Node) bool { return n.Node == id.Node })
	return err
}
