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
	"github.com/heddle-io/heddle/internal/pace"
)

// RoundTrip implements http.RoundTripper. A call with one message each way goes straight to the engine's
// handler, since HTTP/2 would cost more than most calls do. Streams and the page use a connection.
func (m *memory) RoundTrip(req *http.Request) (*http.Response, error) {
	h := m.handler.Load()
	if h == nil || req.Method != http.MethodPost || req.Header.Get("Content-Type") != "application/proto" || req.ContentLength < 0 {
		return m.wire.RoundTrip(req)
	}
	// As over a connection, the handler sees none of the caller's values, and the caller does not wait for it to give up.
	ctx, cancel := context.WithCancel(access.OfProcess(m.calls, nil))
	defer cancel()
	r, err := received(ctx, req)
	if err != nil {
		return nil, err
	}
	w, done := &answer{header: http.Header{}}, make(chan any, 1)
	go func() {
		pace.GrowStack()
		defer func() { done <- recover() }()
		(*h).ServeHTTP(w, r)
	}()
	select {
	case <-req.Context().Done():
		return nil, req.Context().Err()
	case <-m.calls.Done():
		return nil, errors.New("the engine has stopped")
	case fault := <-done:
		if fault != nil {
			return nil, fmt.Errorf("the engine broke off its answer: %v", fault)
		}
		return w.response(req), nil
	}
}

// CloseIdleConnections is what http.Client calls.
func (m *memory) CloseIdleConnections() { m.wire.CloseIdleConnections() }

// received returns a request as a server sees it. It shares no memory with the caller's.
func received(ctx context.Context, req *http.Request) (*http.Request, error) {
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
	return r.WithContext(ctx), nil
}

// answer is an http.ResponseWriter that keeps what it is given.
type answer struct {
	bytes.Buffer
	header http.Header
	status int
}

func (a *answer) Header() http.Header { return a.header }

func (a *answer) WriteHeader(status int) {
	if a.status == 0 && status >= http.StatusOK {
		a.status = status
	}
}

func (a *answer) response(to *http.Request) *http.Response {
	a.WriteHeader(http.StatusOK)
	return &http.Response{
		Status: fmt.Sprintf("%d %s", a.status, http.StatusText(a.status)), StatusCode: a.status, Proto: "HTTP/2.0", ProtoMajor: 2,
		Header: a.header, Body: io.NopCloser(&a.Buffer), ContentLength: int64(a.Len()), Request: to,
	}
}
