package api

import (
	"context"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Mosaic returns the states of the members of a card, one byte for each.
func (s *workflowService) Mosaic(ctx context.Context, req *connect.Request[heddlev1.MosaicRequest]) (*connect.Response[heddlev1.MosaicResponse], error) {
	return respondForWorkflow(ctx, req.Msg.GetWorkflowId(), req.Msg, s.views.Mosaic)
}

// Members returns a page of the members of a card.
func (s *workflowService) Members(ctx context.Context, req *connect.Request[heddlev1.MembersRequest]) (*connect.Response[heddlev1.MembersResponse], error) {
	if err := checkStates(req.Msg.GetStates()); err != nil {
		return nil, err
	}
	return respondForWorkflow(ctx, req.Msg.GetWorkflowId(), req.Msg, s.views.Members)
}

// Lineage returns a node with its ancestors and descendants, laid out as a graph.
func (s *workflowService) Lineage(ctx context.Context, req *connect.Request[heddlev1.LineageRequest]) (*connect.Response[heddlev1.LineageResponse], error) {
	return respondForWorkflow(ctx, req.Msg.GetWorkflowId(), req.Msg, s.views.Lineage)
}

// CriticalPath returns the chain of nodes that released each other, and so determined how long the workflow took.
func (s *workflowService) CriticalPath(ctx context.Context, req *connect.Request[heddlev1.CriticalPathRequest]) (*connect.Response[heddlev1.CriticalPathResponse], error) {
	return respondForWorkflow(ctx, req.Msg.GetWorkflowId(), req.Msg, s.views.CriticalPath)
}

// Timeline returns when the nodes of a workflow ran.
func (s *workflowService) Timeline(ctx context.Context, req *connect.Request[heddlev1.TimelineRequest]) (*connect.Response[heddlev1.TimelineResponse], error) {
	return respondForWorkflow(ctx, req.Msg.GetWorkflowId(), req.Msg, s.views.TimelineOf)
}

// Events returns a page of what has happened in a workflow.
func (s *workflowService) Events(ctx context.Context, req *connect.Request[heddlev1.EventsRequest]) (*connect.Response[heddlev1.EventsResponse], error) {
	return respondForWorkflow(ctx, req.Msg.GetWorkflowId(), req.Msg, s.views.Events)
}
