package pg

import (
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/heddle-io/heddle/internal/concurrency/pace"
)

const (
	// tendEvery is the time between two looks at the pools.
	tendEvery = 250 * time.Millisecond
	// tendPause is the time between two tries to log in, or to get a connection that nobody
	// is waiting for. It is well below complaintKept.
	tendPause = 2 * time.Second
	// leadGrace is how long a node keeps a leader's connections after it has led. It may only
	// be between two reigns.
	leadGrace = 10 * time.Second
)

// poolManager decides when the connections of a pool are opened and closed. The pool itself
// would close them by the clock, although Postgres may have no others to give: when
// another program has taken all that are free, or when the login is refused.
type poolManager struct {
	pool *pgxpool.Pool
	// needs is how many connections a leader has at least.
	needs int32
	// idleTime and lifetime are those of the address. A lifetime of 0 has no end.
	idleTime, lifetime time.Duration

	mu    sync.Mutex
	conns map[*pgx.Conn]age
}

// age says when a connection was opened, and when it was last handed out.
type age struct{ opened, used time.Time }

// opening is the key of a func() in the context of an Acquire. It is called if the pool
// begins to open a connection for that caller.
type opening struct{}

// newPoolManager takes the closing of connections out of the hands of a pool. config has all
// its other hooks. All pools of a server share lastClose, the time when one of them last closed a connection.
func newPoolManager(config *pgxpool.Config, needs int32, lastClose *atomic.Pointer[time.Time]) *poolManager {
	m := &poolManager{needs: min(needs, config.MaxConns), idleTime: config.MaxConnIdleTime, lifetime: config.MaxConnLifetime, conns: map[*pgx.Conn]age{}}
	config.MinConns, config.MinIdleConns = 0, 0
	config.MaxConnLifetime, config.MaxConnIdleTime, config.HealthCheckPeriod = 0, math.MaxInt64, 24*time.Hour
	before := config.BeforeConnect
	config.BeforeConnect = func(ctx context.Context, c *pgx.ConnConfig) error {
		begins, spare := ctx.Value(opening{}).(func())
		if !spare {
			return before(ctx, c)
		}
		begins()
		if err := before(ctx, c); err != nil {
			return err
		}
		// Nobody is waiting for this connection, so a server that is full has failed nobody.
		hears := c.OnPgError
		c.OnPgError = func(conn *pgconn.PgConn, err *pgconn.PgError) bool {
			return err.Code != codeTooManyConnections && hears(conn, err)
		}
		return nil
	}
	after := config.AfterConnect
	config.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
		if err := after(ctx, conn); err != nil {
			return err
		}
		m.use(conn)
		return nil
	}
	config.ShouldPing = func(_ context.Context, p pgxpool.ShouldPingParams) bool {
		used := m.use(p.Conn)
		if closed := lastClose.Load(); closed != nil && closed.After(used) {
			return true // whatever ended the other connection, such as a failover, may have ended this one too
		}
		return time.Since(used) > time.Second // as by default, but takeIdle does not count as a use
	}
	config.BeforeClose = func(conn *pgx.Conn) {
		lastClose.Store(new(time.Now()))
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.conns, conn)
	}
	return m
}

// use notes that a connection is handed out, and returns when it last was.
func (m *poolManager) use(conn *pgx.Conn) time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	a, known := m.conns[conn]
	if !known {
		a = age{opened: now, used: now}
	}
	m.conns[conn] = age{opened: a.opened, used: now}
	return a.used
}

func (m *poolManager) ageOf(conn *pgxpool.Conn) age {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.conns[conn.Conn()]
}

// has reports whether any connection is due.
func (m *poolManager) has(due func(age) bool) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, a := range m.conns {
		if due(a) {
			return true
		}
	}
	return false
}

func (m *poolManager) old(a age) bool { return m.lifetime > 0 && time.Since(a.opened) > m.lifetime }

// hasOldIdle reports whether an old connection could be closed now. The one that writes the
// log is in use for a whole reign.
func (m *poolManager) hasOldIdle(ctx context.Context) (has bool) {
	if !m.has(m.old) {
		return false
	}
	for _, conn := range m.takeIdle(ctx) {
		has = has || m.old(m.ageOf(conn))
		conn.Release()
	}
	return has
}

