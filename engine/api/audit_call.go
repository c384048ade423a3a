package api

import (
	"context"
	"net/http"
	"net/netip"
	"regexp"
	"strings"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/internal/audit"
	"github.com/heddle-io/heddle/internal/protocol/header"
	"github.com/heddle-io/heddle/internal/text/textcut"
	"github.com/heddle-io/heddle/internal/uid"
)

// auditedCall is what the audit knows of one request. It is also the request's ResponseWriter, so it sees a refusal
// whichever handler writes it. Only the goroutine of the request uses it.
type auditedCall struct {
	http.ResponseWriter
	recorder *audit.Recorder
	request  *http.Request
	caller   access.Caller

	forwarded       bool // the leader has answered, and has recorded the call
	refusalRecorded bool
	changeRecorded  bool

	// These are for the log of a change. See audit.Details.
	node          uid.Job // what the path or the number in the request has led to
	namesFlowCall bool    // the end of the path names a call of a flow
	firstRuns     map[uid.Workflow]uid.Workflow
}

type auditedCallKey struct{}

// auditedCallOf returns nil if the API has no audit.
func auditedCallOf(ctx context.Context) *auditedCall {
	call, _ := ctx.Value(auditedCallKey{}).(*auditedCall)
	return call
}

// withAudit gives each request its auditedCall. It must stand before all handlers that may refuse one.
func withAudit(next http.Handler, recorder *audit.Recorder) http.Handler {
	if recorder == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		call := &auditedCall{ResponseWriter: w, recorder: recorder, request: r, caller: access.Caller{Name: access.Anonymous}}
		next.ServeHTTP(call, r.WithContext(context.WithValue(r.Context(), auditedCallKey{}, call)))
	})
}

// withAuditedCaller stands behind the gate, and tells the audit who is calling.
func withAuditedCaller(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if call := auditedCallOf(r.Context()); call != nil {
			call.caller = access.From(r.Context())
		}
		next.ServeHTTP(w, r)
	})
}

// auditedTransport carries forwarded calls, and notes those that the leader has answered.
type auditedTransport struct{ http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t auditedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	res, err := t.RoundTripper.RoundTrip(r)
	if call := auditedCallOf(r.Context()); call != nil {
		call.forwarded = err == nil
	}
	return res, err
}

// WriteHeader implements http.ResponseWriter. It records the refusals that are not errors of an RPC, such as at /metrics.
func (c *auditedCall) WriteHeader(status int) {
	switch {
	case c.forwarded:
	case status == http.StatusUnauthorized:
		c.recordRefusal(connect.CodeUnauthenticated, http.StatusText(status))
	case status == http.StatusForbidden:
		c.recordRefusal(connect.CodePermissionDenied, http.StatusText(status))
	}
	c.ResponseWriter.WriteHeader(status)
}

// Flush implements http.Flusher, which streams need.
func (c *auditedCall) Flush() {
	_ = http.NewResponseController(c.ResponseWriter).Flush() // the caller has gone if this fails
}

// Unwrap lets an http.ResponseController reach the connection.
func (c *auditedCall) Unwrap() http.ResponseWriter { return c.ResponseWriter }

// auditRefusal records err if it refuses the caller, and returns it. Whoever refuses an RPC before the interceptors run
// has to call it, because gRPC and streams have the status 200 even then. So has a handler that refuses only a part
// of its request.
func auditRefusal(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	call := auditedCallOf(ctx)
	refusal := toConnectError(err)
	if call != nil && (refusal.Code() == connect.CodeUnauthenticated || refusal.Code() == connect.CodePermissionDenied) {
		call.recordRefusal(refusal.Code(), refusal.Message())
	}
	return err
}

// quotedText finds the values that an error repeats, also one whose end was cut off.
var quotedText = regexp.MustCompile(`(?:queue )?"(?:[^"\\]|\\.)*"?`)

// recordRefusal records the first refusal of the call. The entry has neither the caller's credentials nor the quoted
// values of the reason, since a unique key or the like may name a person. Only the name of a queue stays.
func (c *auditedCall) recordRefusal(code connect.Code, reason string) {
	if c.refusalRecorded {
		return
	}
	c.refusalRecorded = true
	if code == connect.CodeUnauthenticated {
		c.recorder.Unauthenticated.Add(1)
	} else {
		c.recorder.Denied.Add(1)
	}
	const minSecretBytes = 8
	_, secret, _ := strings.Cut(c.request.Header.Get("Authorization"), " ")
	if len(secret) >= minSecretBytes { // the error of a Config.Authorize may repeat it
		reason = strings.ReplaceAll(reason, secret, "…")
	}
	reason, _, _ = strings.Cut(textcut.Excerpt(reason), "; ") // the rest is advice for the caller
	act := c.act(audit.Refusal, "refused "+c.methodName())
	act.Note = quotedText.ReplaceAllStringFunc(reason, func(quoted string) string {
		if strings.HasPrefix(quoted, "queue ") {
			return quoted
		}
		return `"…"`
	})
	c.recorder.RecordRefusal(act, c.caller.Role != access.Nobody)
}

// act returns an act of the caller.
func (c *auditedCall) act(entryType, action string) audit.Act {
	return audit.Act{Type: entryType, Action: action, Author: c.caller.Name, Address: c.address()}
}

// methodName returns a name such as "JobService/Get". Of any other path it returns the first part, since the rest may be
// the secret of a link.
func (c *auditedCall) methodName() string {
	path := c.request.URL.Path
	if _, isMethod := methods[path]; isMethod {
		return strings.TrimPrefix(path, "/heddle.v1.")
	}
	const maxBytes = 40
	first, _, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	return "/" + textcut.Prefix(first, maxBytes)
}

// address returns the IP address from which the call reached the cluster. If that sender says that it is a proxy, the
// result is "PROXY for CLIENT". The client is only the sender's claim.
func (c *auditedCall) address() string {
	sender := ""
	if remote, err := netip.ParseAddrPort(c.request.RemoteAddr); err == nil {
		sender = remote.Addr().String()
	}
	hops := strings.Join(c.request.Header["X-Forwarded-For"], ",")
	if c.caller.Peer && c.request.Header.Get(header.Forwarded) != "" {
		hops, sender = cutLastHop(hops)
	}
	if _, client := cutLastHop(hops); client != "" {
		return sender + " for " + client
	}
	return sender
}

// cutLastHop takes the last element off the value of X-Forwarded-For. address is empty if that is not an IP address.
func cutLastHop(hops string) (rest, address string) {
	comma := strings.LastIndexByte(hops, ',')
	if parsed, err := netip.ParseAddr(strings.TrimSpace(hops[comma+1:])); err == nil {
		address = parsed.WithZone("").String()
	}
	return hops[:max(comma, 0)], address
}
