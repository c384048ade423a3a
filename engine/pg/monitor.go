package pg

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

const (
	// connectTime bounds a connection's beginning, unless the DSN does.
	connectTime = 5 * time.Second
	// keepAlive is how often the system looks whether the server of an idle
	// connection is still there.
	keepAlive = 15 * time.Second
	// unackedTime is how long bytes may go unacknowledged before the system gives
	// a connection up, where it can be told so. Otherwise that takes a quarter of
	// an hour.
	unackedTime = 10 * time.Second

	// silenceLook is the time between two looks at whether the server is silent.
	silenceLook = 250 * time.Millisecond
)

// errBroken ends a dial that Break has met, errCut one after Cut.
var (
	errBroken = fmt.Errorf("postgres is silent: %w", net.ErrClosed)
	errCut    = fmt.Errorf("postgres is given up: %w", net.ErrClosed)
)

// systemDialer makes the connections, unless the program has a dialer of its own.
var systemDialer = net.Dialer{KeepAlive: keepAlive, Control: giveUpUnacked}

// monitor watches all connections to the server. It makes them, knows for how long
// the server has left everything unanswered, and can give up what waits.
type monitor struct {
	mu      sync.Mutex
	open    map[*monitoredConn]struct{}
	waiting int       // connections and dials that wait for the server
	since   time.Time // when the first of them began to, or the last answer if that is later
	gone    bool      // it was given up, and has answered nothing since
	breaks  context.Context
	breakUp context.CancelCauseFunc
	cut     bool
}

func newMonitor() *monitor {
	m := &monitor{open: make(map[*monitoredConn]struct{})}
	m.breaks, m.breakUp = context.WithCancelCause(context.Background())
	return m
}

// through returns a dialer whose connections this monitor watches.
func (m *monitor) through(dial pgconn.DialFunc) pgconn.DialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		return m.dial(ctx, dial, network, addr)
	}
}

func (m *monitor) dial(ctx context.Context, dial pgconn.DialFunc, network, addr string) (net.Conn, error) {
	m.mu.Lock()
	if m.cut {
		m.mu.Unlock()
		return nil, errCut
	}
	breaks := m.breaks
	m.ask()
	m.mu.Unlock()

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(breaks, func() { cancel(context.Cause(breaks)) })()
	conn, err := dial(ctx, network, addr)

	m.mu.Lock()
	defer m.mu.Unlock()
	m.waiting--
	if breaks.Err() != nil { // the dialer's own error would say that the caller has given up
		if err == nil {
			conn.Close()
		}
		return nil, context.Cause(breaks)
	}
	if err != nil {
		return nil, err
	}
	c := &monitoredConn{Conn: conn, monitor: m}
	m.open[c] = struct{}{}
	return c, nil
}

// ask notes that something waits for the server. m.mu is held.
func (m *monitor) ask() {
	m.waiting++
	if m.waiting == 1 && !m.gone {
		m.since = time.Now()
	}
}

// silence is how long the server has answered nothing of what waits for it; 0:
// nothing waits.
func (m *monitor) silence() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.waiting == 0 {
		return 0
	}
	return time.Since(m.since)
}

// isGone: the server was given up, and has answered nothing since.
func (m *monitor) isGone() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.gone
}

// end closes the connections there are and ends the dials under way; cut refuses
// new ones as well.
func (m *monitor) end(why error, cut bool) {
	m.mu.Lock()
	m.gone = true
	m.breakUp(why)
	m.breaks, m.breakUp = context.WithCancelCause(context.Background())
	m.cut = m.cut || cut
	open := make([]*monitoredConn, 0, len(m.open))
	for c := range m.open {
		open = append(open, c)
	}
	m.mu.Unlock()
	for _, c := range open {
		c.Close()
	}
}

// monitoredConn is a connection whose questions and answers are noted: a write asks,
// and so does who goes on to read, for the rest of an answer; whatever is read
// answers.
type monitoredConn struct {
	net.Conn
	monitor *monitor
	asked   bool // guarded by monitor.mu
	over    bool // guarded by monitor.mu: the answer that was read last is complete
}

// ready is how a complete answer ends, but for the state of the transaction. Behind a slow
// write, pgx reads ahead, and may wait for more than there is until the next statement:
// nobody waits for that. Over TLS it cannot be told; then the server is asked now and then
// whether it answers, for nothing.
var ready = []byte{'Z', 0, 0, 0, 5}

// Write implements net.Conn.
func (c *monitoredConn) Write(b []byte) (int, error) {
	c.ask(true)
	return c.Conn.Write(b)
}

// Read implements net.Conn.
func (c *monitoredConn) Read(b []byte) (int, error) {
	c.ask(false)
	n, err := c.Conn.Read(b)
	c.monitor.mu.Lock()
	defer c.monitor.mu.Unlock()
	if n > 0 {
		c.over = n > len(ready) && bytes.Equal(b[n-len(ready)-1:n-1], ready)
		c.answered()
		c.monitor.since, c.monitor.gone = time.Now(), false
	}
	if err != nil {
		c.answered() // nobody waits any more
	}
	return n, err
}

