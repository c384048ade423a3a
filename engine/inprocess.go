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
func (e *Engine) HTTPClient() *http.Client { return e.memory.client }

// memory is a listener whose connections begin and end in this process.
type memory struct {
	client *http.Client
	wire   *http.Transport
	// handler takes calls without a connection, while it is set; calls is their context.
	handler  atomic.Pointer[http.Handler]
	calls    context.Context
	endCalls context.CancelFunc

	conns chan net.Conn
	done  chan struct{}
	once  sync.Once
}

var _ net.Listener = (*memory)(nil)

func (m *memory) init() {
	m.conns, m.done = make(chan net.Conn), make(chan struct{})
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	// Workers are told the addresses of the engines, which may begin with https.
	m.wire = &http.Transport{Protocols: &protocols, DialContext: m.dial, DialTLSContext: m.dial}
	m.client = &http.Client{Transport: m}
	m.calls, m.endCalls = context.WithCancel(context.Background())
}

func (m *memory) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	ours, theirs := net.Pipe()
	select {
	case m.conns <- theirs:
		return ours, nil
	case <-m.done:
		return nil, &net.OpError{Op: "dial", Net: "memory", Err: errors.New("the engine has stopped")}
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Accept implements net.Listener.
func (m *memory) Accept() (net.Conn, error) {
	select {
	case c := <-m.conns:
		return c, nil
	case <-m.done:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (m *memory) Close() error {
	m.handler.Store(nil)
	m.once.Do(func() { close(m.done) })
	return nil
}

// Addr implements net.Listener.
func (m *memory) Addr() net.Addr { return &net.UnixAddr{Name: "memory", Net: "unix"} }
