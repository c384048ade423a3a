// Package forward passes the calls that need the leader on to it, so that a caller has to know
// only one engine. It copies the bytes of a call, whatever its protocol, and decodes nothing.
// DESIGN.md explains when a call waits, and when it is repeated.
//
// Only engine/api calls it, and tells it which methods need the leader. It has no queue and no
// goroutines of its own: a call that waits for a leader waits in the goroutine of its request.
package forward

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/internal/intake"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/protocol/header"
)

// ServedBy says which engine answers the calls of a method.
type ServedBy uint8

const (
	// AnyNode means that the engine that receives the call answers it.
	AnyNode ServedBy = iota
	// NeedsLeases means that the response shows which jobs are running. It counts as PreferLeader
	// if only the leader knows the leases (see Routing) or if it runs another release, and as AnyNode otherwise.
	NeedsLeases
	// PreferLeader means that the leader gives the best response. If there is no leader, the
	// engine that receives the call answers it.
	PreferLeader
	// LeaderOnly means that only the leader can answer. The call changes something, and might
	// change it a second time if it were repeated.
	LeaderOnly
	// LeaderRepeatable is like LeaderOnly, but the call is safe to repeat. The calls of workers are.
	LeaderRepeatable
)

// Routing says how calls reach the leader. Leave it empty for an engine that answers all calls itself.
type Routing struct {
	// Node is the id of this engine.
	Node string
	// Leadership knows the leader. If it is nil, no call is forwarded.
	Leadership Leadership
	// OnlyLeaderKnowsLeases is true if only the leader knows the leases, as among replicas. Calls that show
	// running jobs are then forwarded too, unless the leader cannot be reached.
	OnlyLeaderKnowsLeases bool
	// Transport carries calls to other engines. It must speak HTTP/2, and must not limit how long
	// a response takes.
	Transport http.RoundTripper
}

// Config is what a Handler needs to know about the cluster and the API.
type Config struct {
	Routing
	// ServedBy says which engine answers the method with that path.
	ServedBy func(path string) ServedBy
	// CheckForOldLeader returns an error if a leader of the previous release would mishandle a call. It must not consume the request.
	CheckForOldLeader func(r *http.Request, body []byte) error
	// MaxRequestBytes is the largest message. A larger one is refused here, and not forwarded.
	MaxRequestBytes int
	// Gate vouches to the leader for the name and role of the caller. It may be nil.
	Gate *access.Gate
	// WithRetryAfter adds to an error how long the caller should wait before it tries again.
	WithRetryAfter func(*connect.Error, time.Duration) *connect.Error
	Logger         *slog.Logger
}

// ErrOtherLeader refuses a call that was forwarded to an engine that does not lead either.
var ErrOtherLeader = errors.New("another node leads the cluster")

// ErrLeaderChanged is the cause with which a call is cancelled, so that its caller repeats it at the new leader.
var ErrLeaderChanged = errors.New("another node has become the leader")

var (
	errNoLeader          = errors.New("the cluster has no leader right now; try again in a moment")
	errLeaderUnreachable = errors.New("this engine cannot reach the leader, which must handle this request; call another engine")
	errConnectionLost    = errors.New("lost the connection to the leader during the call, which may or may not have taken effect")
	errLeaderTooOld      = errors.New("the leader runs an earlier release")
)

// Handler decides for each call whether this engine answers it, or the leader.
type Handler struct {
	local       http.Handler // answers a call at this engine
	config      Config
	proxy       *httputil.ReverseProxy
	errorWriter *connect.ErrorWriter

	waitingCalls  atomic.Int64              // how many calls are waiting for a leader
	lastLeaderURL atomic.Pointer[parsedURL] // saves parsing the same URL for every call
}

// New returns a Handler that passes the calls that this engine answers itself to local.
func New(local http.Handler, config Config) *Handler {
	h := &Handler{local: local, config: config, errorWriter: connect.NewErrorWriter()}
	h.proxy = &httputil.ReverseProxy{
		Rewrite:        h.rewriteRequest,
		Transport:      config.Transport,
		FlushInterval:  -1, // each message of a stream is passed on at once
		ModifyResponse: h.modifyResponse,
		ErrorHandler:   h.handleProxyError,
		ErrorLog:       slog.NewLogLogger(config.Logger.Handler(), slog.LevelDebug),
		BufferPool:     &copyBuffers,
	}
	return h
}

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	servedBy := h.config.ServedBy(r.URL.Path)
	if servedBy == NeedsLeases && h.leavesViewsToLeader() {
		servedBy = PreferLeader
	}
	if servedBy == AnyNode || servedBy == NeedsLeases {
		h.local.ServeHTTP(w, r)
		return
	}
	h.serveByLeader(w, r, servedBy)
}

