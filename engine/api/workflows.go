package api

import (
	"context"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api/wire"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
)

// workflowService is the WorkflowService.
type workflowService struct {
	waitingHandlers waitingHandlers
	ownership       ownershipGuard
	errors          errorInterceptor
	limits          wire.Limits
	scheduler       Scheduler
	reader          Reader
	ids             IDs
	pages           Pages
	submitter       Submitter
	commander       Commander
	flows           Flows
	ends            Ends
	watcher         Watcher
}

var _ heddlev1connect.WorkflowServiceHandler = (*workflowService)(nil)

// Get shows one workflow.
func (s *workflowService) Get(ctx context.Context, req *connect.Request[heddlev1.GetRequest]) (*connect.Response[heddlev1.GetResponse], error) {
	id, err := wire.WorkflowID("workflow_id", req.Msg.GetWorkflowId())
	if err != nil {
		return nil, err
	}
	w, err := s.reader.Workflow(ctx, id)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.GetResponse{Workflow: w}), nil
}

// List pages through workflows.
func (s *workflowService) List(ctx context.Context, req *connect.Request[heddlev1.ListRequest]) (*connect.Response[heddlev1.ListResponse], error) {
	m := req.Msg
	var err error
	m.PageSize, err = checkPageSize(m.GetPageSize())
	if err != nil {
		return nil, err
	}
	if err := checkStates(m.GetStates()); err != nil {
		return nil, err
	}
	if err := wire.Key("name", m.GetName()); err != nil {
		return nil, err
	}
	res, err := s.reader.Workflows(ctx, m)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(res), nil
}

// Graph shows the cards of the graph view.
func (s *workflowService) Graph(ctx context.Context, req *connect.Request[heddlev1.GraphRequest]) (*connect.Response[heddlev1.GraphResponse], error) {
	id, err := wire.WorkflowID("workflow_id", req.Msg.GetWorkflowId())
	if err != nil {
		return nil, err
	}
	cards := req.Msg.GetMaxCards()
	if cards == 0 {
		cards = defaultCards
	}
	if err := wire.Between("max_cards", cards, 1, maxCards); err != nil {
		return nil, err
	}
	res, err := s.reader.Graph(ctx, id, int(cards))
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(res), nil
}

// Nodes pages through the nodes of a workflow.
func (s *workflowService) Nodes(ctx context.Context, req *connect.Request[heddlev1.NodesRequest]) (*connect.Response[heddlev1.NodesResponse], error) {
	m := req.Msg
	id, err := wire.WorkflowID("workflow_id", m.GetWorkflowId())
	if err != nil {
		return nil, err
	}
	m.PageSize, err = checkPageSize(m.GetPageSize())
	if err != nil {
		return nil, err
	}
	if err := checkStates(m.GetStates()); err != nil {
		return nil, err
	}
	batch := dag.NoBatch
	if m.GetBatch() != "" {
		batch, err = s.resolveBatch(ctx, id, "batch", m.GetBatch())
		if err != nil {
			return nil, err
		}
	}
	res, err := s.reader.Nodes(ctx, id, batch, m)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(res), nil
}

// Results streams the results of a job or of the jobs in a batch. A page is
// held back until the next one comes: only then, or at the end, is it known
// whether the path names a batch.
func (s *workflowService) Results(ctx context.Context, req *connect.Request[heddlev1.ResultsRequest], stream *connect.ServerStream[heddlev1.ResultsResponse]) error {
	m := req.Msg
	id, err := wire.WorkflowID("workflow_id", m.GetWorkflowId())
	if err != nil {
		return err
	}
	from, err := wire.Node("from_node", m.GetFromNode())
	if err != nil {
		return err
	}
	if err := wire.Path("path", m.GetPath()); err != nil {
		return err
	}
	var held []*heddlev1.Result
	isBatch, err := s.reader.Results(ctx, id, from, m.GetPath(), func(next []*heddlev1.Result) error {
		if len(held) > 0 {
			if err := stream.Send(&heddlev1.ResultsResponse{Results: held, Batch: true}); err != nil {
				return err
			}
		}
		held = append([]*heddlev1.Result(nil), next...)
		return nil
	})
	if err != nil {
		return err
	}
	return stream.Send(&heddlev1.ResultsResponse{Results: held, Batch: isBatch})
}
