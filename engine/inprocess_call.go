package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
)

// RoundTrip implements http.RoundTripper. A call with one message each way goes straight to the engine's
// handler, since HTTP/2 would cost more than most calls do. Streams and the page use a connection.
func (t *inProcessTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	h := t.directHandler.Load()
	isUnaryCall := req.Method == http.MethodPost && req.Header.Get("Content-Type") == "application/proto" && req.ContentLength >= 0
	if h == nil {
		return t.roundTripBeforeStart(req)
	}
	if !isUnaryCall {
		return t.pipeTransport.RoundTrip(req)
	}
	// The call behaves like one over a connection: the handler sees none of the values in the caller's context,
	// and a caller that gives up does not wait for the handler to return.
	ctx, cancel := context.WithCancel(access.OfProcess(t.callsCtx, nil))
	defer cancel()
	r, err := toServerRequest(ctx, req)
	if err != nil {
		return nil, err
	}
	w := &responseRecorder{header: http.Header{}}
	done := make(chan any, 1) // gets the value of the handler's panic, or nil
	go func() {
		pace.GrowStack()
		defer func() { done <- recover() }()
		(*h).ServeHTTP(w, r)
	}()
	select {
	case <-req.Context().Done():
		return nil, req.Context().Err()
	case <-t.callsCtx.Done():
		return nil, errors.New("the engine has stopped")
	case panicked := <-done:
		if panicked != nil {
			return nil, fmt.Errorf("the engine aborted its response: %v", panicked)
		}
		return w.response(req), nil
	}
}

// CloseIdleConnections is called by the method of that name of http.Client.
func (t *inProcessTransport) CloseIdleConnections() { t.pipeTransport.CloseIdleConnections() }

// placeholderServer marks a request as served by a server that recovers from panics. Only then does httputil.ReverseProxy
// abort a response that the leader has cut off. Otherwise the caller would take the truncated response for a success.
var placeholderServer = &http.Server{}

// toServerRequest returns a request as a server sees it. It shares no memory with the caller's.
func toServerRequest(ctx context.Context, req *http.Request) (*http.Request, error) {
	var body bytes.Buffer
	if req.Body != nil {
		defer req.Body.Close()
		if _, err := io.Copy(&body, req.Body); err != nil {
			return nil, err
		}
	}
	r := http.Request{
		Method: req.Method, Host: req.URL.Host, RequestURI: req.URL.RequestURI(), RemoteAddr: "pipe", Proto: "HTTP/2.0", ProtoMajor: 2,
		URL:    &url.URL{Path: req.URL.Path, RawPath: req.URL.RawPath, RawQuery: req.URL.RawQuery},
		Header: req.Header.Clone(), ContentLength: int64(body.Len()), Body: io.NopCloser(&body),
	}
	return r.WithContext(context.WithValue(ctx, http.ServerContextKey, placeholderServer)), nil
}

// responseRecorder is an http.ResponseWriter that collects the response in memory.
type responseRecorder struct {
	bytes.Buffer
	header http.Header
	status int
}

func (w *responseRecorder) Header() http.Header { return w.header }

func (w *responseRecorder) WriteHeader(status int) {
	if w.status == 0 && status >= http.StatusOK {
		w.status = status
	}
}

// response returns what the handler has written, as a client sees it.
func (w *responseRecorder) response(req *http.Request) *http.Response {
	w.WriteHeader(http.StatusOK)
	return &http.Response{
		Status: fmt.Sprintf("%d %s", w.status, http.StatusText(w.status)), StatusCode: w.status, Proto: "HTTP/2.0", ProtoMajor: 2,
		Header: w.header, Body: io.NopCloser(&w.Buffer), ContentLength: int64(w.Len()), Request: req,
	}
}
