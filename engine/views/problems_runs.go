package views

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxFailedRunNames bounds the entries of Overview.failed_runs.
const maxFailedRunNames = 10

// runFailures summarizes the failures of one run that need a person.
type runFailures struct {
	all      []*failure
	last     *failure
	isOnHold bool
}

// mainCause returns the earliest failure with the most frequent error. In a held run, only those that hold it count.
func (run *runFailures) mainCause() *failure {
	groups, counts := map[*failure]string{}, map[string]int{}
	candidates := slices.DeleteFunc(slices.Clone(run.all), func(f *failure) bool { return f.isOnHold != run.isOnHold })
	for _, f := range candidates {
		groups[f] = tables.ErrorGroup(f.error)
		counts[groups[f]]++
	}
	return slices.MinFunc(candidates, func(a, b *failure) int {
		return cmp.Or(cmp.Compare(counts[groups[b]], counts[groups[a]]), a.last.Compare(b.last))
	})
}

func (fs *failures) byRun() map[uid.Workflow]*runFailures {
	runs := map[uid.Workflow]*runFailures{}
	for i := range fs.all {
		f := &fs.all[i]
		if f.node.outcome != dag.Failed || f.isTolerated {
			continue
		}
		run := runs[f.job.Workflow]
		if run == nil {
			run = &runFailures{last: f}
			runs[f.job.Workflow] = run
		}
		if f.last.After(run.last.last) {
			run.last = f
		}
		run.all = append(run.all, f)
		run.isOnHold = run.isOnHold || f.isOnHold
	}
	return runs
}

// addFailedRuns groups the failed and held workflows by name, and flags the failures in those that it lists.
func (v *Views) addFailedRuns(ctx context.Context, failed *failures, found *model.Problems) error {
	runs := failed.byRun()
	rows, err := v.readFailedRuns(ctx, runs)
	if err != nil || len(rows) == 0 {
		return err
	}
	var ids []uid.Workflow
	var latest []*heddlev1.Workflow
	byName, isListed, keys := map[string]*heddlev1.FailedRuns{}, map[uid.Workflow]bool{}, uniqueKeyFields{}
	for i := range rows {
		row, name := &rows[i], textOrEmpty(rows[i].Name)
		group := byName[name]
		if group == nil && len(ids) < maxFailedRunNames {
			run := runs[row.ID]
			group = &heddlev1.FailedRuns{Latest: run.workflow(row), FailedJobs: &heddlev1.Count{N: int64(len(run.all)), More: failed.failedSearchedTo.After(row.CreatedAt.Time)}}
			found.FailedRuns = append(found.FailedRuns, group)
			ids, latest = append(ids, row.ID), append(latest, group.GetLatest())
			keys.add(row.ID, row.Flags, &group.Latest.Unique)
		}
		byName[name] = group
		if group != nil {
			group.Runs++
			isListed[row.ID] = true
		}
	}
	found.MoreFailedRuns = int32(len(byName) - len(ids))
	for i := range failed.all {
		failed.all[i].isInFailedRun = isListed[failed.all[i].job.Workflow] && !failed.all[i].isTolerated
	}
	return errors.Join(keys.fill(ctx, v.readDB), v.showSchedules(ctx, ids, latest))
}

// readFailedRuns returns those of the runs in the caller's scope that have failed or are held, the latest failure first.
func (v *Views) readFailedRuns(ctx context.Context, runs map[uid.Workflow]*runFailures) ([]db.Workflow, error) {
	if len(runs) == 0 {
		return nil, nil
	}
	rows, err := v.readDB.UnsuccessfulGraphsAmong(ctx, slices.Collect(maps.Keys(runs)))
	rows = slices.DeleteFunc(rows, func(w db.Workflow) bool { return w.State != tables.StateEnded && !runs[w.ID].isOnHold })
	slices.SortStableFunc(rows, func(a, b db.Workflow) int { return runs[b.ID].last.last.Compare(runs[a.ID].last.last) })
	if err != nil || len(rows) == 0 || scopeOf(ctx).IsZero() {
		return rows, err
	}
	ids := make([]uid.Workflow, len(rows))
	for i := range rows {
		ids[i] = rows[i].ID
	}
	isInScope, err := v.runsInScope(ctx, ids)
	return slices.DeleteFunc(rows, func(w db.Workflow) bool { return !isInScope[w.ID] }), err
}

func (run *runFailures) workflow(row *db.Workflow) *heddlev1.Workflow {
	cause := run.mainCause()
	return &heddlev1.Workflow{
		Id:         row.ID.String(),
		Name:       textOrEmpty(row.Name),
		State:      tables.BatchState(row.State, row.Outcome),
		CreatedAt:  tables.ProtoTimeOfColumn(row.CreatedAt),
		FinishedAt: tables.ProtoTimeOfColumn(row.FinishedAt),
		OnHold:     run.isOnHold,
		Error:      shortError(cause.error),
		ErrorJob:   cause.job.String(),
	}
}
