package views

import (
	"context"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// minFailuresOfRun is how many failures of a run are examined although other runs have used up thresholds.FailuresOfRuns.
const minFailuresOfRun = 1000

// showFailures sets OnHold and Current.Tolerated of workflows whose executions are known.
func (v *Views) showFailures(ctx context.Context, ids []uid.Workflow, own map[uid.Workflow]ownBatches, workflows []*heddlev1.Workflow) error {
	params := db.FailedJobGroupsOfRunsParams{MaxGroups: int32(v.thresholds.MaxFailures)}
	byID := map[uid.Workflow]*heddlev1.Workflow{}
	budget := int64(v.thresholds.FailuresOfRuns)
	for i, w := range workflows {
		failed := w.GetCurrent().GetJobs().GetFailed()
		if failed == 0 || w.GetFlow() || w.GetNodes() == 1 {
			continue
		}
		isTooMany := failed > budget || failed > int64(params.MaxGroups)
		if isTooMany && w.GetState() == heddlev1.State_STATE_SUCCEEDED {
			w.Current.Tolerated = failed // this also counts the rare failure that must be repaired regardless, as of a cleanup job
			continue
		}
		byID[ids[i]] = w
		params.Ids = append(params.Ids, ids[i])
		params.AreSmall = append(params.AreSmall, w.GetNodes() <= v.thresholds.SmallRunNodes)
		params.MaxJobs = append(params.MaxJobs, int32(max(budget, minFailuresOfRun)))
		budget -= failed
	}
	if len(byID) == 0 {
		return nil
	}
	params.First, params.Last = tables.BoundsOf(params.Ids)
	groups, err := v.readDB.FailedJobGroupsOfRuns(ctx, params)
	if err != nil {
		return err
	}
	groups = slices.DeleteFunc(groups, func(g db.FailedJobGroupsOfRunsRow) bool { return g.Flags&tables.FlagReplaced != 0 })
	fs := &failures{}
	for _, g := range groups {
		fs.all = append(fs.all, firstOfGroup(uid.Job{Workflow: g.ID, Node: g.Node}, g.Batch, g.Flags))
	}
	if err := fs.readTolerance(ctx, v.readDB); err != nil {
		return err
	}
	fs.flagHolds()
	for i, g := range groups {
		w := byID[g.ID]
		w.OnHold = w.GetOnHold() || fs.all[i].isOnHold
		if fs.all[i].isTolerated && own[g.ID].has(g.Batch) {
			w.Current.Tolerated += g.Jobs
		}
	}
	return nil
}

// firstOfGroup returns the failure that stands for a group of the query FailedJobGroups.
func firstOfGroup(job uid.Job, batch, flags int32) failure {
	return failure{job: job, node: nestedNode{container: batch, flags: flags, outcome: dag.Failed}}
}

// RunsOnHold returns those of some runs that are on hold.
func (v *Views) RunsOnHold(ctx context.Context, ids []uid.Workflow) (map[uid.Workflow]bool, error) {
	rows, err := v.readDB.UnsuccessfulGraphsAmong(ctx, ids)
	rows = slices.DeleteFunc(rows, func(w db.Workflow) bool { return w.State == tables.StateEnded })
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	workflows, err := v.workflowsFromRows(ctx, rows)
	isOnHold := map[uid.Workflow]bool{}
	for i, w := range workflows {
		isOnHold[rows[i].ID] = w.GetOnHold()
	}
	return isOnHold, err
}
