package heddle

import (
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync/atomic"
	"syscall"
	"testing"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// breaking is a connection that is reset under the first calls, as by an
// engine that was killed, and works then.
type breaking struct {
	resets atomic.Int32
	next   connect.HTTPClient
}

func (b *breaking) Do(req *http.Request) (*http.Response, error) {
	if b.resets.Add(-1) >= 0 {
		return nil, &url.Error{Op: "Post", URL: req.URL.String(), Err: &net.OpError{Op: "read", Net: "tcp", Err: syscall.ECONNRESET}}
	}
	return b.next.Do(req)
}

// Connect calls a reset connection cancelled. Nobody has cancelled: the call is
// repeated, and where it may not be, the engine is unavailable.
func TestResetConnection(t *testing.T) {
	p := newPeer()
	c, _, stop := serve(t, ClientConfig{}, p)
	defer stop()
	broken := &breaking{next: c.http}
	cfg := c.cfg
	cfg.HTTPClient = broken
	patient, err := NewClient(cfg)
	if err != nil {
		t.Fatal(err)
	}
	broken.resets.Store(2)
	if _, err := patient.Submit(t.Context(), greet.Job("x")); err != nil {
		t.Errorf("submit over a connection that was reset: %v", err)
	}
	cfg.RetryFor = -1
	hasty, err := NewClient(cfg)
	if err != nil {
		t.Fatal(err)
	}
	broken.resets.Store(1)
	if _, err := hasty.Submit(t.Context(), greet.Job("x")); !errors.Is(err, ErrUnavailable) {
		t.Errorf("submit without repeats over a connection that was reset: %v", err)
	}
	reset := connect.NewError(connect.CodeCanceled, &net.OpError{Op: "read", Net: "tcp", Err: syscall.ECONNRESET})
	if rpc.CanRetry(reset, rpc.OnceOnly) {
		t.Error("a call that may have happened is repeated, though it must happen once only")
	}
}

// An engine that dies in the middle of a response is unavailable. A call that is unsafe to repeat is sent only once.
func TestInterruptedResponse(t *testing.T) {
	responses := map[int]string{http.StatusOK: "application/proto", http.StatusNotFound: "application/json"}
	for status, contentType := range responses {
		for _, http2 := range []bool{false, true} {
			var requests atomic.Int32
			server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				requests.Add(1)
				_, _ = io.Copy(io.Discard, r.Body)
				w.Header().Set("Content-Type", contentType)
				w.WriteHeader(status)
				_, _ = io.WriteString(w, "{")
				_ = http.NewResponseController(w).Flush()
				panic(http.ErrAbortHandler)
			}))
			server.EnableHTTP2 = http2
			server.StartTLS()
			t.Cleanup(server.Close)
			client, err := NewClient(ClientConfig{Addrs: []string{server.URL}, HTTPClient: server.Client()})
			if err != nil {
				t.Fatal(err)
			}
			err = client.Run("0199a0b0-0000-7000-8000-000000000001").Delete(t.Context())
			if !errors.Is(err, ErrUnavailable) || requests.Load() != 1 {
				t.Errorf("status %d, HTTP/2 %v: %v after %d requests, want ErrUnavailable after one", status, http2, err, requests.Load())
			}
			client.Close()
		}
	}
}
