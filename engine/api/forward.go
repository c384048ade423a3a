package api

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/header"
)

// Routing says how the calls reach the leader. Leave it empty for a node that
// answers all of them itself.
type Routing struct {
	// Node is the id of this node.
	Node string
	// Leadership knows the leader. Nil: nothing is passed on.
	Leadership Leadership
	// Blind: only the leader knows which jobs run. It answers all that shows jobs,
	// unless it cannot be reached.
	Blind bool
	// Transport carries calls to other nodes. It must speak HTTP/2, and must not
	// limit how long an answer takes.
	Transport http.RoundTripper
}

const (
	// leaderWait is about how long a call waits for a leader: an election takes
	// a part of it. Each call's own is up to a quarter shorter or longer.
	leaderWait = 2 * time.Second
	// herd is how many waiting calls may go on together when a leader appears;
	// more are spread, herdGap for each, over herdMost at most.
	herd     = 64
	herdGap  = 20 * time.Microsecond
	herdMost = 100 * time.Millisecond
)

var (
	errNoLeader  = errors.New("the cluster has no leader right now; try again in a moment")
	errCutOff    = errors.New("this engine cannot call the leader, which has to answer this; call another engine")
	errElsewhere = errors.New("another node leads the cluster")
	errCut       = errors.New("lost the connection to the leader during the call, which may or may not have taken effect")
	errOld       = errors.New("the leader is of an earlier release")
	errDeposed   = errors.New("another node has become the leader")
)

// forwarder passes calls that the leader must answer on to it, whatever their
// protocol: it copies bytes, of a request once all of it is there. It keeps no
// queue; a call that waits is a goroutine of its caller's server.
type forwarder struct {
	next    http.Handler
	routing Routing
	most    int // bytes of a request
	gate    *access.Gate
	proxy   *httputil.ReverseProxy
	refuse  *connect.ErrorWriter
	waiting atomic.Int64
	target  atomic.Pointer[target] // the newest
}

// target is a parsed URL.
type target struct {
	text string
	url  *url.URL
}

// newForwarder for requests of so many bytes at most: gate, if there is one, says
// who calls, and vouches for it.
func newForwarder(routing Routing, next http.Handler, most int, gate *access.Gate, log *slog.Logger) *forwarder {
	f := &forwarder{next: next, routing: routing, most: most + envelopeHead, gate: gate, refuse: connect.NewErrorWriter()}
	f.proxy = &httputil.ReverseProxy{
		Rewrite:        f.rewrite,
		Transport:      routing.Transport,
		FlushInterval:  -1,
		ModifyResponse: f.answered,
		ErrorHandler:   f.failed,
		ErrorLog:       slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		BufferPool:     &buffers,
	}
	return f
}

// ServeHTTP implements http.Handler.
func (f *forwarder) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	how := methods[r.URL.Path].servedBy
	if how == needsLeases && f.routing.Blind {
		how = preferLeader
	}
	if how == anyNode || how == needsLeases {
		f.next.ServeHTTP(w, r)
		return
	}
	passedOn := r.Header.Get(header.Forwarded) != ""
	var body []byte
	held := false
	turn := waiter{f: f}
	defer turn.end()
	for {
		place, changed := f.routing.Leadership.Leader()
		switch {
		case place.Ready, place.Leads && r.URL.Path == heddlev1connect.WorkerServiceHeartbeatProcedure:
			f.here(w, r, how, place)
			return
		case how == preferLeader && (place.Elsewhere() == "" || passedOn):
			f.next.ServeHTTP(w, r)
			return
		case place.Elsewhere() != "" && passedOn:
			// The other node knows less than this one, and will learn.
			f.unavailable(w, r, place, errElsewhere, false)
			return
		case place.Elsewhere() != "":
			if !held {
				body, held = holdBody(r, f.most)
				if !held {
					f.next.ServeHTTP(w, r) // it says what is wrong with it
					return
				}
				beginsToWait(r.Context())
			}
			if f.pass(w, r, body, how, place) {
				return
			}
			if how == preferLeader && f.routing.Blind {
				r.Body = io.NopCloser(bytes.NewReader(body))
				f.next.ServeHTTP(w, r)
				return
			}
		}
		if why := turn.wait(r.Context(), changed); why != nil {
			if place.Cut && errors.Is(why, errNoLeader) {
				why = errCutOff
			}
			f.unavailable(w, r, place, why, false)
			return
		}
	}
}

// here has this node answer as the leader.
func (f *forwarder) here(w http.ResponseWriter, r *http.Request, how servedBy, place *LeaderLocation) {
	if how == leaderRepeatable && place.Members != "" {
		w.Header().Set(header.Members, place.Members)
	}
	f.next.ServeHTTP(w, r)
}

// passage is one try to pass a call on.
type passage struct {
	r      *http.Request
	target *url.URL
	place  *LeaderLocation
	body   *watchedBody
	unsent bool // the leader surely got nothing of it, and the caller neither
	old    bool // the leader is of an earlier release and does not know the method
	prefer bool // this node can answer as well
}

type passageKey struct{}

