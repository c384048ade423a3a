package engine

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// HTTPClient returns an in-process client for the program that embeds the engine. Its requests go to this engine
// regardless of their URL, and never leave the process. They need neither a port nor a token, and have full
// permissions, so never use this client to forward outside requests. Requests wait until the engine has started, so call
// [Engine.Start] before you make any from the goroutine that will call [Engine.Run]. After the engine has stopped,
// the SDK's client returns ErrUnavailable immediately, instead of retrying.
//
//	heddle.NewClient(heddle.ClientConfig{Addrs: []string{"http://engine"}, HTTPClient: e.HTTPClient()})
func (e *Engine) HTTPClient() *http.Client { return e.inProcess.client }

// inProcessTransport carries the calls of HTTPClient. It is the client's http.RoundTripper, and also a
// net.Listener that the engine serves. Its connections are pipes in memory.
type inProcessTransport struct {
	client        *http.Client
	pipeTransport *http.Transport // for the calls that need a connection
	// directHandler serves the calls that need no connection. It is nil before the start and after the stop.
	directHandler atomic.Pointer[http.Handler]
	callsCtx      context.Context // the context of those calls; it ends when the server closes
	cancelCalls   context.CancelFunc

	log         *slog.Logger
	engineState *atomic.Int32
	warnOnce    sync.Once

	conns     chan net.Conn // dial sends the server's end of each pipe, and Accept receives it
	closed    chan struct{}
	closeOnce sync.Once
}

var _ net.Listener = (*inProcessTransport)(nil)

func (t *inProcessTransport) init(log *slog.Logger, engineState *atomic.Int32) {
	t.log, t.engineState = log, engineState
	t.conns = make(chan net.Conn)
	t.closed = make(chan struct{})
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	// Workers learn the URLs of the engines, which may begin with https. Those get a plain pipe too.
	t.pipeTransport = &http.Transport{Protocols: &protocols, DialContext: t.dial, DialTLSContext: t.dial}
	t.client = &http.Client{Transport: t}
	t.callsCtx, t.cancelCalls = context.WithCancel(context.Background())
}

// warnNotStartedAfter is how long a call may wait for Engine.Start to be called before that is logged.
const warnNotStartedAfter = 3 * time.Second

var errNotStarted = errors.New("the embedded engine has not been started; call its Start method before you use the client")

// NotStarted returns an error until Engine.Start has been called. The SDK adds it to the errors of its calls.
func (t *inProcessTransport) NotStarted() error {
	if t.engineState.Load() == stateNew {
		return errNotStarted
	}
	return nil
}

// HasStopped reports whether the engine has stopped. An engine cannot start again, so the SDK stops retrying its calls.
func (t *inProcessTransport) HasStopped() bool {
	select {
	case <-t.closed:
		return true
	default:
		return false
	}
}

// roundTripBeforeStart sends a request that has to wait for the engine, and logs why.
func (t *inProcessTransport) roundTripBeforeStart(req *http.Request) (*http.Response, error) {
	warning := time.AfterFunc(warnNotStartedAfter, func() {
		if err := t.NotStarted(); err != nil {
			t.warnOnce.Do(func() { t.log.Warn("a call is waiting for the engine", "call", req.URL.Path, "error", err) })
		}
	})
	defer warning.Stop()
	return t.pipeTransport.RoundTrip(req)
}

// dial returns a new pipe to the engine, whatever the address. It waits until the engine accepts it.
func (t *inProcessTransport) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	clientEnd, serverEnd := net.Pipe()
	select {
	case t.conns <- serverEnd:
		return clientEnd, nil
	case <-t.closed:
		return nil, &net.OpError{Op: "dial", Net: "memory", Err: errors.New("the engine has stopped")}
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Accept implements net.Listener.
func (t *inProcessTransport) Accept() (net.Conn, error) {
	select {
	case c := <-t.conns:
		return c, nil
	case <-t.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (t *inProcessTransport) Close() error {
	t.directHandler.Store(nil)
	t.closeOnce.Do(func() { close(t.closed) })
	return nil
}

// Addr implements net.Listener.
func (t *inProcessTransport) Addr() net.Addr { return &net.UnixAddr{Name: "memory", Net: "unix"} }
