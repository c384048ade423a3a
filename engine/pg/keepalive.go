package pg

import (
	"context"
	"encoding/binary"
	"io"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
)

const (
	// IdleTimeout is how long Postgres waits for the next message of a transaction that others may be waiting for. It then
	// ends the transaction, which frees the locks of a dead or frozen engine.
	IdleTimeout = 3 * time.Second
	// pingInterval is how long a transaction is idle before it is pinged.
	pingInterval = 500 * time.Millisecond
	// maxPause is how long a transaction is kept alive between two statements, so that a stuck goroutine cannot hold its
	// locks forever.
	maxPause = 10 * time.Minute
	// largeWriteBytes is the size from which a request may take a noticeable part of IdleTimeout to arrive.
	largeWriteBytes = 256 << 10

	keepAliveKey = "transaction keep-alive" // in PgConn.CustomData
)

// Messages of the Postgres protocol. Neither affects an open transaction.
var (
	syncMessage  = []byte{'S', 0, 0, 0, 4} // Postgres responds with ReadyForQuery, and restarts the idle timeout
	flushMessage = []byte{'H', 0, 0, 0, 4} // Postgres does not respond, and stops the idle timeout
)

// KeepAlive pings Postgres while a connection is idle in a transaction. Otherwise, a large transaction on a slow engine
// would exceed IdleTimeout on every try.
//
// It sits between pgx and the connection, above TLS, because pgx allows no ping while it encodes a large batch. It relies
// on pgx reading each ReadyForQuery before it sends the next request. PgConn.ExecBatch bypasses Write, and must not be
// used inside a transaction.
type KeepAlive struct {
	reader io.Reader
	writer io.Writer

	mu        sync.Mutex // held during a ping, but not during the I/O of pgx
	responses responseScanner
	timer     *time.Timer // calls ping
	idleSince time.Time   // zero unless the connection is idle in a transaction
	deadline  time.Time   // zero unless Limit is in effect
	pingErr   error       // once set, the connection is unusable
}

// keepTransactionsAlive installs a KeepAlive. config must be used for one connection only.
func keepTransactionsAlive(config *pgx.ConnConfig) {
	var latest *KeepAlive // pgx may try several hosts
	buildFrontend, afterConnect := config.BuildFrontend, config.AfterConnect
	config.BuildFrontend = func(r io.Reader, w io.Writer) *pgproto3.Frontend {
		latest = newKeepAlive(r, w)
		return buildFrontend(latest, latest)
	}
	config.AfterConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		conn.CustomData()[keepAliveKey] = latest
		if afterConnect == nil {
			return nil
		}
		return afterConnect(ctx, conn)
	}
}

func newKeepAlive(r io.Reader, w io.Writer) *KeepAlive {
	k := &KeepAlive{reader: r, writer: w}
	k.timer = time.AfterFunc(maxPause, k.ping)
	k.timer.Stop()
	return k
}

// KeepAliveOf returns the KeepAlive of a connection of Server.Main or Server.Flush. The connection must not be busy.
func KeepAliveOf(conn *pgx.Conn) *KeepAlive {
	return conn.PgConn().CustomData()[keepAliveKey].(*KeepAlive)
}

// Limit lets Postgres end the transaction unless the returned function is called in time. Use it while a transaction
// waits for a client, which may have stalled.
func (k *KeepAlive) Limit(limit time.Duration) (lift func()) {
	setDeadline := func(deadline time.Time) {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.deadline = deadline
	}
	setDeadline(time.Now().Add(limit))
	return func() { setDeadline(time.Time{}) }
}

// Read implements io.Reader.
func (k *KeepAlive) Read(p []byte) (int, error) {
	if _, err := k.stopPinging(); err != nil {
		return 0, err
	}
	n, err := k.reader.Read(p)
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.responses.scan(p[:n]) == statusInTransaction {
		k.idleSince = time.Now()
		k.timer.Reset(pingInterval)
	}
	return n, err
}

// Write implements io.Writer.
func (k *KeepAlive) Write(p []byte) (int, error) {
	wasIdle, err := k.stopPinging()
	if err == nil && wasIdle && len(p) >= largeWriteBytes {
		// The idle timeout runs until a whole message has arrived, so send a short one first.
		_, err = k.writer.Write(flushMessage)
	}
	if err != nil {
		return 0, err
	}
	return k.writer.Write(p)
}

// stopPinging waits for a ping that is in progress, and gives the connection to pgx.
func (k *KeepAlive) stopPinging() (wasIdle bool, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	wasIdle = !k.idleSince.IsZero()
	if wasIdle {
		k.idleSince = time.Time{}
		k.timer.Stop()
	}
	return wasIdle, k.pingErr
}

// ping makes one round trip, whose response pgx never sees.
func (k *KeepAlive) ping() {
	k.mu.Lock()
	defer k.mu.Unlock()
	isPastDeadline := !k.deadline.IsZero() && time.Now().After(k.deadline)
	if k.idleSince.IsZero() || time.Since(k.idleSince) > maxPause || isPastDeadline {
		return
	}
	_, err := k.writer.Write(syncMessage)
	var b [1]byte // byte by byte, so that nothing after the response is consumed
	for err == nil {
		_, err = io.ReadFull(k.reader, b[:])
		if err == nil && k.responses.scan(b[:]) != 0 {
			k.timer.Reset(pingInterval)
			return
		}
	}
	k.pingErr = err
}

const (
	readyForQuery       = 'Z' // the type of the message that ends a response; its body is the transaction status
	statusInTransaction = 'T'
)

// responseScanner finds the message boundaries in the bytes that Postgres sends.
type responseScanner struct {
	header     [5]byte // the current message's type and length
	headerRead int
	bodyLeft   int
}

// scan consumes the next bytes. If they end with a complete ReadyForQuery, it returns the transaction status, and otherwise 0.
func (s *responseScanner) scan(p []byte) (status byte) {
	for len(p) > 0 {
		status = 0
		if s.bodyLeft > 0 {
			if s.header[0] == readyForQuery {
				status = p[0]
			}
			n := min(s.bodyLeft, len(p))
			s.bodyLeft -= n
			p = p[n:]
			continue
		}
		n := copy(s.header[s.headerRead:], p)
		s.headerRead += n
		p = p[n:]
		if s.headerRead == len(s.header) {
			s.headerRead = 0
			s.bodyLeft = int(binary.BigEndian.Uint32(s.header[1:])) - 4 // the length includes itself
		}
	}
	return status
}
