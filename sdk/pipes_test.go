package heddle

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"time"

	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// pipes is a network in memory.
type pipes struct {
	conns chan net.Conn
	done  chan struct{}
	once  sync.Once

	mu     sync.Mutex
	all    []net.Conn
	hole   bool          // connections are neither made nor refused
	frozen chan struct{} // nil, or closed when it goes on
}

func newPipes() *pipes { return &pipes{conns: make(chan net.Conn), done: make(chan struct{})} }

func (l *pipes) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *pipes) Close() error {
	l.once.Do(func() { close(l.done) })
	return nil
}

func (l *pipes) Addr() net.Addr { return pipeAddr{} }

type pipeAddr struct{}

func (pipeAddr) Network() string { return "pipe" }
func (pipeAddr) String() string  { return "pipe" }

func (l *pipes) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	l.mu.Lock()
	hole := l.hole
	l.mu.Unlock()
	if hole {
		ctx, cancel := context.WithTimeout(ctx, rpc.DialTimeout)
		defer cancel()
		<-ctx.Done()
		return nil, &net.OpError{Op: "dial", Net: "pipe", Err: ctx.Err()}
	}
	client, server := net.Pipe()
	select {
	case l.conns <- hanging{server, l}:
		l.mu.Lock()
		l.all = append(l.all, client)
		l.mu.Unlock()
		return swallowing{client, l}, nil
	case <-l.done:
		return nil, &net.OpError{Op: "dial", Net: "pipe", Err: errors.New("refused")}
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// freeze has the engine's side hang until thaw, with all connections open.
func (l *pipes) freeze() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.frozen = make(chan struct{})
	for _, c := range l.all {
		_ = c.SetWriteDeadline(time.Now()) // ends what is being written
	}
}

func (l *pipes) thaw() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.frozen != nil {
		close(l.frozen)
		l.frozen = nil
		for _, c := range l.all {
			_ = c.SetWriteDeadline(time.Time{})
		}
	}
}

// hang waits while the engine's side hangs.
func (l *pipes) hang() {
	l.mu.Lock()
	frozen := l.frozen
	l.mu.Unlock()
	if frozen != nil {
		<-frozen
	}
}

// hanging is a connection of an engine that may hang.
type hanging struct {
	net.Conn
	l *pipes
}

func (c hanging) Read(p []byte) (int, error) {
	c.l.hang()
	n, err := c.Conn.Read(p)
	c.l.hang()
	return n, err
}

func (c hanging) Write(p []byte) (int, error) {
	c.l.hang()
	return c.Conn.Write(p)
}

// swallowing is the other side of it: the network takes what nobody reads.
type swallowing struct {
	net.Conn
	l *pipes
}

func (c swallowing) Write(p []byte) (int, error) {
	c.l.mu.Lock()
	frozen := c.l.frozen != nil
	c.l.mu.Unlock()
	if frozen {
		return len(p), nil
	}
	n, err := c.Conn.Write(p)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return len(p), nil
	}
	return n, err
}

// cut breaks all connections.
func (l *pipes) cut() {
	l.thaw()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.all {
		_ = c.Close()
	}
	l.all = nil
}
