// Package compose checks the arguments of the ready-made kinds http and exec, and builds HTTP requests. It has no I/O.
//
// The ready-made worker and the check of workflow files both use it, so they refuse the same jobs.
package compose

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"
)

// Request is the arguments of a job of kind http.
type Request struct {
	URL     string            `json:"url"`
	Method  string            `json:"method"`
	Headers map[string]string `json:"headers"`
	Body    string            `json:"body"`
	JSON    json.RawMessage   `json:"json"`
	Timeout Timeout           `json:"timeout"`
	Expect  []int             `json:"expect"`
}

// Check returns the error with which every worker would refuse the request.
func (r Request) Check() error {
	_, err := r.Build()
	return err
}

// Build checks the arguments, and returns the request.
func (r Request) Build() (*http.Request, error) {
	u, err := url.Parse(r.URL)
	if err != nil || !Callable(u) {
		return nil, fmt.Errorf("url: %q is not an absolute http or https URL", WithoutSecrets(r.URL))
	}
	if r.Body != "" && len(r.JSON) > 0 {
		return nil, errors.New("set body or json, not both")
	}
	if r.Timeout < 0 {
		return nil, fmt.Errorf("timeout: %v is negative", time.Duration(r.Timeout))
	}
	for _, status := range r.Expect {
		if status < 100 || status > 599 {
			return nil, fmt.Errorf("expect: %d is not an HTTP status", status)
		}
	}
	body := []byte(r.Body)
	if len(r.JSON) > 0 {
		body = r.JSON
	}
	method := strings.ToUpper(r.Method)
	if method == "" {
		method = http.MethodGet
		if len(body) > 0 {
			method = http.MethodPost
		}
	}
	user := u.User
	u.User = nil // goes into a header, so that no error shows it
	req, err := http.NewRequest(method, u.String(), bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("method: %w", err)
	}
	if user != nil {
		password, _ := user.Password()
		req.SetBasicAuth(user.Username(), password)
	}
	if len(r.JSON) > 0 {
		req.Header.Set("Content-Type", "application/json")
	}
	for name, value := range r.Headers {
		switch {
		case !httpguts.ValidHeaderFieldName(name):
			return nil, fmt.Errorf("headers: %q is not a valid header name", name)
		case !httpguts.ValidHeaderFieldValue(value):
			return nil, fmt.Errorf("headers: the value of %s contains a line break or another control character; remove it", name)
		case strings.EqualFold(name, "host"):
			req.Host = value
		default:
			req.Header.Set(name, value)
		}
	}
	return req, nil
}

// Callable reports whether a URL names a server that speaks HTTP.
func Callable(u *url.URL) bool {
	port, err := strconv.ParseUint(u.Port(), 10, 16)
	return (u.Scheme == "http" || u.Scheme == "https") && u.Hostname() != "" && (u.Port() == "" || err == nil && port > 0)
}

// WithoutSecrets returns a URL that cannot be parsed without its password and query.
func WithoutSecrets(raw string) string {
	raw, _, _ = strings.Cut(raw, "?")
	if at := strings.LastIndexByte(raw, '@'); at >= 0 {
		return "…" + raw[at:]
	}
	return raw
}
