package sdkmail

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

// idleFor is how long a connection is kept without a mail.
const idleFor = time.Minute

var errClosed = errors.New("the mailer is closed; close it only after the worker has stopped")

// pool shares the connections to the mail server among the jobs, and knows whether mails are
// held back. A job takes a seat, which is the right to one connection.
//
// One job at a time is served until the first login has worked, and after a hold until the
// server has accepted a mail. So a wrong password or an empty quota is tried once.
type pool struct {
	connections int // at most
	mails       int // for each connection, at most

	line    chan struct{} // of one: its holder is the next to get a seat
	changed chan struct{} // of one: wakes the holder of line
	leaving sync.WaitGroup

	mu        sync.Mutex
	idle      []*connection // the last one was used last
	seats     int           // taken, also by connections that are saying QUIT
	loggedIn  bool
	closed    bool
	hold      *hold // the last one, until a later mail is accepted
	probe     *seat // of the mail that tries whether the hold still applies
	pace      pace
	allowance allowance
	throttled time.Time // when the server last asked to slow down
}

// seat is held by one job, until it calls leave.
type seat struct {
	conn  *connection // nil: the job has to open one
	after *hold       // the pool's when the seat was taken
	began time.Time
}

func newPool(connections, mails int) *pool {
	return &pool{connections: connections, mails: mails, line: make(chan struct{}, 1), changed: make(chan struct{}, 1)}
}

// take waits for a seat, and for the pace. The error is a *hold, errClosed, or that of ctx.
func (p *pool) take(ctx context.Context, a applicant) (*seat, error) {
	select {
	case p.line <- struct{}{}:
		defer func() { <-p.line }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	for ctx.Err() == nil {
		s, wait, err := p.free(a)
		if s != nil || err != nil {
			return s, err
		}
		var due <-chan time.Time
		if wait > 0 {
			due = time.After(wait)
		}
		select {
		case <-p.changed:
		case <-due:
		case <-ctx.Done():
		}
	}
	return nil, ctx.Err()
}

// free returns a seat, if there is one now. If only the pace is in the way, it returns how long to wait.
func (p *pool) free(a applicant) (s *seat, wait time.Duration, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.closed:
		return nil, 0, errClosed
	case p.probe != nil: // its answer may end the hold
		return nil, 0, nil
	case p.hold.stops(a):
		return nil, 0, p.hold
	case p.seats >= p.room(), p.seats > 0 && (p.hold != nil || !p.loggedIn):
		return nil, 0, nil
	}
	if wait := p.pace.start(); wait > 0 {
		return nil, wait, nil
	}
	p.seats++
	s = &seat{after: p.hold, began: time.Now()}
	if p.hold != nil {
		p.probe = s
	}
	if last := len(p.idle) - 1; last >= 0 {
		s.conn, p.idle = p.idle[last], p.idle[:last]
		s.conn.expiry.Stop()
	}
	return s, 0, nil
}

// room is how many connections may be open (p.mu is held).
func (p *pool) room() int { return min(p.connections, cmp.Or(p.allowance.connections, p.connections)) }

// change calls fn with the lock, and lets the next job look again.
func (p *pool) change(fn func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fn()
	select {
	case p.changed <- struct{}{}:
	default:
	}
}

// opened is told that a login has worked.
func (p *pool) opened() { p.change(func() { p.loggedIn = true }) }

// accepted is told that the server has taken a mail. One that began before a hold says nothing
// about it.
func (p *pool) accepted(s *seat) {
	p.change(func() {
		p.pace.accepted(s.began)
		p.allowance.accepted(p.seats)
		if p.hold == s.after {
			p.hold = nil
		}
	})
}

// makeDo is told that the server allows no connection for a seat. It reports whether there are others to wait for.
func (p *pool) makeDo() (others bool) {
	p.change(func() {
		room := p.seats - 1 + len(p.idle)
		others = room > 0
		if others {
			p.allowance.lower(room)
		}
	})
	return others
}

// slowDown is told that the server has throttled the mail of a seat. crowded says that it asks for fewer connections.
// isNews is true if the worker has not been throttled lately, and inVain if a lower pace has not helped.
func (p *pool) slowDown(s *seat, crowded bool) (isNews, inVain bool) {
	p.change(func() {
		isNews = time.Since(p.throttled) > pacedFor
		p.throttled = time.Now()
		others := p.seats - 1 + len(p.idle)
		switch {
		case crowded && others > 0:
			p.allowance.lower(max(p.seats-1, 1))
			p.closeIdle()
		case crowded || p.hold == nil:
			p.pace.throttled(s.began)
		}
		inVain = p.hold != nil || p.pace.stalled()
	})
	return isNews, inVain
}

// holdBack begins a hold, unless one is in force or has begun since the seat was taken. It is twice as long as the one
// before, if no mail has been accepted since.
func (p *pool) holdBack(s *seat, wanted *hold) (h *hold, begun bool) {
	p.change(func() {
		begun = p.hold == nil || p.hold == s.after && p.hold.left() == 0 || wanted.login && !p.hold.login
		if begun {
			wanted.beginAfter(p.hold)
			p.hold, p.pace, p.allowance = wanted, pace{}, allowance{}
		}
		h = p.hold
	})
	return h, begun
}

// leave gives a seat back, and keeps its connection if that can carry another mail.
func (p *pool) leave(s *seat) {
	p.change(func() {
		p.seats--
		if p.probe == s {
			p.probe = nil
		}
		switch c := s.conn; {
		case c == nil:
		case c.broken, p.closed, p.seats+len(p.idle) >= p.room():
			c.close()
		case c.mails >= p.mails:
			p.retire(c)
		default:
			p.idle = append(p.idle, c)
			c.expiry = time.AfterFunc(idleFor, func() { p.expire(c) })
		}
	})
}

func (p *pool) expire(c *connection) {
	p.change(func() {
		if i := slices.Index(p.idle, c); i >= 0 {
			p.idle = slices.Delete(p.idle, i, i+1)
			p.retire(c)
		}
	})
}

// retire ends a connection in order, without delaying the report of its last mail (p.mu is held).
func (p *pool) retire(c *connection) {
	p.seats++
	p.leaving.Go(func() {
		c.quit()
		p.change(func() { p.seats-- })
	})
}

// closeIdle drops the connections that no job uses, since a server may count them too (p.mu is held).
func (p *pool) closeIdle() {
	for _, c := range p.idle {
		c.expiry.Stop()
		c.close()
	}
	p.idle = nil
}

// close ends the idle connections. The others end when their jobs leave.
func (p *pool) close() {
	p.change(func() {
		p.closed = true
		for _, c := range p.idle {
			c.expiry.Stop()
			p.retire(c)
		}
		p.idle = nil
	})
	p.leaving.Wait()
}
