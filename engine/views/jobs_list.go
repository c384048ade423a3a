package views

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// Jobs returns a page of the jobs that match a request. If the request asks only for jobs that
// failed, were cancelled or were skipped, the one that ended last comes first. With ByDue, jobs whose
// time has not come are sorted by when they are due, if the filter and their count allow it. Otherwise open and
// ended jobs are merged, by workflow and node, newest first. The jobs of one workflow can also be asked for in an Order.
//
// A search has a time budget, so a page may be short or empty and still have a next one.
// SearchedBackTo then says how far the search went. A token continues after the last row of its
// page, even if that job has ended meanwhile.
func (v *Views) Jobs(ctx context.Context, req *heddlev1.JobServiceListRequest) (*heddlev1.JobServiceListResponse, error) {
	size, err := paging.Size(req.GetPageSize())
	if err != nil {
		return nil, err
	}
	f, err := v.newJobFilter(ctx, req) // before the snapshot, since it may load the cards of a graph
	if err != nil {
		return nil, err
	}
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	var found *foundJobs
	if asksByDue(req, f) {
		found, err = v.findByDue(ctx, f, req.GetPageToken(), int(size))
	}
	byDue := found != nil
	if !byDue && err == nil {
		found, err = v.findJobs(ctx, f, req.GetPageToken(), int(size))
	}
	if err != nil {
		return nil, fmt.Errorf("list jobs: %w", err)
	}
	if req.GetWithArgs() {
		found.truncate(f, countRowsWhoseArgsFit(found.rows))
	}
	resp := &heddlev1.JobServiceListResponse{NextPageToken: found.token, ByDue: byDue}
	for i := range found.rows {
		job, err := v.jobFromRow(ctx, &found.rows[i], f.now)
		if err != nil {
			return nil, fmt.Errorf("list jobs: %w", err)
		}
		resp.Jobs = append(resp.Jobs, job)
	}
	if err := v.showWorkflowsAndKeys(ctx, found.rows, resp.Jobs); err != nil {
		return nil, fmt.Errorf("list jobs: %w", err)
	}
	if err := v.showLastErrors(ctx, found.rows, resp.Jobs); err != nil {
		return nil, fmt.Errorf("list jobs: %w", err)
	}
	if err := errors.Join(v.showTroubles(ctx, resp.Jobs...), v.showOrigins(ctx, resp.Jobs...), v.showTolerated(ctx, found.rows, resp.Jobs)); err != nil {
		return nil, fmt.Errorf("list jobs: %w", err)
	}
	if err := v.showArgs(ctx, resp.Jobs, req.GetWithArgs()); err != nil {
		return nil, fmt.Errorf("list jobs: %w", err)
	}
	if found.token != "" && len(found.rows) < int(size) && !byDue {
		resp.SearchedBackTo = tables.ProtoTime(found.searchedBackTo)
	}
	return resp, nil
}

// JobsByID returns jobs without their arguments, results and attempts. It leaves out ids that do not exist.
func (v *Views) JobsByID(ctx context.Context, ids []uid.Job) (map[uid.Job]*heddlev1.Job, error) {
	jobs := make(map[uid.Job]*heddlev1.Job, len(ids))
	if len(ids) == 0 {
		return jobs, nil
	}
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	keys := make([]paging.Key, len(ids))
	for i, id := range ids {
		keys[i] = paging.Key{ID: id.Workflow, Node: id.Node}
	}
	rows, err := readJobRows(ctx, v.readDB, keys)
	if err != nil {
		return nil, fmt.Errorf("read jobs: %w", err)
	}
	for k, row := range rows {
		jobs[uid.Job{Workflow: k.ID, Node: k.Node}], err = v.jobFromRow(ctx, row, now)
		if err != nil {
			return nil, err
		}
	}
	return jobs, nil
}

// showWorkflowsAndKeys fills in the names of the jobs' workflows, the unique keys of both, and the live
// runs of flows that have continued. rows[i] is the row of jobs[i].
func (v *Views) showWorkflowsAndKeys(ctx context.Context, rows []jobRow, jobs []*heddlev1.Job) error {
	ids := make([]uid.Workflow, len(rows))
	keys := uniqueKeyFields{}
	for i := range rows {
		ids[i] = rows[i].WorkflowID
		keys.add(ids[i], rows[i].Flags, &jobs[i].Unique)
	}
	named, err := v.workflowNames(ctx, ids)
	for i, id := range ids {
		jobs[i].Workflow = named[id].Name
		if rows[i].Batch >= 0 {
			keys.add(id, named[id].Flags, &jobs[i].WorkflowUnique)
		}
	}
	return errors.Join(err, keys.fill(ctx, v.readDB), v.showLiveRuns(ctx, rows, jobs))
}

// workflowNames returns the names and flags of workflows. The ids of lone jobs have none, and are left out.
func (v *Views) workflowNames(ctx context.Context, ids []uid.Workflow) (map[uid.Workflow]db.WorkflowNamesRow, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	found, err := v.readDB.WorkflowNames(ctx, slices.Compact(slices.Clone(ids)))
	names := make(map[uid.Workflow]db.WorkflowNamesRow, len(found))
	for _, w := range found {
		names[w.ID] = w
	}
	return names, err
}
