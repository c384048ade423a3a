package api

import (
	"context"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api/wire"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
)

// Live provides the numbers that an open admin page keeps up to date. A heddlev1.View says which
// numbers a page wants, and a heddlev1.Sight has their values at one moment. The handlers check
// each view before they pass it on.
type Live interface {
	// Look returns the values of a view. They may be a moment old.
	Look(ctx context.Context, view *heddlev1.View) (*heddlev1.Sight, error)
	// Watch sends the values of a view at once and after each change, until ctx ends or send fails.
	Watch(ctx context.Context, view *heddlev1.View, send func(*heddlev1.Sight) error) error
	// NoteCommand says that an operator may have changed something, so that idle streams read again.
	NoteCommand()
}

// commandNotifier returns an interceptor that calls Live.NoteCommand after each method that only operators may call.
func commandNotifier(live Live) connect.UnaryInterceptorFunc {
	return func(next connect.UnaryFunc) connect.UnaryFunc {
		return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
			res, err := next(ctx, req)
			if err == nil && methods[req.Spec().Procedure].permission == forOperators {
				live.NoteCommand()
			}
			return res, err
		}
	}
}

// liveService implements the LiveService.
type liveService struct {
	live    Live
	cluster Cluster // may be nil
}

var _ heddlev1connect.LiveServiceHandler = (*liveService)(nil)

// Look returns the current values of a view.
func (s *liveService) Look(ctx context.Context, req *connect.Request[heddlev1.LiveServiceLookRequest]) (*connect.Response[heddlev1.LiveServiceLookResponse], error) {
	view, err := checkView(ctx, req.Msg.GetView())
	if err != nil {
		return nil, err
	}
	if s.cluster != nil && view.GetOverview() { // "heddle status" looks only once, so it cannot wait for a later check of Postgres and the members
		s.cluster.Status(ctx)
	}
	sight, err := s.live.Look(ctx, view)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.LiveServiceLookResponse{Sight: sight}), nil
}

// Watch streams the values of a view whenever they change.
func (s *liveService) Watch(ctx context.Context, req *connect.Request[heddlev1.LiveServiceWatchRequest], stream *connect.ServerStream[heddlev1.LiveServiceWatchResponse]) error {
	view, err := checkView(ctx, req.Msg.GetView())
	if err != nil {
		return err
	}
	return s.live.Watch(ctx, view, func(sight *heddlev1.Sight) error {
		return stream.Send(&heddlev1.LiveServiceWatchResponse{Sight: sight})
	})
}

// checkView checks a view and fills in its defaults. A request without a view gets an empty one,
// which stands for the totals and the health that every page shows.
func checkView(ctx context.Context, v *heddlev1.View) (*heddlev1.View, error) {
	if v == nil {
		return &heddlev1.View{}, nil
	}
	if caller := (scopedCaller{Caller: access.From(ctx)}); v.GetOverview() && caller.Scope.Tenant() != "" {
		return nil, caller.deny("so it cannot see the overview, whose counts include all tenants; list the tenant's jobs and workflows instead, or use a token without a tenant")
	}
	if v.GetWorkflowId() != "" {
		if _, err := wire.WorkflowID("view.workflow_id", v.GetWorkflowId()); err != nil {
			return nil, err
		}
	}
	if v.GetMaxCards() == 0 {
		v.MaxCards = defaultCards
	}
	return v, wire.Between("view.max_cards", v.GetMaxCards(), 1, maxCards)
}
