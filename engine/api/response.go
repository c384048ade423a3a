package api

import (
	"context"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/internal/uid"
)

// respond returns what a handler has to return: err if there is one, and otherwise msg as the response.
func respond[T any](msg *T, err error) (*connect.Response[T], error) {
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(msg), nil
}

// respondFrom passes a request to read, and responds with the result.
func respondFrom[Req, Res any](ctx context.Context, req *connect.Request[Req], read func(context.Context, *Req) (*Res, error)) (*connect.Response[Res], error) {
	return respond(read(ctx, req.Msg))
}

// respondForWorkflow is like respondFrom, but first parses the id of the workflow that the request is about.
func respondForWorkflow[Req, Res any](ctx context.Context, workflowID string, req *Req, read func(context.Context, uid.Workflow, *Req) (*Res, error)) (*connect.Response[Res], error) {
	id, err := wire.WorkflowID("workflow_id", workflowID)
	if err != nil {
		return nil, err
	}
	return respond(read(ctx, id, req))
}
