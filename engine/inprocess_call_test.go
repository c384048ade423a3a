package engine

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
)

// callOf makes a call that needs no connection.
func callOf(ctx context.Context, m *inProcessTransport, h http.HandlerFunc) (status int, body string, err error) {
	handler := http.Handler(h)
	m.directHandler.Store(&handler)
	req, _ := http.NewRequestWithContext(ctx, http.MethodPost, "https://elsewhere/service/Method", strings.NewReader("question"))
	req.Header.Set("Content-Type", "application/proto")
	res, err := m.client.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer res.Body.Close()
	answer, err := io.ReadAll(res.Body)
	return res.StatusCode, res.Header.Get("Said") + string(answer), err
}

// dyingLeader is an http.RoundTripper whose connection breaks after the headers of the response.
type dyingLeader struct{}

func (dyingLeader) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(iotest.ErrReader(io.ErrUnexpectedEOF))}, nil
}

// A call within the process behaves like one over a connection.
func TestCallsWithoutAConnection(t *testing.T) {
	type callersKey struct{}
	for name, play := range map[string]func(t *testing.T, m *inProcessTransport){
		"the handler sees the request, and none of the caller's values": func(t *testing.T, m *inProcessTransport) {
			status, body, err := callOf(context.WithValue(t.Context(), callersKey{}, 1), m, func(w http.ResponseWriter, r *http.Request) {
				if r.Context().Value(callersKey{}) != nil {
					t.Error("the handler has the caller's context")
				}
				w.Header().Set("Said", r.URL.String()+" ")
				w.WriteHeader(http.StatusConflict)
				_, _ = io.Copy(w, r.Body)
			})
			if status != http.StatusConflict || body != "/service/Method question" || err != nil {
				t.Errorf("%d, %q, %v", status, body, err)
			}
		},
		"a caller that gives up does not wait for the handler": func(t *testing.T, m *inProcessTransport) {
			ctx, giveUp := context.WithCancel(t.Context())
			returned := make(chan struct{})
			_, _, err := callOf(ctx, m, func(_ http.ResponseWriter, r *http.Request) {
				giveUp()
				<-r.Context().Done()
				<-returned
			})
			close(returned)
			if !errors.Is(err, context.Canceled) {
				t.Error(err)
			}
		},
		"the stop ends a call": func(t *testing.T, m *inProcessTransport) {
			returned := make(chan struct{})
			_, _, err := callOf(t.Context(), m, func(_ http.ResponseWriter, r *http.Request) {
				m.cancelCalls()
				<-r.Context().Done()
				<-returned
			})
			close(returned)
			if err == nil || errors.Is(err, context.Canceled) {
				t.Errorf("%v, want an error that is not the caller's own", err)
			}
		},
		"a forwarded response that is cut off is an error": func(t *testing.T, m *inProcessTransport) {
			proxy := &httputil.ReverseProxy{Rewrite: func(*httputil.ProxyRequest) {}, Transport: dyingLeader{}}
			if status, body, err := callOf(t.Context(), m, proxy.ServeHTTP); err == nil {
				t.Errorf("got the status %d and the body %q, want an error", status, body)
			}
		},
		"a panic does not end the program": func(t *testing.T, m *inProcessTransport) {
			if _, _, err := callOf(t.Context(), m, func(http.ResponseWriter, *http.Request) { panic("broken") }); err == nil || !strings.Contains(err.Error(), "broken") {
				t.Error(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var m inProcessTransport
				m.init(slog.Default(), new(atomic.Int32))
				defer m.cancelCalls()
				play(t, &m)
			})
		})
	}
}
