package api

import (
	"context"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Mosaic shows the states of a card's members.
func (s *workflowService) Mosaic(ctx context.Context, req *connect.Request[heddlev1.MosaicRequest]) (*connect.Response[heddlev1.MosaicResponse], error) {
	return respondForWorkflow(ctx, req.Msg.GetWorkflowId(), req.Msg, s.pages.Mosaic)
}

// Members pages through a card's members.
func (s *workflowService) Members(ctx context.Context, req *connect.Request[heddlev1.MembersRequest]) (*connect.Response[heddlev1.MembersResponse], error) {
	if err := checkStates(req.Msg.GetStates()); err != nil {
		return nil, err
	}
	return respondForWorkflow(ctx, req.Msg.GetWorkflowId(), req.Msg, s.pages.Members)
}

// Lineage shows what a node stands on and what stands on it.
func (s *workflowService) Lineage(ctx context.Context, req *connect.Request[heddlev1.LineageRequest]) (*connect.Response[heddlev1.LineageResponse], error) {
	return respondForWorkflow(ctx, req.Msg.GetWorkflowId(), req.Msg, s.pages.Lineage)
}

// CriticalPath shows what the workflow's end waited for.
func (s *workflowService) CriticalPath(ctx context.Context, req *connect.Request[heddlev1.CriticalPathRequest]) (*connect.Response[heddlev1.CriticalPathResponse], error) {
	return respondForWorkflow(ctx, req.Msg.GetWorkflowId(), req.Msg, s.pages.CriticalPath)
}

// Timeline shows when the nodes ran.
func (s *workflowService) Timeline(ctx context.Context, req *connect.Request[heddlev1.TimelineRequest]) (*connect.Response[heddlev1.TimelineResponse], error) {
	return respondForWorkflow(ctx, req.Msg.GetWorkflowId(), req.Msg, s.pages.TimelineOf)
}

// Events pages through what happened.
func (s *workflowService) Events(ctx context.Context, req *connect.Request[heddlev1.EventsRequest]) (*connect.Response[heddlev1.EventsResponse], error) {
	return respondForWorkflow(ctx, req.Msg.GetWorkflowId(), req.Msg, s.pages.Events)
}
