package heddle

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// tiring has an open workflow that never ends. It describes the workflow once, and is too slow
// after that.
type tiring struct {
	*peer
	gets atomic.Int32
}

func (*tiring) Wait(ctx context.Context, req *connect.Request[heddlev1.WaitRequest]) (*connect.Response[heddlev1.WaitResponse], error) {
	select {
	case <-time.After(req.Msg.GetTimeout().AsDuration()):
		return connect.NewResponse(&heddlev1.WaitResponse{}), nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (p *tiring) Get(ctx context.Context, _ *connect.Request[heddlev1.GetRequest]) (*connect.Response[heddlev1.GetResponse], error) {
	if p.gets.Add(1) > 1 {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return connect.NewResponse(&heddlev1.GetResponse{Workflow: &heddlev1.Workflow{State: heddlev1.State_STATE_RUNNING, Open: true}}), nil
}

// If the engine does not say in time why a wait ends, the error has the reason that it gave before.
func TestWaitKeepsTheLastReason(t *testing.T) {
	for _, want := range []error{context.DeadlineExceeded, context.Canceled} {
		synctest.Test(t, func(t *testing.T) {
			p := &tiring{peer: newPeer()}
			c, _, stop := serveAll(t, ClientConfig{}, p)
			defer stop()
			ctx, cancel := context.WithTimeout(t.Context(), 12*time.Second)
			defer cancel()
			if errors.Is(want, context.Canceled) {
				time.AfterFunc(6*time.Second, cancel)
			}
			_, err := c.Run("x").Wait(ctx)
			if !errors.Is(err, want) || !strings.Contains(err.Error(), "the workflow is open") || p.gets.Load() < 2 {
				t.Errorf("%v, after %d questions", err, p.gets.Load())
			}
		})
	}
}
