package api

import (
	"net/http"
	"testing"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/test/await"
)

// During an upgrade, the leader may not know what a new node is asked. If the node can answer
// by itself, it does.
func TestLeaderOfAnEarlierRelease(t *testing.T) {
	asked := make(chan struct{}, 1)
	follower, _ := pair(t, func(_ *node, s *http.Server) {
		next := s.Handler
		s.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != heddlev1connect.QueueServiceListProcedure {
				next.ServeHTTP(w, r)
				return
			}
			asked <- struct{}{}
			_ = connect.NewErrorWriter().Write(w, r, connect.NewError(connect.CodeUnimplemented, nil))
		})
	})
	res, err := dial(t, follower.URL).queues.List(t.Context(), connect.NewRequest(&heddlev1.QueueServiceListRequest{}))
	if err != nil || len(res.Msg.GetQueues()) != 1 {
		t.Errorf("%v, %v", res, err)
	}
	await.Receive(t, "the question arrives", asked)
}