// leavesViewsToLeader reports whether the leader should answer the methods with NeedsLeases. During an upgrade it should,
// because a plan must predict what the leader will do, and a graph must have the same cards as the leader's live counts.
func (h *Handler) leavesViewsToLeader() bool {
	leader, _ := h.config.Leadership.Leader()
	return h.config.OnlyLeaderKnowsLeases || leader.RunsOtherRelease
}

// serveByLeader answers a call here if this engine leads, and forwards it if another one does.
// While no leader takes the call, it waits for the next change of the leadership and tries again.
func (h *Handler) serveByLeader(w http.ResponseWriter, r *http.Request, servedBy ServedBy) {
	wasForwarded := r.Header.Get(header.Forwarded) != ""
	isHeartbeat := r.URL.Path == heddlev1connect.WorkerServiceHeartbeatProcedure
	var body []byte
	bodyIsBuffered := false
	waiter := leaderWaiter{waitingCalls: &h.waitingCalls}
	defer waiter.stop()
	for {
		leader, changed := h.config.Leadership.Leader()
		otherLeads := leader.ForwardURL() != ""
		switch {
		case leader.Ready, leader.Leads && isHeartbeat:
			tellMembers(w, servedBy, leader)
			h.serveHere(w, r, leader, changed)
			return
		case servedBy == PreferLeader && (!otherLeads || wasForwarded):
			h.serveHere(w, r, leader, changed)
			return
		case otherLeads && wasForwarded:
			// The sender has not heard of the new leader yet. A call is forwarded only once, or
			// two engines that take each other for the leader would send it back and forth.
			h.refuse(w, r, leader, ErrOtherLeader)
			return
		case otherLeads:
			if !bodyIsBuffered {
				body, bodyIsBuffered = bufferBody(r, h.config.MaxRequestBytes+envelopeHeaderBytes)
				if !bodyIsBuffered {
					h.local.ServeHTTP(w, r) // it runs into the same error, and reports it in the caller's protocol
					return
				}
				intake.ReleaseMemory(r.Context())
			}
			if leader.LacksSafeRepairs {
				if err := h.config.CheckForOldLeader(r, body); err != nil {
					_ = h.errorWriter.Write(w, r, connect.NewError(connect.CodeFailedPrecondition, err)) // the caller has gone if this fails
					return
				}
			}
			if h.tryForward(w, r, body, servedBy, leader) {
				return
			}
			if servedBy == PreferLeader && h.leavesViewsToLeader() {
				r.Body = io.NopCloser(bytes.NewReader(body))
				h.serveHere(w, r, leader, changed)
				return
			}
		}
		if err := waiter.wait(r.Context(), changed); err != nil {
			if leader.Unreachable && errors.Is(err, errNoLeader) {
				err = errLeaderUnreachable
			}
			h.refuse(w, r, leader, err)
			return
		}
	}
}

// tellMembers gives a worker the addresses of all engines, so that it can turn to another one if this one fails.
func tellMembers(w http.ResponseWriter, servedBy ServedBy, leader *LeaderLocation) {
	if servedBy == LeaderRepeatable && leader.Members != "" {
		w.Header().Set(header.Members, leader.Members)
	}
}

// refuse answers with "unavailable" a call that has had no effect, and tells the caller to try again.
func (h *Handler) refuse(w http.ResponseWriter, r *http.Request, leader *LeaderLocation, cause error) {
	err := connect.NewError(connect.CodeUnavailable, cause)
	h.writeUnavailable(w, r, leader, h.config.WithRetryAfter(err, time.Second))
}

// failInDoubt answers with "unavailable" a call that the leader may have carried out. Only the
// caller knows whether it is safe to repeat it.
func (h *Handler) failInDoubt(w http.ResponseWriter, r *http.Request, leader *LeaderLocation, cause error) {
	err := connect.NewError(connect.CodeUnavailable, cause)
	err.Meta().Set(header.Doubt, "1")
	h.writeUnavailable(w, r, leader, err)
}

// writeUnavailable writes err in the caller's protocol, or as plain text if that is not one of Connect's.
func (h *Handler) writeUnavailable(w http.ResponseWriter, r *http.Request, leader *LeaderLocation, err *connect.Error) {
	if leader.API != "" {
		w.Header().Set(header.Leader, leader.API)
	}
	if h.errorWriter.IsSupported(r) {
		_ = h.errorWriter.Write(w, r, err) // the caller has gone if this fails
		return
	}
	w.Header().Set("Retry-After", "1")
	http.Error(w, err.Message(), http.StatusServiceUnavailable)
}
