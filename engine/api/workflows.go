package api

import (
	"cmp"
	"context"
	"sync/atomic"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/internal/campaign/leftout"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
)

// workflowService implements the WorkflowService. This file has its plain reads, and the files
// workflows_*.go have the rest.
type workflowService struct {
	limits          wire.Limits
	ownership       ownershipGuard
	reach           reachGuard
	errors          errorInterceptor // for the errors that a handler converts or logs itself
	waitingHandlers waitingHandlers
	waits           *waitReads
	largeLists      atomic.Int32 // the calls of ListResults that have more than smallListBytes
	scheduler       Scheduler
	reader          Reader
	ids             IDs
	views           Views
	submitter       Submitter
	commander       Commander
	flows           Flows
	ends            Ends
	series          Series
	watcher         Watcher
	campaigns       *campaigns
}

var _ heddlev1connect.WorkflowServiceHandler = (*workflowService)(nil)

// Get returns one workflow.
func (s *workflowService) Get(ctx context.Context, req *connect.Request[heddlev1.GetRequest]) (*connect.Response[heddlev1.GetResponse], error) {
	id, err := wire.WorkflowID("workflow_id", req.Msg.GetWorkflowId())
	if err != nil {
		return nil, err
	}
	workflow, err := s.reader.Workflow(ctx, id)
	if err != nil {
		return nil, err
	}
	res := &heddlev1.GetResponse{Workflow: workflow}
	if req.Msg.GetWithWaiters() {
		err = s.addWaiters(ctx, id, res)
	}
	return respond(res, err)
}

// List returns a page of workflows.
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
	if err := wire.OptionalText("name", m.GetName()); err != nil {
		return nil, err
	}
	res, err := s.reader.Workflows(ctx, m)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(res), nil
}

// Graph returns the cards of a workflow's graph view.
func (s *workflowService) Graph(ctx context.Context, req *connect.Request[heddlev1.GraphRequest]) (*connect.Response[heddlev1.GraphResponse], error) {
	id, err := wire.WorkflowID("workflow_id", req.Msg.GetWorkflowId())
	if err != nil {
		return nil, err
	}
	req.Msg.MaxCards = cmp.Or(req.Msg.GetMaxCards(), defaultCards)
	if err := wire.Between("max_cards", req.Msg.GetMaxCards(), 1, maxCards); err != nil {
		return nil, err
	}
	res, err := s.reader.Graph(ctx, id, req.Msg)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(res), nil
}

// Nodes returns a page of the nodes of a workflow, or of the members of one of its batches.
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
	if n := max(len(m.GetRowKeys()), len(m.GetRowBatches())); n > leftout.MostKeys {
		return nil, wire.Invalid("row_keys or row_batches", "has %d entries, but at most %d are allowed; make several calls", n, leftout.MostKeys)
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
