package heddle

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/signpost"
)

// doubter cannot say whether it has done what it was asked for.
type doubter struct {
	*peer
	calls atomic.Int32
}

func (d *doubter) Retry(context.Context, *connect.Request[heddlev1.RetryRequest]) (*connect.Response[heddlev1.RetryResponse], error) {
	d.calls.Add(1)
	e := connect.NewError(connect.CodeUnavailable, errors.New("who knows"))
	e.Meta().Set(signpost.Doubt, "1")
	return nil, e
}

// What must not be done twice is not repeated after an answer that leaves open
// whether it was done.
func TestDoubtIsNotRepeated(t *testing.T) {
	d := &doubter{peer: newPeer()}
	c, _, stop := serveAll(t, ClientConfig{RetryFor: time.Second}, d)
	defer stop()
	if _, err := c.Run("x").Retry(t.Context(), RetryOptions{}); !errors.Is(err, ErrUnavailable) || d.calls.Load() != 1 {
		t.Errorf("%v after %d calls", err, d.calls.Load())
	}
}

// Submissions go to the next node when one is gone, and are told as repeats.
func TestSubmitGoesToTheNextNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newPeer(), newPeer()
		c, nets, stop := serve(t, ClientConfig{}, a, b)
		defer stop()
		a.onSubmit = func(ctx context.Context, m *heddlev1.SubmitRequest) (*heddlev1.SubmitResponse, error) {
			nets[0].cut() // it may have been done
			return a.persist(m)
		}
		began := time.Now()
		for range 3 {
			if _, err := c.Submit(t.Context(), greet.Job("x")); err != nil {
				t.Fatal(err)
			}
		}
		if len(a.submits) != 1 || len(b.submits) != 3 || !b.submits[0].GetSubmissions()[0].GetRepeat() || b.submits[0].GetSubmissions()[0].GetId() != a.submits[0].GetSubmissions()[0].GetId() {
			t.Errorf("at the first %v, at the second %v", a.submits, b.submits)
		}
		if d := time.Since(began); d > 10*time.Millisecond {
			t.Errorf("took %v", d)
		}
	})
}
