package api

import (
	"cmp"
	"context"
	"slices"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api/wire"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
)

// Kinds keeps the stored defaults of kinds. Only the leader can change them.
type Kinds interface {
	List(ctx context.Context) ([]*heddlev1.StoredKind, error)
	// Put and Delete return once all engines that the leader can reach know of the change.
	Put(ctx context.Context, defaults *heddlev1.KindDefaults) (changed bool, err error)
	Delete(ctx context.Context, kind string) (deleted bool, err error)
	// Reload brings this engine's copy up to date.
	Reload(ctx context.Context) error
}

// kindService implements the KindService.
type kindService struct {
	kinds  Kinds
	limits wire.Limits
}

var _ heddlev1connect.KindServiceHandler = (*kindService)(nil)

// Put replaces the defaults of a kind.
func (s *kindService) Put(ctx context.Context, req *connect.Request[heddlev1.KindServicePutRequest]) (*connect.Response[heddlev1.KindServicePutResponse], error) {
	if err := s.limits.KindDefaults(req.Msg.GetDefaults()); err != nil {
		return nil, wire.Within("defaults", err)
	}
	if caller := scopedCallerOf(ctx, s.limits); !caller.Scope.HasQueue(queueOfDefaults(req.Msg.GetDefaults())) {
		return nil, caller.deny("so it cannot store defaults for the queue %.200q; choose a queue in the token's scope", queueOfDefaults(req.Msg.GetDefaults()))
	}
	changed, err := s.kinds.Put(ctx, req.Msg.GetDefaults())
	return respond(&heddlev1.KindServicePutResponse{Changed: changed}, err)
}

func queueOfDefaults(defaults *heddlev1.KindDefaults) string {
	return cmp.Or(defaults.GetQueue(), wire.DefaultQueue)
}

// List returns the stored defaults whose queues are in the caller's scope.
func (s *kindService) List(ctx context.Context, _ *connect.Request[heddlev1.KindServiceListRequest]) (*connect.Response[heddlev1.KindServiceListResponse], error) {
	all, err := s.kinds.List(ctx)
	scope := access.From(ctx).Scope
	all = slices.DeleteFunc(all, func(k *heddlev1.StoredKind) bool { return !scope.HasQueue(queueOfDefaults(k.GetDefaults())) })
	return respond(&heddlev1.KindServiceListResponse{Kinds: all}, err)
}

// Delete removes the defaults of a kind.
func (s *kindService) Delete(ctx context.Context, req *connect.Request[heddlev1.KindServiceDeleteRequest]) (*connect.Response[heddlev1.KindServiceDeleteResponse], error) {
	if err := wire.RequiredText("kind", req.Msg.GetKind()); err != nil {
		return nil, err
	}
	deleted, err := s.kinds.Delete(ctx, req.Msg.GetKind())
	return respond(&heddlev1.KindServiceDeleteResponse{Deleted: deleted}, err)
}
