package views

import (
	"context"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
	"github.com/heddle-io/heddle/internal/uid"
)

// uncountRecords takes the jobs that keep templates and left-out rows out of the counts of a list. One that has failed
// or waits for a worker stays, as it does in a list of jobs.
func (v *Views) uncountRecords(ctx context.Context, rows []db.Workflow, shown []*heddlev1.Workflow) error {
	routes, err := v.readInternalRoutes(ctx)
	params := db.RecordCountsParams{FirstStages: builtin.FirstStages, Template: builtin.TemplateName, LeftOut: builtin.LeftOutPrefix}
	for route, kind := range routes {
		if kind == builtin.RecordKind {
			params.Routes = append(params.Routes, route)
		}
	}
	if err != nil || len(params.Routes) == 0 {
		return err
	}
	countsOf := map[uid.Workflow][]*heddlev1.Counts{}
	for i := range rows {
		params.Ids = append(params.Ids, rows[i].ID)
		countsOf[rows[i].ID] = []*heddlev1.Counts{shown[i].GetJobs(), shown[i].GetCurrent().GetJobs()}
	}
	params.First, params.Last = tables.BoundsOf(params.Ids)
	records, err := v.readDB.RecordCounts(ctx, params)
	for _, r := range records {
		for _, counts := range countsOf[r.WorkflowID] {
			byOutcome := map[dag.Outcome]*int64{0: &counts.Blocked, dag.Succeeded: &counts.Succeeded, dag.Cancelled: &counts.Cancelled, dag.Skipped: &counts.Skipped}
			if count := byOutcome[dag.Outcome(r.Outcome)]; count != nil {
				*count = max(*count-r.Jobs, 0) // The open jobs of a large workflow are only in its total.
				counts.Total -= r.Jobs
			}
		}
	}
	return err
}
