// Package intake protects the engine from requests that are too large or too many. It stands
// before everything that reads the body of a request, and lets a message be decoded only if the
// message is within its limit and there is memory for it. It also joins requests that clients
// send in parts.
//
// Only engine/api calls it, and tells it about the methods. It starts no goroutines.
package intake

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/reflect/protoreflect"
)

const (
	// MaxPublicBytes is the largest message of a method of the class Public.
	MaxPublicBytes = 8 << 10
	// maxPublicFormBytes is the largest message of a method of the class PublicForm.
	maxPublicFormBytes = 64 << 10
	// MaxWaitingBytes is the largest message of a method of the class WaitingRead. It is small
	// because there are many such calls, and they stay for a long time.
	MaxWaitingBytes = 16 << 10
	// discardTimeout bounds how long the body of a refused request is read and thrown away.
	discardTimeout = time.Second
)

// Class groups the methods that have the same limits. The classes take their memory from
// separate pools, so that a flood of submissions, for example, cannot keep workers from
// reporting. Only the two public classes share a pool, and the two classes of reads another.
type Class uint8

const (
	// Read is for methods that change nothing and answer at once.
	Read Class = iota
	// WaitingRead is for methods that change nothing, and wait for events or stream their response.
	WaitingRead
	// Change is for submissions, commands and the calls between engines.
	Change
	// Public is for methods that anybody may call without a token.
	Public
	// PublicForm is like Public, but leaves space for a form that somebody has filled in.
	PublicForm
	// WorkerWait is for the polls and heartbeats of workers.
	WorkerWait
	// WorkerNews is for the progress and log lines that workers send.
	WorkerNews
	// WorkerReport is for all other calls of workers.
	WorkerReport
)

// Method is a method of the API.
type Method struct {
	Descriptor protoreflect.MethodDescriptor
	Class      Class
}

// Config is what a Handler needs to know about the API. All fields must be set.
type Config struct {
	// Methods has every method of the API, by its path.
	Methods map[string]Method
	// MaxRequestBytes is the largest message after decompression. Some classes allow less.
	MaxRequestBytes int
	// Admit returns an error if the path and the headers of a request are enough to refuse it.
	// It is called before any of the body is read.
	Admit func(*http.Request) error
	// ToConnectError converts an error, such as ErrOverloaded, to what the caller gets to see.
	ToConnectError func(error) *connect.Error
}

// methodLimits says how the requests of one method are read.
type methodLimits struct {
	pool            *memoryPool
	maxMessageBytes int
	shape           messageShape
	clientStreams   bool // a request consists of many messages
	acceptsParts    bool // a request may come in parts; see Joiner
	isPublic        bool // anybody may call the method, so even a small request must arrive in time
	waitsForEvents  bool // a call may last long, so it must not keep memory of the pool while it waits
}

// Handler applies the limits to each request, and passes on those that are within them.
type Handler struct {
	next        http.Handler
	config      Config
	limits      map[string]*methodLimits // by the path of the method
	reflection  *methodLimits            // for gRPC's reflection service, which is not in config.Methods
	errorWriter *connect.ErrorWriter
}

// New returns a Handler that stands before next.
func New(next http.Handler, config Config) *Handler {
	byClass := limitsByClass(config.MaxRequestBytes)
	h := &Handler{
		next:        next,
		config:      config,
		limits:      make(map[string]*methodLimits),
		reflection:  &methodLimits{pool: byClass[Read].pool, maxMessageBytes: MaxWaitingBytes, clientStreams: true},
		errorWriter: connect.NewErrorWriter(),
	}
	shapes := make(shapeCache)
	for path, method := range config.Methods {
		limits := byClass[method.Class]
		limits.shape = *shapes.shapeOf(method.Descriptor.Input())
		limits.clientStreams = method.Descriptor.IsStreamingClient()
		h.limits[path] = &limits
	}
	return h
}

