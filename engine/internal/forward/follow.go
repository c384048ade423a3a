package forward

import (
	"context"
	"net/http"

	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
)

// serveHere answers a call at this engine. leader and changed are the results of Leadership.Leader that led to that decision.
//
// The admin page's stream has no end of its own, and only the leader knows the health of the other engines. So that
// stream is cancelled with ErrLeaderChanged once it could be forwarded, and its caller connects again.
func (h *Handler) serveHere(w http.ResponseWriter, r *http.Request, leader *LeaderLocation, changed <-chan struct{}) {
	if r.URL.Path == heddlev1connect.LiveServiceWatchProcedure {
		ctx, cancel := context.WithCancelCause(r.Context())
		defer cancel(nil)
		go func() {
			h.awaitOtherLeader(ctx, leader, changed)
			cancel(ErrLeaderChanged)
		}()
		r = r.WithContext(ctx)
	}
	h.local.ServeHTTP(w, r)
}

// awaitOtherLeader returns when another engine has become the leader or has become reachable again, or when ctx ends.
func (h *Handler) awaitOtherLeader(ctx context.Context, leader *LeaderLocation, changed <-chan struct{}) {
	for {
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
		previous := leader
		leader, changed = h.config.Leadership.Leader()
		isNew := leader.ForwardURL() != previous.ForwardURL() || previous.Unreachable
		if isNew && leader.ForwardURL() != "" && !leader.Unreachable {
			return
		}
	}
}
