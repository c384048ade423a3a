package api

import (
	"context"
	"errors"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/api/wire"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// LastResult returns a result of the last successful run of a leased job's schedule. The request names no other run,
// so the lease is all the right that it needs.
func (s *workerService) LastResult(ctx context.Context, req *connect.Request[heddlev1.LastResultRequest]) (*connect.Response[heddlev1.LastResultResponse], error) {
	m := req.Msg
	lease, err := s.checkRoundLease(ctx, m.GetSession(), m.GetLease())
	if err != nil {
		return nil, err
	}
	if err := errors.Join(wire.RequiredText("kind", m.GetKind()), wire.OptionalText("name", m.GetName())); err != nil {
		return nil, err
	}
	return respond(s.commander.LastResult(ctx, lease, m.GetKind(), m.GetName()))
}
