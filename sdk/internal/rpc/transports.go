package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"time"
)

const (
	// DialTimeout bounds how long a connection may take to be made, and to show
	// which HTTP it speaks: there are other engines.
	DialTimeout = 2 * time.Second
	// silence is how long a server that speaks HTTP/1.1 may take over its answer.
	// HTTP/2 has pings to find out whether it is still there.
	silence = time.Minute
	// A connection that has been quiet for so long gets a ping. If the leader of several engines
	// hangs, another one leads 1.4 seconds later. A single address may be that of a proxy, and
	// some of those allow only 60 pings a minute.
	pingSeveral = 400 * time.Millisecond
	pingOne     = time.Second
	// idleConns is how many connections of HTTP/1.1 stay open between calls. A
	// worker has a few calls under way at any time, each on its own.
	idleConns = 64
)

// Transports is the client's own transport. It speaks HTTP/2 wherever that is spoken,
// else HTTP/1.1, as many proxies and plain servers do. TLS agrees on one of them by
// itself. In clear text nobody says which one it speaks: the first connection to an
// address finds out, before the first call.
type Transports struct {
	secure *http.Transport // both, over TLS
	clear2 *http.Transport // HTTP/2 in clear text
	clear1 *http.Transport // HTTP/1.1 in clear text
	slow   *http.Transport // HTTP/1.1 with generous time limits

	mu    sync.Mutex
	heard map[string]*greeting // by host and port
}

// greeting is what a server in clear text has shown, or is about to show.
type greeting struct {
	done  chan struct{}
	http2 bool
	err   error
}

// dialer makes connections. The system finds out within half a minute when nobody
// is at the other end any more, also where HTTP/1.1 only waits.
var dialer = net.Dialer{
	Timeout:         DialTimeout,
	KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: 15 * time.Second, Interval: 5 * time.Second, Count: 3},
}

// NewTransports returns the transport of a client that was given so many addresses.
func NewTransports(conf *tls.Config, addrs int) *Transports {
	var both, clear1 http.Protocols
	both.SetHTTP1(true)
	both.SetHTTP2(true)
	clear1.SetHTTP1(true)
	n := &Transports{
		secure: NewHTTP2Transport(conf, addrs), clear2: NewHTTP2Transport(conf, addrs), clear1: NewHTTP2Transport(conf, addrs),
		heard: make(map[string]*greeting),
	}
	n.secure.Protocols, n.clear1.Protocols = &both, &clear1
	n.clear1.ResponseHeaderTimeout = silence
	n.slow = NewHTTP2Transport(conf.Clone(), addrs)
	n.slow.Protocols, n.slow.DialContext, n.slow.TLSHandshakeTimeout = &clear1, (&net.Dialer{Timeout: silence}).DialContext, silence
	return n
}

// NewHTTP2Transport speaks HTTP/2 only: over TLS for https, in clear text for http.
func NewHTTP2Transport(conf *tls.Config, addrs int) *http.Transport {
	quiet := pingOne
	if addrs > 1 {
		quiet = pingSeveral
	}
	var protocols http.Protocols
	protocols.SetHTTP2(true)
	protocols.SetUnencryptedHTTP2(true)
	return &http.Transport{
		Proxy:                 http.ProxyFromEnvironment,
		DialContext:           dialer.DialContext,
		Protocols:             &protocols,
		TLSClientConfig:       conf,
		TLSHandshakeTimeout:   5 * time.Second,
		IdleConnTimeout:       90 * time.Second,
		MaxIdleConnsPerHost:   idleConns,
		DisableCompression:    true,
		ExpectContinueTimeout: time.Second,
		// A connection that carries nothing while calls wait is probed: an engine
		// that went away without a word, or hangs, is noticed a second later.
		HTTP2: &http.HTTP2Config{SendPingTimeout: quiet, PingTimeout: time.Second},
	}
}

type patientKey struct{}

// WithLongTimeouts returns a context for the calls of a process that is short of CPU time. It notices
// new connections and the answers to pings so late that it would take every engine for dead.
func WithLongTimeouts(ctx context.Context) context.Context {
	return context.WithValue(ctx, patientKey{}, true)
}

// RoundTrip implements http.RoundTripper.
func (n *Transports) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Context().Value(patientKey{}) != nil {
		return n.slow.RoundTrip(req)
	}
	if req.URL.Scheme != "http" {
		return n.secure.RoundTrip(req)
	}
	if proxy, err := n.clear1.Proxy(req); err != nil || proxy != nil {
		return n.clear1.RoundTrip(req) // what proxies pass on in clear text is HTTP/1.1
	}
	addr := net.JoinHostPort(req.URL.Hostname(), req.URL.Port())
	if req.URL.Port() == "" {
		addr = net.JoinHostPort(req.URL.Hostname(), "80")
	}
	g := n.greet(addr)
	select {
	case <-g.done:
	case <-req.Context().Done():
		g = &greeting{err: context.Cause(req.Context())}
	}
	if g.err != nil {
		if req.Body != nil {
			req.Body.Close()
		}
		return nil, g.err
	}
	transport := n.clear1
	if g.http2 {
		transport = n.clear2
	}
	res, err := transport.RoundTrip(req)
	if err != nil && req.Context().Err() == nil {
		n.forget(addr, g) // something else may answer there next time
	}
	return res, err
}

// greet gives what is known of an address. Who asks while somebody finds out shares
// the answer: a machine that is gone costs all of them the same two seconds.
func (n *Transports) greet(addr string) *greeting {
	n.mu.Lock()
	defer n.mu.Unlock()
	g := n.heard[addr]
	if g == nil {
		g = &greeting{done: make(chan struct{})}
		n.heard[addr] = g
		go func() {
			g.http2, g.err = speaksHTTP2(n.clear2.DialContext, addr)
			if g.err != nil {
				n.forget(addr, g)
			}
			close(g.done)
		}()
	}
	return g
}

func (n *Transports) forget(addr string, g *greeting) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.heard[addr] == g {
		delete(n.heard, addr)
	}
}

func (n *Transports) CloseIdle() {
	for _, t := range []*http.Transport{n.secure, n.clear2, n.clear1, n.slow} {
		t.CloseIdleConnections()
	}
}

const (
	// prefaceHTTP2 is how a client of HTTP/2 begins (RFC 9113, 3.4), with empty
	// settings. A server of HTTP/1.1 takes it for a request, and refuses it.
	prefaceHTTP2 = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + "\x00\x00\x00\x04\x00\x00\x00\x00\x00"
	// settingsFrame is the type of the frame with which a server of HTTP/2 begins.
	settingsFrame = 4
)

// speaksHTTP2 finds out what the server at an address speaks in clear text. An
// error says that nobody answers there.
func speaksHTTP2(dial func(ctx context.Context, network, addr string) (net.Conn, error), addr string) (bool, error) {
	ctx, cancel := context.WithTimeout(context.Background(), DialTimeout)
	defer cancel()
	conn, err := dial(ctx, "tcp", addr)
	if err != nil {
		return false, err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(DialTimeout)) // without one the read below fails too, later
	var head [9]byte
	_, err = io.WriteString(conn, prefaceHTTP2)
	if err == nil {
		_, err = io.ReadFull(conn, head[:])
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return false, &net.OpError{Op: "dial", Net: "tcp", Addr: conn.RemoteAddr(), Err: errMute}
	}
	return err == nil && head[3] == settingsFrame, nil // some servers of HTTP/1.1 just hang up
}

// errMute: a server takes connections and does not say a word on them.
var errMute = errors.New("the server accepts connections but does not answer")
