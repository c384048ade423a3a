package heddle

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/header"
)

// doubter cannot say whether it has done what it was asked for.
type doubter struct {
	*peer
	calls atomic.Int32
}

func (d *doubter) Retry(context.Context, *connect.Request[heddlev1.RetryRequest]) (*connect.Response[heddlev1.RetryResponse], error) {
	d.calls.Add(1)
	e := connect.NewError(connect.CodeUnavailable, errors.New("who knows"))
	e.Meta().Set(header.Doubt, "1")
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

// A removal whose answer was lost has succeeded if the next try finds nothing to remove.
func TestRemovalWhoseAnswerIsLost(t *testing.T) {
	refuse := func(w http.ResponseWriter, r *http.Request, code connect.Code) {
		_ = connect.NewErrorWriter().Write(w, r, connect.NewError(code, errors.New("no")))
	}
	for name, remove := range map[string]func(*Client, context.Context, string) error{
		"limit": (*Client).DeleteLimit, "closure": (*Client).OpenResource, "schedule": (*Client).DeleteSchedule,
	} {
		for _, c := range []struct {
			first  string
			answer http.HandlerFunc
			want   error
		}{
			{"is cut off", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, nil},
			{"is in doubt", func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set(header.Doubt, "1")
				refuse(w, r, connect.CodeUnavailable)
			}, nil},
			{"does nothing", func(w http.ResponseWriter, r *http.Request) { refuse(w, r, connect.CodeUnavailable) }, ErrNotFound},
			{"finds nothing", func(w http.ResponseWriter, r *http.Request) { refuse(w, r, connect.CodeNotFound) }, ErrNotFound},
		} {
			var calls atomic.Int32
			engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if calls.Add(1) == 1 {
					c.answer(w, r)
					return
				}
				refuse(w, r, connect.CodeNotFound)
			}))
			client, err := NewClient(ClientConfig{Addrs: []string{engine.URL}, HTTPClient: engine.Client()})
			if err != nil {
				t.Fatal(err)
			}
			if err := remove(client, t.Context(), "x"); !errors.Is(err, c.want) {
				t.Errorf("%s, if the first try %s: %v, want %v", name, c.first, err, c.want)
			}
			client.Close()
			engine.Close()
		}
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
		synctest.Wait() // The client has left the first node before that has recorded the call.
		if len(a.submits) != 1 || len(b.submits) != 3 || !b.submits[0].GetSubmissions()[0].GetRepeat() || b.submits[0].GetSubmissions()[0].GetId() != a.submits[0].GetSubmissions()[0].GetId() {
			t.Errorf("at the first %v, at the second %v", a.submits, b.submits)
		}
		if d := time.Since(began); d > 10*time.Millisecond {
			t.Errorf("took %v", d)
		}
	})
}