// pass passes a call on; false: the leader surely got nothing of it, and it may
// be passed on to another one.
func (f *forwarder) pass(w http.ResponseWriter, r *http.Request, body []byte, how servedBy, place *LeaderLocation) bool {
	to := f.target.Load()
	if at := place.Elsewhere(); to == nil || to.text != at {
		u, err := url.Parse(at)
		if err != nil || u.Host == "" {
			return false // as good as unknown
		}
		to = &target{text: at, url: u}
		f.target.Store(to)
	}
	p := &passage{r: r, target: to.url, place: place, prefer: how == preferLeader}
	ctx, cancel := context.WithCancelCause(context.WithValue(r.Context(), passageKey{}, p))
	defer cancel(nil)
	if how != leaderOnly && place.Term != nil {
		// The old leader may be mute. What may be repeated need not wait for it.
		defer context.AfterFunc(place.Term, func() { cancel(errDeposed) })()
	}
	out := r.WithContext(ctx)
	out.Body, out.ContentLength, out.TransferEncoding = http.NoBody, int64(len(body)), nil
	if len(body) > 0 {
		p.body = &watchedBody{Reader: bytes.NewReader(body)}
		out.Body = p.body
	}
	f.proxy.ServeHTTP(w, out)
	if p.old {
		own := r.Clone(r.Context())
		own.Body = io.NopCloser(bytes.NewReader(body))
		f.next.ServeHTTP(w, own)
	}
	return !p.unsent
}

// rewrite makes the request that goes to the leader.
func (f *forwarder) rewrite(pr *httputil.ProxyRequest) {
	p := pr.In.Context().Value(passageKey{}).(*passage)
	pr.SetURL(p.target)
	pr.Out.Header["X-Forwarded-For"] = pr.In.Header["X-Forwarded-For"]
	pr.SetXForwarded()
	if f.gate != nil {
		f.gate.Vouch(pr.In.Context(), pr.Out.Header)
	}
	pr.Out.Header.Set(header.Forwarded, f.routing.Node)
}

// answered sees the head of the leader's answer.
func (f *forwarder) answered(res *http.Response) error {
	p := res.Request.Context().Value(passageKey{}).(*passage)
	if p.prefer && res.StatusCode == http.StatusNotImplemented {
		return errOld
	}
	if p.place.API != "" {
		res.Header.Set(header.Leader, p.place.API)
	}
	endProperly(res)
	return nil
}

// failed answers a call whose passage failed before the answer began.
func (f *forwarder) failed(w http.ResponseWriter, r *http.Request, err error) {
	p := r.Context().Value(passageKey{}).(*passage)
	p.old = errors.Is(err, errOld)
	if p.old {
		return
	}
	switch cause := context.Cause(p.r.Context()); {
	case cause == nil:
	case errors.Is(cause, context.Canceled):
		return // the caller hung up
	default:
		f.unavailable(w, p.r, p.place, cause, true)
		return
	}
	p.unsent = unsent(p, err)
	if !p.unsent {
		f.unavailable(w, p.r, p.place, errCut, true)
	}
}

// unsent: there was no connection, or nothing of the body was sent, without
// which nobody acts on a call.
func unsent(p *passage, err error) bool {
	var op *net.OpError
	if errors.As(err, &op) && op.Op == "dial" {
		return true
	}
	return p.body != nil && !p.body.begun.Load()
}

// unavailable refuses a call in its own protocol.
func (f *forwarder) unavailable(w http.ResponseWriter, r *http.Request, place *LeaderLocation, why error, doubt bool) {
	if place.API != "" {
		w.Header().Set(header.Leader, place.API)
	}
	e := connect.NewError(connect.CodeUnavailable, why)
	if doubt {
		e.Meta().Set(header.Doubt, "1")
	} else {
		e = withRetryAfter(e, time.Second)
	}
	if f.refuse.IsSupported(r) {
		_ = f.refuse.Write(w, r, e) // the caller has gone if this fails
		return
	}
	w.Header().Set("Retry-After", "1")
	http.Error(w, why.Error(), http.StatusServiceUnavailable)
}

// waiter is a call that may have to wait for a leader.
type waiter struct {
	f    *forwarder
	over *time.Timer // nil: it has not waited yet
}

// wait waits for a change; else it says why it ended.
func (t *waiter) wait(ctx context.Context, changed <-chan struct{}) error {
	if t.over == nil {
		t.over = time.NewTimer(leaderWait*3/4 + rand.N(leaderWait/2))
	}
	n := t.f.waiting.Add(1)
	defer t.f.waiting.Add(-1)
	select {
	case <-changed:
	case <-t.over.C:
		return errNoLeader
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	n = max(n, t.f.waiting.Load())
	if n > herd {
		return sleep(ctx, rand.N(min(time.Duration(n)*herdGap, herdMost)))
	}
	return nil
}

func (t *waiter) end() {
	if t.over != nil {
		t.over.Stop()
	}
}

// bufferPool lends the memory through which answers are copied.
type bufferPool struct{ sync.Pool }

const bufferSize = 32 << 10

var buffers = bufferPool{sync.Pool{New: func() any { return new([bufferSize]byte) }}}

// Get implements httputil.BufferPool.
func (b *bufferPool) Get() []byte { return b.Pool.Get().(*[bufferSize]byte)[:] }

// Put implements httputil.BufferPool.
func (b *bufferPool) Put(p []byte) { b.Pool.Put((*[bufferSize]byte)(p)) }
