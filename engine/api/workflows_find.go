package api

import (
	"context"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/api/wire"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Find returns the run that holds a unique key. If none does, it returns the newest run that had it.
func (s *workflowService) Find(ctx context.Context, req *connect.Request[heddlev1.FindRequest]) (*connect.Response[heddlev1.FindResponse], error) {
	if err := wire.RequiredText("unique", req.Msg.GetUnique()); err != nil {
		return nil, err
	}
	run, holds, err := s.reach.findRun(ctx, req.Msg.GetUnique())
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.FindResponse{WorkflowId: run.String(), Holds: holds}), nil
}
