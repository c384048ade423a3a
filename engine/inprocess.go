package engine

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
)

// HTTPClient returns a client for programs that the engine is part of. Its calls go to
// this engine, whatever their address says, and never leave the process. So they need
// neither a port nor a token, and may do everything: do not pass on through it what
// others send. Calls wait until the engine has started.
//
//	heddle.NewClient(heddle.ClientConfig{Addrs: []string{"http://engine"}, HTTPClient: e.HTTPClient()})
func (e *Engine) HTTPClient() *http.Client { return e.inProcess.client }

// inProcessTransport is a listener whose connections begin and end in this process.
type inProcessTransport struct {
	client        *http.Client
	pipeTransport *http.Transport
	// directHandler takes calls without a connection, while it is set; calls is their context.
	directHandler atomic.Pointer[http.Handler]
	callsCtx      context.Context
	cancelCalls   context.CancelFunc

	conns     chan net.Conn
	closed    chan struct{}
	closeOnce sync.Once
}

var _ net.Listener = (*inProcessTransport)(nil)

func (t *inProcessTransport) init() {
	t.conns, t.closed = make(chan net.Conn), make(chan struct{})
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	// Workers are told the addresses of the engines, which may begin with https.
	t.pipeTransport = &http.Transport{Protocols: &protocols, DialContext: t.dial, DialTLSContext: t.dial}
	t.client = &http.Client{Transport: t}
	t.callsCtx, t.cancelCalls = context.WithCancel(context.Background())
}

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
