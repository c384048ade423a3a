package rpc

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"syscall"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/internal/text/textcut"
)

// HTTPClient wraps another HTTP client for calls to the engines. It sends long requests in parts where that is needed. It also
// keeps three sorts of errors apart, because callers treat them differently: those that an engine
// returns, those that a proxy or another server returns, and those of the connection.
type HTTPClient struct {
	Next  connect.HTTPClient
	hosts sync.Map // a *hostState for each host of a URL
}

// Do implements connect.HTTPClient.
func (c *HTTPClient) Do(req *http.Request) (*http.Response, error) {
	res, err := c.send(req)
	fromEngine := false
	if err == nil {
		fromEngine, err = isFromEngine(res)
	}
	switch {
	case err != nil && req.Context().Err() != nil:
		return nil, err
	case err != nil:
		return nil, newTransportError(err)
	case fromEngine:
		return res, nil
	}
	defer res.Body.Close()
	return nil, foreignResponseError(req, res)
}

// embeddedEngine is the transport of an engine that runs in the same process.
type embeddedEngine interface {
	NotStarted() error
	HasStopped() bool
}

// embeddedEngine returns nil unless the calls go to an embedded engine.
func (c *HTTPClient) embeddedEngine() embeddedEngine {
	client, ok := c.Next.(*http.Client)
	if !ok {
		return nil
	}
	embedded, _ := client.Transport.(embeddedEngine)
	return embedded
}

// EngineHasStopped reports whether the calls go to an embedded engine that has stopped, so that no retry can succeed.
func (c *HTTPClient) EngineHasStopped() bool {
	embedded := c.embeddedEngine()
	return embedded != nil && embedded.HasStopped()
}

// ExplainIfNotStarted adds the cause to the error of a call that has waited for an embedded engine to be started.
func (c *HTTPClient) ExplainIfNotStarted(err error) error {
	embedded := c.embeddedEngine()
	if embedded == nil {
		return err
	}
	if cause := embedded.NotStarted(); cause != nil {
		return fmt.Errorf("%w: %w", err, cause)
	}
	return err
}

// transportError is why a call got no response while its caller was still waiting. It hides from errors.Is that
// timeouts of the transport count as context errors. Otherwise they would look like the end of the caller's context.
type transportError struct{ err error }

// newTransportError wraps the error of an HTTP client. It drops the URL of the method that package
// http adds, because Engine.WithAddress names the engine instead.
func newTransportError(err error) error {
	var coded *connect.Error
	if errors.As(err, &coded) {
		return err
	}
	var u *url.Error
	if errors.As(err, &u) {
		err = u.Err
	}
	return &transportError{err}
}

// Error returns the text of the error, with advice for the most frequent ones.
func (e *transportError) Error() string {
	switch {
	case errors.Is(e.err, syscall.ECONNREFUSED):
		return e.err.Error() + "; check that the engine is running"
	case errors.Is(e.err, http.ErrSchemeMismatch):
		return "the server does not use TLS; call it with http://"
	}
	return e.err.Error()
}

// Is implements the interface of errors.Is.
func (e *transportError) Is(target error) bool {
	switch target {
	case context.Canceled, context.DeadlineExceeded, os.ErrDeadlineExceeded:
		return false
	}
	return errors.Is(e.err, target)
}

// As implements the interface of errors.As.
func (e *transportError) As(target any) bool { return errors.As(e.err, target) }

// ErrNoAPI means that a server responds at an address, but it is not an engine.
var ErrNoAPI = errors.New("no Heddle API at this address; check the path")

// isFromEngine reports whether a response comes from Heddle's API. It leaves the body readable. If the connection
// breaks meanwhile, it closes the body and returns the error.
func isFromEngine(res *http.Response) (bool, error) {
	contentType := res.Header.Get("Content-Type")
	if res.StatusCode == http.StatusOK {
		return strings.HasPrefix(contentType, "application/proto") || strings.HasPrefix(contentType, "application/connect+"), nil
	}
	if !strings.HasPrefix(contentType, "application/json") {
		return false, nil
	}
	// Other APIs refuse calls in JSON as well. Only ours names a code.
	head, err := io.ReadAll(io.LimitReader(res.Body, 1<<20))
	if err != nil {
		res.Body.Close()
		return false, err
	}
	res.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(head), res.Body), res.Body}
	var refusal struct {
		Code connect.Code `json:"code"`
	}
	return json.Unmarshal(head, &refusal) == nil && refusal.Code != 0, nil
}

// foreignResponseError returns the error of a call to which a proxy or another server has responded instead of an engine.
func foreignResponseError(req *http.Request, res *http.Response) error {
	status := res.Status
	if text := firstLine(res); text != "" {
		status += ": " + text
	}
	switch res.StatusCode {
	case http.StatusRequestEntityTooLarge:
		// A wire error counts as the engine's own, so the request is not repeated at other engines.
		return connect.NewWireError(connect.CodeResourceExhausted, fmt.Errorf(
			"a proxy in front of %s rejects requests of this size (%s); raise its limit (nginx: client_max_body_size)", req.URL.Host, status))
	case http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout, http.StatusTooManyRequests, http.StatusRequestTimeout:
		return connect.NewError(connect.CodeUnavailable, fmt.Errorf("a proxy in front of the engine returned %s", status))
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusProxyAuthRequired:
		return connect.NewError(connect.CodePermissionDenied, fmt.Errorf("a proxy in front of the engine returned %s", status))
	case http.StatusMovedPermanently, http.StatusFound, http.StatusSeeOther, http.StatusTemporaryRedirect, http.StatusPermanentRedirect:
		to := strings.TrimSuffix(res.Header.Get("Location"), procedureOf(req.URL.Path))
		return connect.NewError(connect.CodeUnimplemented, fmt.Errorf("%w; the server redirects to %s", ErrNoAPI, to))
	}
	if res.StatusCode == http.StatusBadRequest && req.URL.Scheme == "http" {
		status += "; does it need https?"
	}
	return connect.NewError(connect.CodeUnimplemented, fmt.Errorf("%w (the server returned %s)", ErrNoAPI, status))
}

// firstLine returns the first line of a response in plain text, in which a server may say that it expects TLS, for example.
func firstLine(res *http.Response) string {
	if !strings.HasPrefix(res.Header.Get("Content-Type"), "text/plain") {
		return ""
	}
	head, err := io.ReadAll(io.LimitReader(res.Body, 300))
	if err != nil {
		return ""
	}
	line, _, _ := strings.Cut(strings.TrimSpace(string(head)), "\n")
	return textcut.ForPostgres(line)
}

// procedureOf returns the end of a URL's path that names what is called: "/service/method".
func procedureOf(path string) string {
	if i := strings.LastIndexByte(path, '/'); i > 0 {
		if j := strings.LastIndexByte(path[:i], '/'); j >= 0 {
			return path[j:]
		}
	}
	return path
}