func (c *monitoredConn) ask(anew bool) {
	c.monitor.mu.Lock()
	defer c.monitor.mu.Unlock()
	if anew {
		c.over = false
	}
	if _, open := c.monitor.open[c]; open && !c.asked && !c.over {
		c.asked = true
		c.monitor.ask()
	}
}

// Close implements net.Conn.
func (c *monitoredConn) Close() error {
	c.monitor.mu.Lock()
	c.answered()
	delete(c.monitor.open, c)
	c.monitor.mu.Unlock()
	return c.Conn.Close()
}

// answered notes that the connection does not wait any more. monitor.mu is held.
func (c *monitoredConn) answered() {
	if c.asked {
		c.asked = false
		c.monitor.waiting--
	}
}

// Silence is how long the server has been silent: since the oldest statement
// that waits was sent, or the last answer to any other came if that was later.
// 0: nothing waits. A notification that is waited for does not count.
func (s *Server) Silence() time.Duration { return s.monitor.silence() }

// Gone reports whether the server was given up, and has answered nothing since.
func (s *Server) Gone() bool { return s.monitor.isGone() }

// Answers asks the server for an answer, on a connection of its own: one that is
// dead decides nothing. Of several hosts in the DSN all are asked, and one that
// would serve is enough. Nil: the answer came. However many ask, other nodes among
// them, the server gets one such connection at a time.
func (s *Server) Answers(ctx context.Context) error {
	return s.question.do(ctx, func() error {
		config, err := s.toAsk(s.watching)
		if err != nil {
			return err
		}
		asking, cancel := context.WithTimeout(s.watching, s.config.AnswerTime)
		defer cancel()
		if err := anyAnswers(asking, config); err != nil {
			return fmt.Errorf("check that postgres responds: %w", err)
		}
		return nil
	})
}

// anyAnswers asks all hosts at once: in their order, a dead one would use up the
// time of the others.
func anyAnswers(ctx context.Context, config *pgx.ConnConfig) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	hosts := eachHost(config)
	answers := make(chan error)
	for _, host := range hosts {
		go func() { answers <- hostAnswers(ctx, host) }()
	}
	var errs []error
	for range hosts {
		err := <-answers
		if err == nil {
			cancel() // the others end at once
		}
		errs = append(errs, err)
	}
	if slices.Contains(errs, nil) {
		return nil
	}
	return errors.Join(errs...)
}

// eachHost gives a configuration for each host, with all the ways to it.
func eachHost(config *pgx.ConnConfig) (hosts []*pgx.ConnConfig) {
	ways := append([]*pgconn.FallbackConfig{{Host: config.Host, Port: config.Port, TLSConfig: config.TLSConfig}}, config.Fallbacks...)
	for len(ways) > 0 {
		n := 1
		for n < len(ways) && ways[n].Host == ways[0].Host && ways[n].Port == ways[0].Port {
			n++
		}
		c := config.Copy()
		c.Host, c.Port, c.TLSConfig, c.Fallbacks = ways[0].Host, ways[0].Port, ways[0].TLSConfig, ways[1:n]
		hosts, ways = append(hosts, c), ways[n:]
	}
	return hosts
}

func hostAnswers(ctx context.Context, config *pgx.ConnConfig) error {
	conn, err := pgx.ConnectConfig(ctx, config)
	if code := Code(err); code == codeTooManyConnections || code == codeWrongPassword {
		return nil // it is there, and serves the connections that are open
	}
	if err != nil {
		return err
	}
	return conn.Close(ctx) // it has answered the check of every new connection
}

// watch gives up what waits for a silent server, so that a caller learns that
// nothing is known of his call, and can try another node. It ends with the pools.
func (s *Server) watch() {
	ctx := s.watching
	look := time.NewTicker(silenceLook)
	defer look.Stop()
	for {
		select {
		case <-look.C:
		case <-ctx.Done():
			return
		}
		if s.Silence() < 2*s.config.AnswerTime {
			continue
		}
		known := s.monitor.isGone()
		err := s.Answers(ctx)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			if !known {
				s.log.Warn("postgres does not respond, abandoning the calls that wait for it", "error", err)
			}
			s.Break()
		case known:
			s.log.Info("postgres responds again")
		}
	}
}

// Break ends what waits for a server that does not answer: its connections are
// closed. Statements fail, and a COMMIT is in doubt; the next ones are sent over
// new connections.
func (s *Server) Break() { s.monitor.end(errBroken, false) }

// Cut is Break for good: no connection is made any more. What waits comes to its
// end, so that Close returns soon.
func (s *Server) Cut() { s.monitor.end(errCut, true) }
