package forward

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync"

	"github.com/heddle-io/heddle/internal/protocol/header"
)

// proxiedCall is one try to forward a call. The callbacks of the ReverseProxy find it in the
// context of the request.
type proxiedCall struct {
	original         *http.Request
	leader           *LeaderLocation
	leaderURL        *url.URL
	body             *trackedBody // nil if the request has no body
	canAnswerLocally bool

	// handleProxyError sets one of these if it has written no response to the caller.
	neverSent    bool // the leader has certainly received nothing
	leaderTooOld bool // the leader is of an earlier release, and does not know the method
}

type proxiedCallKey struct{}

func proxiedCallOf(r *http.Request) *proxiedCall {
	return r.Context().Value(proxiedCallKey{}).(*proxiedCall)
}

// tryForward sends a call to the leader, and copies the response to w. It returns false if the
// leader has certainly received nothing. Nothing has been written to w then, and the call may be
// sent to the next leader.
func (h *Handler) tryForward(w http.ResponseWriter, r *http.Request, body []byte, servedBy ServedBy, leader *LeaderLocation) (answered bool) {
	leaderURL, ok := h.parseLeaderURL(leader.ForwardURL())
	if !ok {
		return false // the call waits, as if no leader were known
	}
	call := &proxiedCall{original: r, leader: leader, leaderURL: leaderURL, canAnswerLocally: servedBy == PreferLeader}
	ctx, cancel := context.WithCancelCause(context.WithValue(r.Context(), proxiedCallKey{}, call))
	defer cancel(nil)
	if servedBy != LeaderOnly && leader.Term != nil {
		// A leader that hangs keeps its connections open. A call that is safe to repeat stops
		// waiting for it as soon as another engine leads.
		stop := context.AfterFunc(leader.Term, func() { cancel(ErrLeaderChanged) })
		defer stop()
	}

	outgoing := r.WithContext(ctx)
	outgoing.Body = http.NoBody
	outgoing.ContentLength = int64(len(body))
	outgoing.TransferEncoding = nil
	if len(body) > 0 {
		call.body = &trackedBody{Reader: bytes.NewReader(body)}
		outgoing.Body = call.body
	}
	h.proxy.ServeHTTP(w, outgoing)

	if call.leaderTooOld {
		local := r.Clone(r.Context())
		local.Body = io.NopCloser(bytes.NewReader(body))
		h.local.ServeHTTP(w, local)
	}
	return !call.neverSent
}

// parsedURL is a URL together with the text that it was parsed from.
type parsedURL struct {
	text string
	url  *url.URL
}

// parseLeaderURL reports false if text is not a URL with a host.
func (h *Handler) parseLeaderURL(text string) (*url.URL, bool) {
	if last := h.lastLeaderURL.Load(); last != nil && last.text == text {
		return last.url, true
	}
	parsed, err := url.Parse(text)
	if err != nil || parsed.Host == "" {
		return nil, false
	}
	h.lastLeaderURL.Store(&parsedURL{text: text, url: parsed})
	return parsed, true
}

// rewriteRequest addresses a request to the leader, and adds who has sent it and who forwards it.
func (h *Handler) rewriteRequest(request *httputil.ProxyRequest) {
	request.SetURL(proxiedCallOf(request.In).leaderURL)
	request.Out.Header["X-Forwarded-For"] = request.In.Header["X-Forwarded-For"]
	request.SetXForwarded()
	if h.config.Gate != nil {
		h.config.Gate.Vouch(request.In.Context(), request.Out.Header)
	}
	request.Out.Header.Set(header.Forwarded, h.config.Node)
}

// modifyResponse runs when the headers of the leader's response have arrived. An error that it
// returns goes to handleProxyError.
func (h *Handler) modifyResponse(res *http.Response) error {
	call := proxiedCallOf(res.Request)
	if call.canAnswerLocally && res.StatusCode == http.StatusNotImplemented {
		return errLeaderTooOld
	}
	if call.leader.API != "" {
		res.Header.Set(header.Leader, call.leader.API)
	}
	endStreamIfLeaderIsLost(res)
	return nil
}

// handleProxyError runs if a forwarded call fails before its response has begun. It either
// answers the caller, or notes for tryForward why it has not.
func (h *Handler) handleProxyError(w http.ResponseWriter, r *http.Request, err error) {
	call := proxiedCallOf(r)
	callerErr := context.Cause(call.original.Context())
	switch {
	case errors.Is(err, errLeaderTooOld):
		call.leaderTooOld = true
	case errors.Is(callerErr, context.Canceled):
		// The caller has hung up, so nobody would read a response.
	case callerErr != nil:
		h.failInDoubt(w, call.original, call.leader, callerErr)
	case call.failedBeforeSending(err):
		call.neverSent = true
	default:
		h.failInDoubt(w, call.original, call.leader, errConnectionLost)
	}
}

// failedBeforeSending reports whether there was no connection, or no byte of the body was sent.
// In both cases, the leader cannot have acted on the call.
func (c *proxiedCall) failedBeforeSending(err error) bool {
	var opErr *net.OpError
	if errors.As(err, &opErr) && opErr.Op == "dial" {
		return true
	}
	return c.body != nil && !c.body.wasRead.Load()
}

// bufferPool has the buffers through which the ReverseProxy copies responses.
type bufferPool struct{ sync.Pool }

const copyBufferBytes = 32 << 10

var copyBuffers = bufferPool{sync.Pool{New: func() any { return new([copyBufferBytes]byte) }}}

// Get implements httputil.BufferPool.
func (b *bufferPool) Get() []byte { return b.Pool.Get().(*[copyBufferBytes]byte)[:] }

// Put implements httputil.BufferPool.
func (b *bufferPool) Put(p []byte) { b.Pool.Put((*[copyBufferBytes]byte)(p)) }
