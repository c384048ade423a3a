package views

import (
	"context"
	"errors"
	"fmt"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// Workflows returns a page of workflows, newest first. Lone jobs are listed by Jobs. With whole_flows,
// each flow appears once, however many runs it has.
//
// The counts include the jobs that have ended or are running, and the other open jobs only if they
// are few. A search has a time budget, so a page may be short or empty and still have a next one.
func (v *Views) Workflows(ctx context.Context, req *heddlev1.ListRequest) (*heddlev1.ListResponse, error) {
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	size, err := paging.Size(req.GetPageSize())
	if err != nil {
		return nil, err
	}
	at, err := paging.ReadToken(req.GetPageToken(), paging.LastKey)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(tables.CheckText("name", req.GetName(), tables.MaxNameBytes), tables.CheckText("unique", req.GetUnique(), tables.MaxNameBytes)); err != nil {
		return nil, err
	}
	if err := errors.Join(tables.CheckText("tag", req.GetTag(), tables.MaxNameBytes), tables.CheckText("name_start", req.GetNameStart(), tables.MaxNameBytes)); err != nil {
		return nil, err
	}
	if err := errors.Join(tables.CheckText("search", req.GetSearch(), tables.MaxNameBytes), tables.CheckTime("from", req.GetFrom()), tables.CheckTime("to", req.GetTo())); err != nil {
		return nil, err
	}
	found, next, err := v.findWorkflows(ctx, req, at, int(size), paging.Budget)
	if err != nil {
		return nil, fmt.Errorf("list workflows: %w", err)
	}
	resp := &heddlev1.ListResponse{}
	resp.Workflows, err = v.workflowsFromRows(ctx, found)
	if err != nil {
		return nil, fmt.Errorf("list workflows: %w", err)
	}
	if req.GetWithCauses() {
		if err := v.showCausesOfGraphs(ctx, found, resp.GetWorkflows()); err != nil {
			return nil, fmt.Errorf("list workflows: %w", err)
		}
	}
	if req.GetHideInternals() {
		if err := v.uncountRecords(ctx, found, resp.GetWorkflows()); err != nil {
			return nil, fmt.Errorf("list workflows: %w", err)
		}
	}
	if next != nil {
		resp.NextPageToken = paging.Token(*next)
		if len(found) < int(size) {
			resp.SearchedBackTo = tables.ProtoTime(uid.Time(next.ID))
		}
	}
	return resp, nil
}

// workflowsFromRows converts the rows of a list to workflows of the API.
func (v *Views) workflowsFromRows(ctx context.Context, rows []db.Workflow) ([]*heddlev1.Workflow, error) {
	ids := make([]uid.Workflow, len(rows))
	for i := range rows {
		ids[i] = rows[i].ID
	}
	sums, own, err := v.readBatchSums(ctx, ids)
	if err != nil {
		return nil, err
	}
	var shown []*heddlev1.Workflow
	keys := uniqueKeyFields{}
	for i := range rows {
		w := workflowFromRow(&rows[i], sumOf(sums, rows[i].ID))
		keys.add(rows[i].ID, rows[i].Flags, &w.Unique)
		shown = append(shown, w)
	}
	const onlyFlows = true
	return shown, errors.Join(
		v.countOpenJobsOfList(ctx, rows, own, shown),
		v.showExecutions(ctx, ids, own, shown),
		v.showFailures(ctx, ids, own, shown),
		keys.fill(ctx, v.readDB),
		v.showWorkflowTroubles(ctx, ids, shown),
		v.showChains(ctx, ids, shown),
		v.showSchedules(ctx, ids, shown),
		v.showCauses(ctx, ids, shown, onlyFlows),
	)
}

// maxOpenJobsCounted is the number of open jobs up to which a list counts those of a workflow or batch by state.
const maxOpenJobsCounted = 1000

// countOpenJobsOfList adds the running jobs to the counts of the open workflows in a list. It adds the other
// open jobs only for workflows that have few.
func (v *Views) countOpenJobsOfList(ctx context.Context, rows []db.Workflow, own map[uid.Workflow]ownBatches, shown []*heddlev1.Workflow) error {
	now, err := v.clock.Now(ctx)
	if err != nil {
		return err
	}
	var ids []uid.Workflow
	byID := map[uid.Workflow]*heddlev1.Counts{}
	for i := range rows {
		if rows[i].State == tables.StateEnded {
			continue
		}
		c := shown[i].Jobs
		open := c.Total - c.Succeeded - c.Failed - c.Cancelled - c.Skipped
		c.Running = min(int64(len(v.leases().Leased(rows[i].ID))), open)
		if open > 0 && open <= maxOpenJobsCounted {
			ids = append(ids, rows[i].ID)
			byID[rows[i].ID] = c
		}
	}
	if len(ids) == 0 {
		return nil
	}
	counts, err := v.readDB.SomeOpenJobCounts(ctx, db.SomeOpenJobCountsParams{
		Ids:     ids,
		Now:     tables.TimeParam(now),
		MaxRows: 2 * maxOpenJobsCounted,
	})
	if err != nil {
		return err
	}
	for _, n := range counts {
		if own[n.WorkflowID].has(n.Batch) {
			tables.AddToCounts(byID[n.WorkflowID], heddlev1.State(n.State), n.Jobs)
		}
	}
	for _, c := range byID {
		c.Running = min(c.Running, c.Available)
		c.Available -= c.Running
	}
	return nil
}
