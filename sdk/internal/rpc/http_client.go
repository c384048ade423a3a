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

	"github.com/heddle-io/heddle/internal/textcut"
)

// HTTPClient takes the calls to the engines through whatever lies between. It tells
// apart what the engine says, what somebody on the way says, and what only this
// side knows of, since callers branch on that. It may stand on any HTTP client.
type HTTPClient struct {
	Next connect.HTTPClient
	ways sync.Map // of *way, by the host of the URL
}

// Do implements connect.HTTPClient.
func (c *HTTPClient) Do(req *http.Request) (*http.Response, error) {
	res, err := c.send(req)
	switch {
	case err != nil && req.Context().Err() != nil:
		return nil, err
	case err != nil:
		return nil, lostOnTheWay(err)
	case fromEngine(res):
		return res, nil
	}
	defer res.Body.Close()
	return nil, fromStranger(req, res)
}

// wayError is why a call got no answer, although its caller still waits. It is no
// error of a context, whatever timeouts of the transport say they are: those would
// pass for the caller's own.
type wayError struct{ err error }

// lostOnTheWay makes a wayError. The URL that package http puts into its errors is
// that of the call; callers are told the engine's address.
func lostOnTheWay(err error) error {
	var coded *connect.Error
	if errors.As(err, &coded) {
		return err
	}
	var u *url.Error
	if errors.As(err, &u) {
		err = u.Err
	}
	return &wayError{err}
}

// Error adds what to do about the most frequent ones.
func (e *wayError) Error() string {
	switch {
	case errors.Is(e.err, syscall.ECONNREFUSED):
		return e.err.Error() + "; check that the engine is running"
	case errors.Is(e.err, http.ErrSchemeMismatch):
		return "the server does not use TLS; call it with http://"
	}
	return e.err.Error()
}

// Is implements the interface of errors.Is.
func (e *wayError) Is(target error) bool {
	switch target {
	case context.Canceled, context.DeadlineExceeded, os.ErrDeadlineExceeded:
		return false
	}
	return errors.Is(e.err, target)
}

// As implements the interface of errors.As.
func (e *wayError) As(target any) bool { return errors.As(e.err, target) }

// ErrNoAPI: whatever answers at an address, it is no engine.
var ErrNoAPI = errors.New("no Heddle API at this address; check the path")

// fromEngine reports whether an answer is one of Heddle's API.
func fromEngine(res *http.Response) bool {
	kind := res.Header.Get("Content-Type")
	if res.StatusCode == http.StatusOK {
		return strings.HasPrefix(kind, "application/proto") || strings.HasPrefix(kind, "application/connect+")
	}
	if !strings.HasPrefix(kind, "application/json") {
		return false
	}
	// Other APIs refuse calls in JSON as well. Only ours names a code.
	head, err := io.ReadAll(io.LimitReader(res.Body, 1<<20))
	res.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(head), res.Body), res.Body}
	var refusal struct {
		Code connect.Code `json:"code"`
	}
	return err == nil && json.Unmarshal(head, &refusal) == nil && refusal.Code != 0
}

// fromStranger is the error of a call that somebody else than an engine answered:
// a proxy on the way, or another server.
func fromStranger(req *http.Request, res *http.Response) error {
	said := res.Status
	if text := firstLine(res); text != "" {
		said += ": " + text
	}
	switch res.StatusCode {
	case http.StatusRequestEntityTooLarge:
		// As an answer: no other engine will take it either.
		return connect.NewWireError(connect.CodeResourceExhausted, fmt.Errorf(
			"a proxy before %s refuses requests of this size (%s); raise its limit (nginx: client_max_body_size)", req.URL.Host, said))
	case http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout, http.StatusTooManyRequests, http.StatusRequestTimeout:
		return connect.NewError(connect.CodeUnavailable, fmt.Errorf("a proxy before the engine answered %s", said))
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusProxyAuthRequired:
		return connect.NewError(connect.CodePermissionDenied, fmt.Errorf("a proxy before the engine answered %s", said))
	case http.StatusMovedPermanently, http.StatusFound, http.StatusSeeOther, http.StatusTemporaryRedirect, http.StatusPermanentRedirect:
		to := strings.TrimSuffix(res.Header.Get("Location"), procedure(req.URL.Path))
		return connect.NewError(connect.CodeUnimplemented, fmt.Errorf("%w; the server redirects to %s", ErrNoAPI, to))
	}
	if res.StatusCode == http.StatusBadRequest && req.URL.Scheme == "http" {
		said += "; does it need https?"
	}
	return connect.NewError(connect.CodeUnimplemented, fmt.Errorf("%w (the server answered %s)", ErrNoAPI, said))
}

// firstLine is what a server says in plain words, such as that it speaks TLS.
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

// procedure is the end of a path that names what is called: "/service/method".
func procedure(path string) string {
	if i := strings.LastIndexByte(path, '/'); i > 0 {
		if j := strings.LastIndexByte(path[:i], '/'); j >= 0 {
			return path[j:]
		}
	}
	return path
}
