package views

import (
	"context"
	"maps"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// withoutHandled removes the failed jobs that are no problem, because their flows have continued past them or still may.
func withoutHandled(ctx context.Context, q *db.Queries, rows []jobRow) ([]jobRow, error) {
	nodes := make(map[uid.Job]nestedNode, len(rows))
	for i := range rows {
		nodes[jobIDOf(&rows[i])] = nestedNodeOf(&rows[i])
	}
	around, err := readContainers(ctx, q, nodes)
	return slices.DeleteFunc(rows, func(r jobRow) bool { return around.handling(r.WorkflowID, nestedNodeOf(&r)) != unhandled }), err
}

// ResolvedHolds returns the nodes around some failed jobs that are on hold, although all failures that hold them are resolved.
func (v *Views) ResolvedHolds(ctx context.Context, jobs []model.OperationJob) (resolved []uid.Job, err error) {
	holdersByRun, err := v.holdersAround(ctx, jobs)
	if err != nil {
		return nil, err
	}
	for run, holders := range holdersByRun {
		s := v.newProblemSearch()
		params, position := failedErrorsOf(s.filter), paging.LastEnd
		params.FirstID, params.LastID = run, run
		for more := true; more && len(holders) > 0; s.failed.all = nil {
			more, err = s.readPage(ctx, params, &position)
			if err != nil {
				return nil, err
			}
			for _, f := range slices.DeleteFunc(s.failed.all, func(f failure) bool { return f.isResolved }) {
				for _, holder := range f.holders {
					delete(holders, holder)
				}
			}
		}
		resolved = slices.AppendSeq(resolved, maps.Keys(holders))
	}
	return resolved, nil
}

// countHeldJobs adds to a plan the waiting jobs of the runs that some failed jobs hold. It counts each run once.
func (d *dryRun) countHeldJobs(ctx context.Context, rows []jobRow) error {
	jobs := make([]model.OperationJob, len(rows))
	for i := range rows {
		jobs[i].ID = jobIDOf(&rows[i])
	}
	holdersByRun, err := d.v.holdersAround(ctx, jobs)
	if err != nil {
		return err
	}
	for run := range holdersByRun {
		if d.heldRuns[run] {
			continue
		}
		d.heldRuns[run] = true
		waiting := &model.Preview{Run: run, Selections: []model.JobSelection{{Lo: 1, Hi: maxNode - 1, Batch: -1, Waiting: true}}}
		cards, err := d.v.PlannedCards(ctx, waiting, nil)
		if err != nil {
			return err
		}
		for _, card := range cards {
			d.plan.JobsOfHeldRuns += card.GetJobs()
		}
	}
	return nil
}

// holdersAround returns the nodes that are on hold because of some jobs, by run.
func (v *Views) holdersAround(ctx context.Context, jobs []model.OperationJob) (map[uid.Workflow]map[uid.Job]bool, error) {
	byHolder, err := v.JobsByHolder(ctx, jobs)
	byRun := map[uid.Workflow]map[uid.Job]bool{}
	for holder := range byHolder {
		if byRun[holder.Workflow] == nil {
			byRun[holder.Workflow] = map[uid.Job]bool{}
		}
		byRun[holder.Workflow][holder] = true
	}
	return byRun, err
}

// JobsByHolder returns the nodes that are on hold because of some jobs, each with one of those jobs.
func (v *Views) JobsByHolder(ctx context.Context, jobs []model.OperationJob) (map[uid.Job]model.OperationJob, error) {
	byHolder := map[uid.Job]model.OperationJob{}
	var keys []paging.Key
	for _, job := range jobs {
		if !job.Lone {
			keys = append(keys, paging.Key{ID: job.ID.Workflow, Node: job.ID.Node})
		}
	}
	if len(keys) == 0 {
		return byHolder, nil
	}
	rows, err := readJobRows(ctx, v.readDB, keys)
	if err != nil {
		return nil, err
	}
	fs := &failures{}
	for _, row := range rows {
		if dag.Outcome(row.Outcome) == dag.Failed {
			fs.all = append(fs.all, failure{job: jobIDOf(row), node: nestedNodeOf(row)})
		}
	}
	if err := fs.readTolerance(ctx, v.readDB); err != nil {
		return nil, err
	}
	fs.flagHolds()
	for _, f := range fs.all {
		for _, holder := range f.holders {
			byHolder[holder] = model.OperationJob{ID: f.job}
		}
	}
	return byHolder, nil
}
