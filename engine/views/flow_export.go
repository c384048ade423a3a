package views

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/engine/internal/flows"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// exportPageBytes is roughly the size of a page of open flows.
const exportPageBytes = 2 << 20

// OpenFlows pages through the flows that have not ended, each with all that its next round would read.
// Each page is read in a short snapshot of its own.
func (v *Views) OpenFlows(ctx context.Context, req *heddlev1.FlowServiceExportRequest) (*heddlev1.FlowServiceExportResponse, error) {
	size, err := paging.Size(req.GetPageSize())
	if err != nil {
		return nil, err
	}
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	live, err := v.withLiveRuns(ctx, &heddlev1.Selection{Filter: req.GetFilter()}, nil)
	if err != nil {
		return nil, err
	}
	f, err := v.openFlowsFilter(ctx, live.GetFilter())
	if err != nil {
		return nil, err
	}
	found, err := v.findJobs(ctx, f, req.GetPageToken(), int(size))
	if err != nil {
		return nil, fmt.Errorf("find open flows: %w", err)
	}
	found.truncate(f, countRowsWhoseArgsFit(found.rows))
	open, err := v.readOpenFlows(ctx, f, found)
	if err != nil {
		return nil, fmt.Errorf("export flows: %w", err)
	}
	return &heddlev1.FlowServiceExportResponse{Flows: open, NextPageToken: found.token, Now: timestamppb.New(now)}, nil
}

// openFlowsFilter parses a filter, and narrows it to the flows that have not ended.
func (v *Views) openFlowsFilter(ctx context.Context, asked *heddlev1.JobFilter) (*jobFilter, error) {
	if err := checkFilter(asked); err != nil {
		return nil, err
	}
	narrowed := proto.CloneOf(cmp.Or(asked, &heddlev1.JobFilter{}))
	if narrowed.Kind != nil && !strings.HasPrefix(narrowed.GetKind(), flow.Prefix) {
		narrowed.Kind = new(flow.Prefix + narrowed.GetKind())
	}
	req := &heddlev1.JobServiceListRequest{Filter: narrowed}
	unknownKey := false
	if narrowed.Unique != nil {
		runs, err := runsWithUniqueKey(ctx, v.readDB, narrowed.GetUnique())
		if err != nil {
			return nil, fmt.Errorf("find the run of unique key %q: %w", narrowed.GetUnique(), err)
		}
		narrowed.Unique = nil
		unknownKey = len(runs) == 0
		if !unknownKey {
			req.WorkflowId = new(runs[0].ID.String())
		}
	}
	f, err := v.newJobFilter(ctx, req)
	if err != nil {
		return nil, err
	}
	if !f.states.Open() || f.asksForEndTime() {
		return nil, tables.Invalid("the filter selects only finished jobs, but only open flows can be replayed; omit the states and the finish time from the filter")
	}
	routes, err := v.readDB.FlowRoutes(ctx, flow.Prefix)
	if err != nil {
		return nil, fmt.Errorf("find the kinds of flows: %w", err)
	}
	routes = slices.DeleteFunc(routes, func(route int32) bool { return !f.allowsRoute(route) })
	f.states.Outcomes = 0
	f.anyRoute = false
	f.routes = routes
	f.matchesNothing = f.matchesNothing || unknownKey || len(routes) == 0
	return f, nil
}

// readOpenFlows reads the flows that a search has found. If some do not fit into the page, it
// truncates found, so that the next page begins with them.
func (v *Views) readOpenFlows(ctx context.Context, f *jobFilter, found *foundJobs) ([]*heddlev1.OpenFlow, error) {
	// Anybody can submit a plain job with the kind of a flow.
	found.rows = slices.DeleteFunc(found.rows, func(r jobRow) bool { return r.Flags&tables.FlagFlow == 0 })
	if len(found.rows) == 0 {
		return nil, nil
	}
	ids := make([]uid.Job, len(found.rows))
	for i, row := range found.rows {
		ids[i] = uid.Job{Workflow: row.WorkflowID, Node: row.Node}
	}
	states, paths, err := v.readRoundStates(ctx, ids)
	if err != nil {
		return nil, err
	}
	found.truncate(f, len(states))
	jobs := make([]*heddlev1.Job, len(states))
	for i := range jobs {
		jobs[i], err = v.jobFromRow(ctx, &found.rows[i], f.now)
		if err != nil {
			return nil, err
		}
	}
	if err := v.showWorkflowsAndKeys(ctx, found.rows, jobs); err != nil {
		return nil, err
	}
	const wholeArgs = true
	if err := v.showArgs(ctx, jobs, wholeArgs); err != nil {
		return nil, err
	}
	open := make([]*heddlev1.OpenFlow, len(jobs))
	for i, job := range jobs {
		lease, err := leaseFor(&found.rows[i], job, states[i].GetNowUs())
		if err != nil {
			return nil, err
		}
		open[i] = &heddlev1.OpenFlow{
			Id:     job.GetId(),
			Unique: cmp.Or(job.GetUnique(), job.GetWorkflowUnique()),
			Path:   paths[i],
			Job:    lease,
			State:  states[i],
		}
	}
	return open, nil
}

// readRoundStates reads the state that the next round would get, and the path, for as many of the flows as fit into a page.
func (v *Views) readRoundStates(ctx context.Context, ids []uid.Job) ([]*heddlev1.FlowState, []*string, error) {
	// The connections of the views plan each statement every time that it runs. These statements run
	// once for each flow, and planning them takes far longer than running them.
	if err := v.readDB.SetPlanCacheMode(ctx, "force_generic_plan"); err != nil {
		return nil, nil, err
	}
	states, err := flows.ReadMany(ctx, v.snapshotTx, ids, exportPageBytes)
	if err != nil {
		return nil, nil, err
	}
	paths, err := flows.Paths(ctx, v.snapshotTx, ids[:len(states)])
	if err != nil {
		return nil, nil, err
	}
	return states, paths, v.readDB.SetPlanCacheMode(ctx, "force_custom_plan")
}

// leaseFor returns what a worker would be handed for the next round of a flow.
func leaseFor(row *jobRow, job *heddlev1.Job, nowUs int64) (*heddlev1.Lease, error) {
	lease := &heddlev1.Lease{
		WorkflowId:  row.WorkflowID[:],
		Node:        row.Node,
		Kind:        job.GetKind(),
		Queue:       job.GetQueue(),
		Name:        row.Name,
		Args:        job.GetArgs(),
		Attempt:     int32(row.Attempt) + 1,
		MaxAttempts: int32(row.MaxAttempts),
		Priority:    int32(row.Priority),
		Batch:       job.GetBatch(),
		Lone:        row.Batch < 0,
		CreatedUs:   uid.Time(row.WorkflowID).UnixMicro(),
		RunAtUs:     nowUs,
		Flow:        true,
		Options:     &heddlev1.JobOptions{},
	}
	if job.GetRunAt() != nil {
		lease.RunAtUs = job.GetRunAt().AsTime().UnixMicro()
	}
	// The options are decoded from the row, since those of job lack the stamp for the idempotency key.
	if err := proto.Unmarshal(row.Opts, lease.Options); err != nil {
		return nil, fmt.Errorf("options of job %s: %w", job.GetId(), err)
	}
	return lease, nil
}
