package rpc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/google/uuid"

	"github.com/heddle-io/heddle/internal/header"
)

// PartBytes is the most that one request carries where something on the way may
// refuse more: half of what nginx lets through by default.
const PartBytes = 512 << 10

// way is what is known of the way to one host.
type way struct {
	known  atomic.Bool // an answer has come
	http1  atomic.Bool // it came by HTTP/1.1: there may be a proxy, with its limits
	narrow atomic.Bool // a long request was refused
	old    atomic.Bool // the engine takes no parts
}

// send sends a request, in parts if it is long and the way may be too narrow for
// it. The engine puts them together: to it and to the caller it is one call.
func (c *HTTPClient) send(req *http.Request) (*http.Response, error) {
	found, _ := c.ways.LoadOrStore(req.URL.Host, new(way))
	w := found.(*way)
	if req.ContentLength >= 0 && req.ContentLength <= PartBytes {
		return w.heard(c.Next.Do(req))
	}
	if !w.known.Load() {
		if err := c.knock(req, w); err != nil {
			req.Body.Close()
			return nil, err
		}
	}
	if (w.http1.Load() || w.narrow.Load()) && !w.old.Load() {
		return c.inParts(req, w)
	}
	res, err := w.heard(c.Next.Do(req))
	if err != nil || res.StatusCode != http.StatusRequestEntityTooLarge || w.old.Load() {
		return res, err
	}
	w.narrow.Store(true)
	res.Body.Close()
	if req.GetBody == nil {
		return nil, ErrResendInParts // its sender makes the stream anew
	}
	req.Body, err = req.GetBody()
	if err != nil {
		return nil, err
	}
	return c.inParts(req, w)
}

// ErrResendInParts: a long request did not get through, and will in parts.
var ErrResendInParts = errors.New("a proxy before the engine refused the request as too large; sending it in parts")

// took takes note of how an answer came.
func (w *way) took(res *http.Response) {
	w.http1.Store(res.ProtoMajor < 2)
	w.known.Store(true)
}

// heard passes on an answer, and takes note of how it came.
func (w *way) heard(res *http.Response, err error) (*http.Response, error) {
	if err == nil {
		w.took(res)
	}
	return res, err
}

// knock makes a small request where none has been made yet.
func (c *HTTPClient) knock(req *http.Request, w *way) error {
	u := *req.URL
	u.Path = strings.TrimSuffix(u.Path, procedure(u.Path)) + "/healthz"
	small, err := http.NewRequestWithContext(req.Context(), http.MethodGet, u.String(), http.NoBody)
	if err != nil {
		return err
	}
	res, err := c.Next.Do(small)
	if err != nil {
		return err
	}
	w.took(res)
	return res.Body.Close()
}

type nodesKey struct{}

// WithNodeCount returns the context for a stream whose sender counts how many nodes it has at least.
// The engine looks into parts only when it has all of them, so each one tells it that number.
func WithNodeCount(ctx context.Context, nodes *atomic.Int64) context.Context {
	return context.WithValue(ctx, nodesKey{}, nodes)
}

// inParts sends a request in parts. Each one is acknowledged before the next is
// sent, so that balancers may lead them to any engine of the cluster.
func (c *HTTPClient) inParts(req *http.Request, w *way) (*http.Response, error) {
	defer req.Body.Close()
	// Whoever writes the body ceases to when the call is cancelled.
	defer context.AfterFunc(req.Context(), func() { req.Body.Close() })()
	id := uuid.NewString()
	buf := make([]byte, PartBytes)
	for n := 0; ; n++ {
		size, err := io.ReadFull(req.Body, buf)
		last := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
		switch {
		case req.Context().Err() != nil:
			return nil, context.Cause(req.Context())
		case err != nil && !last:
			return nil, err
		case last && n == 0:
			return w.heard(c.Next.Do(withBody(req, buf[:size])))
		}
		part := withBody(req, buf[:size])
		part.Header.Set("Content-Type", header.PartType)
		part.Header.Set(header.PartOf, req.Header.Get("Content-Type"))
		part.Header.Set(header.Part, fmt.Sprintf("%s/%d", id, n))
		if nodes, ok := req.Context().Value(nodesKey{}).(*atomic.Int64); ok {
			part.Header.Set(header.Nodes, strconv.FormatInt(nodes.Load(), 10))
		}
		if last {
			part.Header.Set(header.PartLast, "1")
		}
		res, err := w.heard(c.Next.Do(part))
		switch {
		case err != nil || last:
			return res, err
		case res.StatusCode == http.StatusUnsupportedMediaType && n == 0:
			// An engine of an earlier version: it gets the whole, or nothing.
			w.old.Store(true)
			res.Body.Close()
			whole := req.Clone(req.Context())
			whole.GetBody = nil
			whole.Body = io.NopCloser(io.MultiReader(bytes.NewReader(buf), req.Body))
			return c.Next.Do(whole)
		case res.StatusCode != http.StatusNoContent || res.Header.Get(header.Part) == "":
			return res, nil // a refusal of the call
		}
		res.Body.Close()
	}
}

// withBody gives a copy of a request with another body.
func withBody(req *http.Request, body []byte) *http.Request {
	r := req.Clone(req.Context())
	r.ContentLength = int64(len(body))
	r.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil }
	r.Body, _ = r.GetBody() // it has no error
	return r
}
