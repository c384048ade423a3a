package api

import (
	"context"
	"slices"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/access"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
)

// Sessions knows the workers that are connected.
type Sessions interface {
	// Sessions returns the open sessions, sorted by id, each with some of its running jobs. If only
	// is not 0, it returns just the session with that id, with all of its running jobs. A caller with a
	// scope gets only the sessions that poll one of its queues, without their other queues and the jobs
	// of those. The kinds, the slots and the number of running jobs are those of the whole worker.
	Sessions(ctx context.Context, only uint64) ([]*heddlev1.Session, error)
}

// sessionService implements the SessionService, by which people inspect and drain workers.
type sessionService struct {
	sessions  Sessions
	commander Commander
}

var _ heddlev1connect.SessionServiceHandler = (*sessionService)(nil)

// List returns the open sessions, or one of them.
func (s *sessionService) List(ctx context.Context, req *connect.Request[heddlev1.SessionServiceListRequest]) (*connect.Response[heddlev1.SessionServiceListResponse], error) {
	all, err := s.sessions.Sessions(ctx, req.Msg.GetSession())
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.SessionServiceListResponse{Sessions: all}), nil
}

// Drain tells a worker to take no more jobs, and to stop once its running ones have ended.
func (s *sessionService) Drain(ctx context.Context, req *connect.Request[heddlev1.SessionServiceDrainRequest]) (*connect.Response[heddlev1.SessionServiceDrainResponse], error) {
	if err := s.checkScope(ctx, req.Msg.GetSession()); err != nil {
		return nil, err
	}
	if err := s.commander.Drain(ctx, req.Msg.GetSession()); err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.SessionServiceDrainResponse{}), nil
}

// checkScope refuses a caller with a scope, unless the worker of a session polls nothing but its queues.
func (s *sessionService) checkScope(ctx context.Context, session uint64) error {
	caller := scopedCaller{Caller: access.From(ctx)}
	if caller.Scope.IsZero() {
		return nil
	}
	withoutScope := access.With(ctx, access.Caller{Name: caller.Name, Role: caller.Role})
	found, err := s.sessions.Sessions(withoutScope, session)
	for _, worker := range found {
		isOutside := func(queue string) bool { return !caller.Scope.HasQueue(queue) }
		if worker.GetId() == session && (len(worker.GetQueues()) == 0 || slices.ContainsFunc(worker.GetQueues(), isOutside)) {
			return caller.deny("so it cannot drain a worker that serves other queues; use a token with a wider scope")
		}
	}
	return err
}
