package views

import (
	"context"
	"fmt"
	"slices"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/internal/targets"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/target"
	"github.com/heddle-io/heddle/internal/uid"
)

// runKeys has the unique keys of runs. People know a run by its key, so an id is the last resort.
type runKeys map[uid.Workflow]string

// readRunKeys reads the keys of the runs of some jobs. It leaves out the runs that the caller may not see.
func (v *Views) readRunKeys(ctx context.Context, jobs []uid.Job) (runKeys, error) {
	visible, err := v.visibleJobs(ctx, jobs)
	if err != nil || len(visible) == 0 {
		return nil, err
	}
	ids := make([]uid.Workflow, len(visible))
	for i, job := range visible {
		ids[i] = job.Workflow
	}
	rows, err := v.readDB.KeysOfRuns(ctx, ids)
	if err != nil {
		return nil, fmt.Errorf("read the unique keys of %d runs: %w", len(ids), err)
	}
	keys := make(runKeys, len(rows))
	for _, r := range rows {
		keys[r.WorkflowID] = r.Key
	}
	return keys, nil
}

// visibleJobs returns those of some jobs of other runs that the caller may learn of. A submitter learns of none.
func (v *Views) visibleJobs(ctx context.Context, jobs []uid.Job) ([]uid.Job, error) {
	if len(jobs) == 0 || access.From(ctx).IsRestricted() && scopeOf(ctx).IsZero() {
		return nil, nil
	}
	return v.jobsOfRunsInScope(ctx, jobs)
}

// nameOf returns what people call the run of a job.
func (k runKeys) nameOf(job uid.Job) *heddlev1.RunName {
	return &heddlev1.RunName{Id: targets.FormatID(job.Workflow, job.Node), Name: target.RunName(job.Workflow.String(), k[job.Workflow])}
}

// keyFields fills in the unique keys of other runs. It maps each field to the id of a run or job, as the API writes it.
type keyFields map[*string]string

// fill writes the keys into those fields that are still empty.
func (f keyFields) fill(ctx context.Context, v *Views) error {
	jobOf := map[*string]uid.Job{}
	var jobs []uid.Job
	for field, id := range f {
		if job, ok := target.ParseID(id); ok && *field == "" {
			jobOf[field] = job
			jobs = append(jobs, job)
		}
	}
	keys, err := v.readRunKeys(ctx, jobs)
	for field, job := range jobOf {
		*field = keys[job.Workflow]
	}
	return err
}

// runsOfTarget returns the name of a target's run, or nothing while that run is not known.
func runsOfTarget(t *heddlev1.Target) []*heddlev1.RunName {
	node, ok := target.ParseID(t.GetId())
	if !ok {
		return nil
	}
	run := node.Workflow.String()
	return []*heddlev1.RunName{{Id: run, Name: target.RunName(run, t.GetUnique())}}
}

// appendRun adds a run unless one of that name is there.
func appendRun(runs []*heddlev1.RunName, run *heddlev1.RunName) []*heddlev1.RunName {
	if slices.ContainsFunc(runs, func(r *heddlev1.RunName) bool { return r.GetName() == run.GetName() }) {
		return runs
	}
	return append(runs, run)
}
