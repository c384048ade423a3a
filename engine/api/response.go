package api

import (
	"context"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/internal/uid"
)

// respond wraps what a call came to.
func respond[T any](msg *T, err error) (*connect.Response[T], error) {
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(msg), nil
}

// respondFrom answers a request that the read checks itself.
func respondFrom[Q, A any](ctx context.Context, req *connect.Request[Q], read func(context.Context, *Q) (*A, error)) (*connect.Response[A], error) {
	res, err := read(ctx, req.Msg)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(res), nil
}

// respondForWorkflow answers a request about one workflow.
func respondForWorkflow[Q, A any](ctx context.Context, workflow string, req *Q, read func(context.Context, uid.Workflow, *Q) (*A, error)) (*connect.Response[A], error) {
	id, err := wire.WorkflowID("workflow_id", workflow)
	if err != nil {
		return nil, err
	}
	res, err := read(ctx, id, req)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(res), nil
}