// takeIdle takes the connections that nobody uses, those that were used last at the end.
// Given back in this order, the same few do all the work, and the others stay idle.
func (m *poolManager) takeIdle(ctx context.Context) []*pgxpool.Conn {
	idle := m.pool.AcquireAllIdle(ctx)
	slices.SortFunc(idle, func(a, b *pgxpool.Conn) int { return m.ageOf(a).used.Compare(m.ageOf(b).used) })
	return idle
}

// retire closes up to most idle connections that are due.
func (m *poolManager) retire(ctx context.Context, most int32, due func(age) bool) {
	if most <= 0 || !m.has(due) {
		return
	}
	var retired []*pgxpool.Conn
	for _, conn := range m.takeIdle(ctx) {
		if len(retired) < int(most) && due(m.ageOf(conn)) {
			retired = append(retired, conn)
		} else {
			conn.Release()
		}
	}
	for _, conn := range retired {
		_ = conn.Conn().Close(ctx) // it is closed all the same
		conn.Release()
	}
}

// size is the number of connections that are open.
func (m *poolManager) size() int32 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return int32(len(m.conns))
}

// fill opens the connections that a leader lacks. A pool opens one only if none is idle,
// so fill holds the idle ones until the pool has begun.
func (m *poolManager) fill(ctx context.Context) error {
	for range m.needs - m.pool.Stat().TotalConns() {
		idle := m.takeIdle(ctx)
		giveBack := sync.OnceFunc(func() {
			for _, conn := range idle {
				conn.Release()
			}
		})
		if m.pool.Stat().TotalConns() >= m.needs { // callers have opened the rest
			giveBack()
			return nil
		}
		conn, err := m.pool.Acquire(context.WithValue(ctx, opening{}, giveBack))
		giveBack()
		if err != nil {
			return err
		}
		conn.Release()
	}
	return nil
}

// tend looks after the pools until ctx ends.
func (s *Server) tend(ctx context.Context) {
	var led, paused time.Time
	for pace.Wait(ctx, nil, tendEvery) {
		if s.config.Leads != nil && s.config.Leads() {
			led = time.Now()
		}
		leads := time.Since(led) < leadGrace
		s.closeIdle(ctx, leads)
		if time.Since(paused) >= tendPause && !s.renew(ctx, leads) {
			paused = time.Now()
		}
	}
}

// closeIdle closes the connections that this node does not need.
func (s *Server) closeIdle(ctx context.Context, leads bool) {
	for _, m := range s.managers {
		idleTime, keep := m.idleTime, int32(0)
		if leads {
			keep = m.needs
		} else if s.config.IdleTime != 0 {
			idleTime = s.config.IdleTime
		}
		m.retire(ctx, m.size()-keep, func(a age) bool { return time.Since(a.used) > idleTime })
	}
}

// renew does what takes new connections: it finds out whether a refused login is over,
// fills a leader's pools, and closes an old connection of each pool if Postgres has just
// given a new one. It returns false if it is of no use to go on at once.
func (s *Server) renew(ctx context.Context, leads bool) bool {
	if s.complaint.refusal() != nil {
		return s.tryLogin(ctx) == nil
	}
	for _, m := range s.managers {
		if !leads {
			break
		}
		if err := m.fill(ctx); err != nil {
			if Code(err) == codeTooManyConnections && !s.short {
				s.short = true
				s.log.Warn("postgres has too few free connections for a leader; jobs may pause under load", "error", err,
					"advice", "raise the CONNECTION LIMIT of the role or database, or raise max_connections")
			}
			return false
		}
	}
	s.short = false
	if !slices.ContainsFunc(s.managers, func(m *poolManager) bool { return m.has(m.old) }) {
		return true
	}
	if !slices.ContainsFunc(s.managers, func(m *poolManager) bool { return m.hasOldIdle(ctx) }) || s.tryLogin(ctx) != nil {
		return false
	}
	for _, m := range s.managers {
		m.retire(ctx, 1, m.old)
	}
	return true
}
