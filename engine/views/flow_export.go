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

// exportBytes is about how much a page of open flows holds.
const exportBytes = 2 << 20

// OpenFlows pages through the flows that have not ended, each with all that its next round would read.
// A page is one short snapshot.
func (v *Views) OpenFlows(ctx context.Context, req *heddlev1.FlowServiceExportRequest) (*heddlev1.FlowServiceExportResponse, error) {
	size, err := paging.Size(req.GetPageSize())
	if err != nil {
		return nil, err
	}
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	v, done, err := v.still(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	live, err := v.onLiveRuns(ctx, &heddlev1.Selection{Filter: req.GetFilter()}, nil)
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
	found.cut(f, fitArgs(found.rows))
	open, err := v.readOpenFlows(ctx, f, found)
	if err != nil {
		return nil, fmt.Errorf("export flows: %w", err)
	}
	return &heddlev1.FlowServiceExportResponse{Flows: open, NextPageToken: found.token, Now: timestamppb.New(now)}, nil
}

// openFlowsFilter narrows a filter to the flows that have not ended.
func (v *Views) openFlowsFilter(ctx context.Context, asked *heddlev1.JobFilter) (*jobFilter, error) {
	if err := checkFilter(asked); err != nil {
		return nil, err
	}
	m := proto.CloneOf(cmp.Or(asked, &heddlev1.JobFilter{}))
	if m.Kind != nil && !strings.HasPrefix(m.GetKind(), flow.Prefix) {
		m.Kind = new(flow.Prefix + m.GetKind())
	}
	req, unknownKey := &heddlev1.JobServiceListRequest{Filter: m}, false
	if m.Unique != nil {
		runs, err := withKey(ctx, v.rdb, m.GetUnique())
		if err != nil {
			return nil, fmt.Errorf("find the run of unique key %q: %w", m.GetUnique(), err)
		}
		m.Unique, unknownKey = nil, len(runs) == 0
		if !unknownKey {
			req.WorkflowId = new(runs[0].ID.String())
		}
	}
	f, err := v.jobFilter(ctx, req)
	if err != nil {
		return nil, err
	}
	if !f.states.Open() || f.ofEnded() {
		return nil, tables.Invalid("the filter selects only jobs that have ended, but only open flows have a next round; leave out the states and the time of the end")
	}
	routes, err := v.rdb.FlowRoutes(ctx, flow.Prefix)
	if err != nil {
		return nil, fmt.Errorf("find the kinds of flows: %w", err)
	}
	if !f.anyRoute {
		routes = slices.DeleteFunc(routes, func(route int32) bool { return !slices.Contains(f.routes, route) })
	}
	f.states.Outcomes, f.anyRoute, f.routes = 0, false, routes
	f.nothing = f.nothing || unknownKey || len(routes) == 0
	return f, nil
}

// readOpenFlows reads the flows that were found. It leaves those to the next page that do not fit.
func (v *Views) readOpenFlows(ctx context.Context, f *jobFilter, found *foundJobs) ([]*heddlev1.OpenFlow, error) {
	// Anybody can submit a plain job with the kind of a flow.
	found.rows = slices.DeleteFunc(found.rows, func(r viewRow) bool { return r.Flags&tables.FlagFlow == 0 })
	if len(found.rows) == 0 {
		return nil, nil
	}
	ids := make([]uid.Job, len(found.rows))
	for i, row := range found.rows {
		ids[i] = uid.Job{Workflow: row.WorkflowID, Node: row.Node}
	}
	states, paths, err := v.readAsRounds(ctx, ids)
	if err != nil {
		return nil, err
	}
	found.cut(f, len(states))
	jobs := make([]*heddlev1.Job, len(states))
	for i := range jobs {
		jobs[i], err = v.viewJob(ctx, &found.rows[i], f.now)
		if err != nil {
			return nil, err
		}
	}
	if err := v.nameWorkflows(ctx, found.rows, jobs); err != nil {
		return nil, err
	}
	if err := v.showArgs(ctx, jobs, true); err != nil {
		return nil, err
	}
	open := make([]*heddlev1.OpenFlow, len(jobs))
	for i, job := range jobs {
		lease, err := leaseFor(&found.rows[i], job, states[i].GetNowUs())
		if err != nil {
			return nil, err
		}
		open[i] = &heddlev1.OpenFlow{Id: job.GetId(), Unique: cmp.Or(job.GetUnique(), job.GetWorkflowUnique()), Path: paths[i], Job: lease, State: states[i]}
	}
	return open, nil
}

// readAsRounds returns the states and paths of as many of these flows as fit into a page.
func (v *Views) readAsRounds(ctx context.Context, ids []uid.Job) ([]*heddlev1.FlowState, []*string, error) {
	// The views plan every statement anew. These run once for each flow, and planning them takes far longer than running them.
	if err := v.rdb.SetPlanCacheMode(ctx, "force_generic_plan"); err != nil {
		return nil, nil, err
	}
	states, err := flows.ReadMany(ctx, v.moment, ids, exportBytes)
	if err != nil {
		return nil, nil, err
	}
	paths, err := flows.Paths(ctx, v.moment, ids[:len(states)])
	if err != nil {
		return nil, nil, err
	}
	return states, paths, v.rdb.SetPlanCacheMode(ctx, "force_custom_plan")
}

// leaseFor returns what a worker would be handed for the next round of a flow.
func leaseFor(row *viewRow, job *heddlev1.Job, nowUs int64) (*heddlev1.Lease, error) {
	lease := &heddlev1.Lease{
		WorkflowId: row.WorkflowID[:], Node: row.Node, Kind: job.GetKind(), Queue: job.GetQueue(), Name: row.Name, Args: job.GetArgs(),
		Attempt: int32(row.Attempt) + 1, MaxAttempts: int32(row.MaxAttempts), Priority: int32(row.Priority), Batch: job.GetBatch(), Lone: row.Batch < 0,
		CreatedUs: uid.Time(row.WorkflowID).UnixMicro(), RunAtUs: nowUs, Flow: true, Options: &heddlev1.JobOptions{},
	}
	if job.GetRunAt() != nil {
		lease.RunAtUs = job.GetRunAt().AsTime().UnixMicro()
	}
	// The options of job lack the stamp of the idempotency key.
	if err := proto.Unmarshal(row.Opts, lease.Options); err != nil {
		return nil, fmt.Errorf("options of job %s: %w", job.GetId(), err)
	}
	return lease, nil
}
