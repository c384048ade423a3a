package api

import (
	"context"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/api/wire"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
)

// batchService implements the BatchService.
type batchService struct {
	views     Views
	backlogs  Backlogs
	scheduler Scheduler
	jobs      *jobService
}

var _ heddlev1connect.BatchServiceHandler = (*batchService)(nil)

// List returns a page of batches.
func (s *batchService) List(ctx context.Context, req *connect.Request[heddlev1.BatchServiceListRequest]) (*connect.Response[heddlev1.BatchServiceListResponse], error) {
	if err := checkStates(req.Msg.GetStates()); err != nil {
		return nil, err
	}
	return respondFrom(ctx, req, s.views.Batches)
}

// Get returns one batch. Node 0 is the workflow itself.
func (s *batchService) Get(ctx context.Context, req *connect.Request[heddlev1.BatchServiceGetRequest]) (*connect.Response[heddlev1.BatchServiceGetResponse], error) {
	id, err := wire.WorkflowID("workflow_id", req.Msg.GetWorkflowId())
	if err != nil {
		return nil, err
	}
	node, err := wire.Node("node", req.Msg.GetNode())
	if err != nil {
		return nil, err
	}
	res, err := s.views.Batch(ctx, id, int32(node))
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(res), nil
}

// Failures groups the failed jobs of a batch by kind and error.
func (s *batchService) Failures(ctx context.Context, req *connect.Request[heddlev1.BatchServiceFailuresRequest]) (*connect.Response[heddlev1.BatchServiceFailuresResponse], error) {
	if _, err := wire.Node("node", req.Msg.GetNode()); err != nil {
		return nil, err
	}
	return respondForWorkflow(ctx, req.Msg.GetWorkflowId(), req.Msg, s.views.BatchFailures)
}