// limitsByClass creates the memory pools, and returns the limits that the methods of each class share.
func limitsByClass(maxRequestBytes int) map[Class]methodLimits {
	const mib = 1 << 20
	// Large messages are usual among changes and reports, so a few of the largest must fit at once.
	newLargePool := func() *memoryPool {
		return newMemoryPool(max(32*mib, 2*maxRequestBytes), max(64*mib, 4*maxRequestBytes))
	}
	reads := newMemoryPool(8*mib, 16*mib)
	public := newMemoryPool(4*mib, 8*mib)
	return map[Class]methodLimits{
		Read:         {pool: reads, maxMessageBytes: maxRequestBytes},
		WaitingRead:  {pool: reads, maxMessageBytes: MaxWaitingBytes, waitsForEvents: true},
		Change:       {pool: newLargePool(), maxMessageBytes: maxRequestBytes, acceptsParts: true},
		Public:       {pool: public, maxMessageBytes: MaxPublicBytes, isPublic: true},
		PublicForm:   {pool: public, maxMessageBytes: maxPublicFormBytes, isPublic: true},
		WorkerWait:   {pool: newMemoryPool(16*mib, 32*mib), maxMessageBytes: maxRequestBytes, acceptsParts: true, waitsForEvents: true},
		WorkerNews:   {pool: newMemoryPool(16*mib, 32*mib), maxMessageBytes: maxRequestBytes, acceptsParts: true},
		WorkerReport: {pool: newLargePool(), maxMessageBytes: maxRequestBytes, acceptsParts: true},
	}
}

// limitsFor returns the limits of the method with that path, or nil if there is no such method.
func (h *Handler) limitsFor(path string) *methodLimits {
	if strings.HasPrefix(path, "/grpc.reflection.") {
		return h.reflection
	}
	return h.limits[path]
}

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	limits := h.limitsFor(r.URL.Path)
	if limits == nil {
		h.next.ServeHTTP(w, r) // health checks, metrics and the admin page read no body
		return
	}
	if err := h.config.Admit(r); err != nil {
		h.refuse(w, r, err)
		return
	}
	body := newLimitedBody(h, limits, w, r)
	defer body.endCall()
	if r.Method == http.MethodGet {
		if err := body.reserveForQuery(); err != nil {
			h.refuse(w, r, err)
			return
		}
		h.next.ServeHTTP(w, r)
		return
	}
	ctx := r.Context()
	if limits.waitsForEvents {
		ctx = context.WithValue(ctx, reservationKey{}, &body.decodedMemory)
	}
	r = r.WithContext(ctx)
	r.Body = body
	h.next.ServeHTTP(w, r)
}

// refuse answers a call with an error, in the caller's protocol.
func (h *Handler) refuse(w http.ResponseWriter, r *http.Request, err error) {
	h.discardBody(w, r)
	_ = h.errorWriter.Write(w, r, h.config.ToConnectError(err)) // the caller has gone if this fails
}

// discardBody reads the rest of a refused request, for at most discardTimeout. Many clients of
// HTTP/1.1 send the whole body before they read the response. They would otherwise see a broken
// connection instead of the reason for the refusal.
func (h *Handler) discardBody(w http.ResponseWriter, r *http.Request) {
	if r.ProtoMajor > 1 || r.ContentLength == 0 || r.Header.Get("Expect") != "" {
		return
	}
	err := http.NewResponseController(w).SetReadDeadline(time.Now().Add(discardTimeout))
	hasDeadline := !errors.Is(err, http.ErrNotSupported)
	isShort := r.ContentLength > 0 && r.ContentLength <= 2*int64(h.config.MaxRequestBytes)
	if hasDeadline && isShort {
		_, _ = io.Copy(io.Discard, r.Body) // the server closes the connection if this fails
	}
}

// reservationKey is the context key of the reservation that ReleaseMemory releases.
type reservationKey struct{}

// ReleaseMemory gives back the memory that is reserved for the decoded request of a call. A
// handler calls it before it waits for events. Otherwise, calls that do nothing but wait could
// use up the pool. It has no effect unless the method's class is WaitingRead or WorkerWait.
func ReleaseMemory(ctx context.Context) {
	if reserved, ok := ctx.Value(reservationKey{}).(*reservation); ok {
		reserved.release()
	}
}
