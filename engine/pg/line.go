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

// line is the way to the server. It makes all connections, knows for how long
// the server has left everything unanswered, and can give up what waits.
type line struct {
	mu      sync.Mutex
	open    map[*lineConn]struct{}
	waiting int       // connections and dials that wait for the server
	since   time.Time // when the first of them began to, or the last answer if that is later
	gone    bool      // it was given up, and has answered nothing since
	breaks  context.Context
	breakUp context.CancelCauseFunc
	cut     bool
}

func newLine() *line {
	l := &line{open: make(map[*lineConn]struct{})}
	l.breaks, l.breakUp = context.WithCancelCause(context.Background())
	return l
}

// through returns a dialer whose connections go over this line.
func (l *line) through(dial pgconn.DialFunc) pgconn.DialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		return l.dial(ctx, dial, network, addr)
	}
}

func (l *line) dial(ctx context.Context, dial pgconn.DialFunc, network, addr string) (net.Conn, error) {
	l.mu.Lock()
	if l.cut {
		l.mu.Unlock()
		return nil, errCut
	}
	breaks := l.breaks
	l.ask()
	l.mu.Unlock()

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(breaks, func() { cancel(context.Cause(breaks)) })()
	conn, err := dial(ctx, network, addr)

	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting--
	if breaks.Err() != nil { // the dialer's own error would say that the caller has given up
		if err == nil {
			conn.Close()
		}
		return nil, context.Cause(breaks)
	}
	if err != nil {
		return nil, err
	}
	c := &lineConn{Conn: conn, line: l}
	l.open[c] = struct{}{}
	return c, nil
}

// ask notes that something waits for the server. l.mu is held.
func (l *line) ask() {
	l.waiting++
	if l.waiting == 1 && !l.gone {
		l.since = time.Now()
	}
}

// silence is how long the server has answered nothing of what waits for it; 0:
// nothing waits.
func (l *line) silence() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.waiting == 0 {
		return 0
	}
	return time.Since(l.since)
}

// isGone: the server was given up, and has answered nothing since.
func (l *line) isGone() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.gone
}

// end closes the connections there are and ends the dials under way; cut refuses
// new ones as well.
func (l *line) end(why error, cut bool) {
	l.mu.Lock()
	l.gone = true
	l.breakUp(why)
	l.breaks, l.breakUp = context.WithCancelCause(context.Background())
	l.cut = l.cut || cut
	open := make([]*lineConn, 0, len(l.open))
	for c := range l.open {
		open = append(open, c)
	}
	l.mu.Unlock()
	for _, c := range open {
		c.Close()
	}
}

// lineConn is a connection whose questions and answers are noted: a write asks,
// and so does who goes on to read, for the rest of an answer; whatever is read
// answers.
type lineConn struct {
	net.Conn
	line  *line
	asked bool // guarded by line.mu
	over  bool // guarded by line.mu: the answer that was read last is complete
}

// ready is how a complete answer ends, but for the state of the transaction. Behind a slow
// write, pgx reads ahead, and may wait for more than there is until the next statement:
// nobody waits for that. Over TLS it cannot be told; then the server is asked now and then
// whether it answers, for nothing.
var ready = []byte{'Z', 0, 0, 0, 5}

// Write implements net.Conn.
func (c *lineConn) Write(b []byte) (int, error) {
	c.ask(true)
	return c.Conn.Write(b)
}

// Read implements net.Conn.
func (c *lineConn) Read(b []byte) (int, error) {
	c.ask(false)
	n, err := c.Conn.Read(b)
	c.line.mu.Lock()
	defer c.line.mu.Unlock()
	if n > 0 {
		c.over = n > len(ready) && bytes.Equal(b[n-len(ready)-1:n-1], ready)
		c.answered()
		c.line.since, c.line.gone = time.Now(), false
	}
	if err != nil {
		c.answered() // nobody waits any more
	}
	return n, err
}

func (c *lineConn) ask(anew bool) {
	c.line.mu.Lock()
	defer c.line.mu.Unlock()
	if anew {
		c.over = false
	}
	if _, open := c.line.open[c]; open && !c.asked && !c.over {
		c.asked = true
		c.line.ask()
	}
}

// Close implements net.Conn.
func (c *lineConn) Close() error {
	c.line.mu.Lock()
	c.answered()
	delete(c.line.open, c)
	c.line.mu.Unlock()
	return c.Conn.Close()
}

// answered notes that the connection does not wait any more. line.mu is held.
func (c *lineConn) answered() {
	if c.asked {
		c.asked = false
		c.line.waiting--
	}
}

// Silence is how long the server has been silent: since the oldest statement
// that waits was sent, or the last answer to any other came if that was later.
// 0: nothing waits. A notification that is waited for does not count.
func (s *Server) Silence() time.Duration { return s.line.silence() }

// Gone reports whether the server was given up, and has answered nothing since.
func (s *Server) Gone() bool { return s.line.isGone() }

// Answers asks the server for an answer, on a connection of its own: one that is
// dead decides nothing. Of several hosts in the DSN all are asked, and one that
// would serve is enough. Nil: the answer came. However many ask, other nodes among
// them, the server gets one such connection at a time.
func (s *Server) Answers(ctx context.Context) error {
	return s.question.ask(ctx, func() error {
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
		known := s.line.isGone()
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
func (s *Server) Break() { s.line.end(errBroken, false) }

// Cut is Break for good: no connection is made any more. What waits comes to its
// end, so that Close returns soon.
func (s *Server) Cut() { s.line.end(errCut, true) }
