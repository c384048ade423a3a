package api

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/uid"
)

// flowService is the FlowService.
type flowService struct {
	pages     Pages
	flows     Flows
	commander Commander
	limits    wire.Limits
}

var _ heddlev1connect.FlowServiceHandler = (*flowService)(nil)

// Get shows one flow.
func (s *flowService) Get(ctx context.Context, req *connect.Request[heddlev1.FlowServiceGetRequest]) (*connect.Response[heddlev1.FlowServiceGetResponse], error) {
	id, err := wire.JobID("id", req.Msg.GetId())
	if err != nil {
		return nil, err
	}
	res, err := s.pages.Flow(ctx, id, req.Msg)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(res), nil
}

// Runs pages through the runs of a flow.
func (s *flowService) Runs(ctx context.Context, req *connect.Request[heddlev1.FlowServiceRunsRequest]) (*connect.Response[heddlev1.FlowServiceRunsResponse], error) {
	return respondForWorkflow(ctx, req.Msg.GetWorkflowId(), req.Msg, s.pages.FlowRuns)
}

// Export returns a page of open flows, as their next rounds would find them.
func (s *flowService) Export(ctx context.Context, req *connect.Request[heddlev1.FlowServiceExportRequest]) (*connect.Response[heddlev1.FlowServiceExportResponse], error) {
	res, err := s.pages.OpenFlows(ctx, req.Msg)
	if err != nil {
		return nil, err
	}
	for _, open := range res.GetFlows() {
		open.State.MaxBody = int32(min(s.limits.MaxBody, 1<<30))
		open.State.KeepsNotes = s.flows.KeepsNotes()
	}
	return connect.NewResponse(res), nil
}

// Standings counts flows by where they stand.
func (s *flowService) Standings(ctx context.Context, req *connect.Request[heddlev1.FlowServiceStandingsRequest]) (*connect.Response[heddlev1.FlowServiceStandingsResponse], error) {
	res, err := s.pages.Standings(ctx, req.Msg)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(res), nil
}

// maxCallsExplained bounds the calls in the explanation of a flow, those of nested flows included.
const maxCallsExplained = 5

// explainCalls adds why the calls that a flow waits for have not ended. One job answers for a batch.
func (s *jobService) explainCalls(ctx context.Context, flow uid.Job, res *heddlev1.JobServiceExplainResponse, budget *int) error {
	if len(res.GetReasons()) == 0 || res.GetReasons()[0].GetCode() != "flow" {
		return nil
	}
	for _, node := range res.GetReasons()[0].GetNodes() {
		if *budget == 0 {
			break
		}
		*budget--
		name, job, err := s.jobOfCall(ctx, uid.Job{Workflow: flow.Workflow, Node: node})
		if err != nil {
			return err
		} else if job.Node == 0 {
			continue
		}
		call, err := s.explain(ctx, job, budget)
		if err != nil {
			return err
		}
		for _, r := range call.GetReasons() {
			known := slices.ContainsFunc(res.GetReasons(), func(o *heddlev1.Reason) bool { return o.GetText() == r.GetText() })
			if r.GetCode() == "flow" || !known && r.GetCode() != "ended" {
				res.Reasons = append(res.Reasons, &heddlev1.Reason{Code: r.GetCode(), Text: fmt.Sprintf("%q: %s", name, r.GetText()), Nodes: r.GetNodes()})
			}
		}
	}
	return nil
}

// jobOfCall returns the name of a call and its job or, for a batch, the one that has waited longest. That may be none.
func (s *jobService) jobOfCall(ctx context.Context, call uid.Job) (name string, job uid.Job, err error) {
	j, err := s.reader.Job(ctx, call)
	if !errors.Is(err, model.ErrNotFound) {
		return j.GetName(), call, err
	}
	batch, err := s.pages.Batch(ctx, call.Workflow, call.Node)
	if i := slices.IndexFunc(batch.GetBlockers(), func(j *heddlev1.Job) bool { return !hasEnded(j.GetState()) }); i >= 0 {
		job = uid.Job{Workflow: call.Workflow, Node: batch.GetBlockers()[i].GetNode()}
	}
	return batch.GetBatch().GetBatch().GetName(), job, err
}

var errSignalToFlow = fmt.Errorf("%w: a flow takes messages, not signals; use Post, or the command \"heddle post\"", model.ErrRefused)

// explainSignalError explains why a signal has found no node, if that is because its run is a flow.
func (s *workflowService) explainSignalError(ctx context.Context, m *heddlev1.SignalRequest, err error) error {
	id, invalid := wire.WorkflowID("workflow_id", m.GetWorkflowId())
	if invalid != nil || !errors.Is(err, model.ErrNotFound) && (m.GetPath() != "" || m.GetNode() != 0) {
		return err
	}
	if w, unread := s.reader.Workflow(ctx, id); unread == nil && w.GetFlow() {
		return errSignalToFlow
	}
	return err
}
