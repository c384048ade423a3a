package api

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/header"
)

const (
	// maxOpen is the largest message of a method that anybody may call, and maxAnswer that
	// with a form that somebody has filled in.
	maxOpen   = 8 << 10
	maxAnswer = 64 << 10
	// maxWaiting is the largest message of a call by which people wait for events. They are
	// many and stay long.
	maxWaiting = 16 << 10
	// lingerTime bounds how long the rest of a refused request is passed over.
	lingerTime = time.Second
)

// method is what the intake knows of one.
type method struct {
	lane   *memoryPool
	most   int   // bytes of a message
	shape  shape // of a message
	stream bool  // the caller sends many messages
	parts  bool  // a request may come in parts
	open   bool  // anybody may call it
	waits  bool  // it may last long, so it holds no memory of its lane once it is decoded
}

// intake stands before everything that reads a request. It refuses callers by the path and
// their role, and lets a message be decoded only if it is within the limits and there is
// memory for it.
type intake struct {
	next       http.Handler
	methods    map[string]*method // by path
	reflection *method
	limits     wire.Limits
	most       int // bytes of the largest message of all
	gate       *access.Gate
	errors     *connect.ErrorWriter
}

func newIntake(next http.Handler, config Config) *intake {
	const mib = 1 << 20
	// Where large messages are usual, a few of the largest fit.
	large := func(reading, decoded int) *memoryPool {
		return newLane(max(reading, 2*config.MaxRequest), max(decoded, 4*config.MaxRequest))
	}
	var (
		sessions, logs   = newLane(16*mib, 32*mib), newLane(16*mib, 32*mib)
		reports, changes = large(32*mib, 64*mib), large(32*mib, 64*mib)
		reads, open      = newLane(8*mib, 16*mib), newLane(4*mib, 8*mib)
	)
	in := &intake{
		next: next, methods: make(map[string]*method), reflection: &method{lane: reads, most: maxWaiting, stream: true},
		limits: config.Limits, most: config.MaxRequest, gate: config.Gate, errors: connect.NewErrorWriter(),
	}
	known := make(shapes)
	eachMethod(func(path string, d protoreflect.MethodDescriptor) {
		m := &method{most: config.MaxRequest, shape: *known.of(d.Input()), stream: d.IsStreamingClient()}
		switch n := permissionFor(path); {
		case path == heddlev1connect.ApprovalServiceAnswerProcedure:
			m.lane, m.most, m.open = open, maxAnswer, true
		case n.public:
			m.lane, m.most, m.open = open, maxOpen, true
		case n.role == access.Viewer && (IsLong(path) || d.IsStreamingServer()):
			m.lane, m.most, m.waits = reads, maxWaiting, true
		case n.role == access.Worker && IsLong(path):
			m.lane, m.parts, m.waits = sessions, true, true
		case path == heddlev1connect.WorkerServiceTellProcedure:
			m.lane, m.parts = logs, true
		case n.role == access.Worker:
			m.lane, m.parts = reports, true
		case n.changesState, n.peersOnly:
			m.lane, m.parts = changes, true
		default:
			m.lane = reads
		}
		in.methods[path] = m
	})
	return in
}

// method returns nil if a path is not that of a method.
func (in *intake) method(path string) *method {
	if strings.HasPrefix(path, "/grpc.reflection.") {
		return in.reflection
	}
	return in.methods[path]
}

// ServeHTTP implements http.Handler.
func (in *intake) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	m := in.method(r.URL.Path)
	if m == nil {
		in.next.ServeHTTP(w, r) // it reads no body
		return
	}
	if err := in.admit(r); err != nil {
		in.refuse(w, r, err)
		return
	}
	body := newWeighedBody(in, m, w, r)
	defer body.end()
	if r.Method == http.MethodGet {
		if err := body.weighQuery(); err != nil {
			in.refuse(w, r, err)
			return
		}
		in.next.ServeHTTP(w, r)
		return
	}
	ctx := r.Context()
	if m.waits {
		ctx = context.WithValue(ctx, shareKey{}, &body.decoded)
	}
	r = r.WithContext(ctx)
	r.Body = body
	in.next.ServeHTTP(w, r)
}

// admit says why a request is refused by its head alone.
func (in *intake) admit(r *http.Request) error {
	if in.gate != nil {
		if err := (authorizer{in.gate}).check(r.Context(), r.URL.Path); err != nil {
			return err
		}
	}
	if text := r.Header.Get(header.Nodes); text != "" {
		nodes, err := strconv.Atoi(text)
		if err != nil {
			return wire.Invalid(header.Nodes, "%q is not a number", text)
		}
		return wire.Within("graph", in.limits.CheckNodeCount(nodes))
	}
	return nil
}

// refuse answers a call in its own protocol.
func (in *intake) refuse(w http.ResponseWriter, r *http.Request, err error) {
	in.linger(w, r)
	_ = in.errors.Write(w, r, toConnectError(err)) // the caller has gone if this fails
}

// linger passes over the body of a refused request, for a moment. Many clients of HTTP/1.1 send
// all of it before they read, and would see a broken connection instead of the reason.
func (in *intake) linger(w http.ResponseWriter, r *http.Request) {
	if r.ProtoMajor > 1 || r.ContentLength == 0 || r.Header.Get("Expect") != "" {
		return
	}
	err := http.NewResponseController(w).SetReadDeadline(time.Now().Add(lingerTime))
	if !errors.Is(err, http.ErrNotSupported) && r.ContentLength > 0 && r.ContentLength <= 2*int64(in.most) {
		_, _ = io.Copy(io.Discard, r.Body) // the server closes the connection if this fails
	}
}

type shareKey struct{}

// beginsToWait gives back the memory of a call that may now wait for long.
func beginsToWait(ctx context.Context) {
	if s, ok := ctx.Value(shareKey{}).(*share); ok {
		s.release()
	}
}
