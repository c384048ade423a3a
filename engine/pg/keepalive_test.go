package pg

import (
	"bytes"
	"context"
	"database/sql/driver"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/internal/test/pgtest"
)

// outlastIdleTimeout returns when Postgres would have ended a transaction that is not kept alive.
func outlastIdleTimeout() { <-time.After(IdleTimeout + time.Second) }

// slowArgument takes long to encode, like the rows of a large graph on a busy machine.
type slowArgument struct{}

func (slowArgument) Value() (driver.Value, error) {
	outlastIdleTimeout()
	return "slow", nil
}

// slowLink takes long to deliver a large request.
type slowLink struct{ net.Conn }

func (c slowLink) Write(p []byte) (int, error) {
	if len(p) < largeWriteBytes {
		return c.Conn.Write(p)
	}
	first, err := c.Conn.Write(p[:100])
	if err != nil {
		return first, err
	}
	outlastIdleTimeout()
	rest, err := c.Conn.Write(p[first:])
	return first + rest, err
}

func TestSlowTransactionCommits(t *testing.T) {
	t.Parallel()
	s := openWith(t, Config{DSN: pgtest.DSN(t), BeforeConnect: func(_ context.Context, config *pgx.ConnConfig) error {
		config.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := systemDialer.DialContext(ctx, network, addr)
			return slowLink{conn}, err
		}
		return nil
	}})
	exec(t, s, `CREATE TABLE public.written (phase text, body text)`)
	for phase, body := range map[string]func() any{
		"planning": func() any { outlastIdleTimeout(); return "planned" },
		"encoding": func() any { return slowArgument{} },
		"sending":  func() any { return string(bytes.Repeat([]byte("x"), largeWriteBytes)) },
	} {
		t.Run(phase, func(t *testing.T) {
			t.Parallel()
			err := InTx(t.Context(), s.Flush, func(tx pgx.Tx) error {
				batch := &pgx.Batch{}
				batch.Queue(`INSERT INTO public.written VALUES ($1, $2)`, phase, body())
				return tx.SendBatch(t.Context(), batch).Close()
			})
			if err != nil {
				t.Fatal(err)
			}
			var rows int
			err = s.Flush.QueryRow(t.Context(), `SELECT count(*) FROM public.written WHERE phase = $1`, phase).Scan(&rows)
			if err != nil || rows != 1 {
				t.Errorf("%d rows were stored: %v", rows, err)
			}
		})
	}
}

const (
	readyInTransaction = "Z\x00\x00\x00\x05T"
	readyOutside       = "Z\x00\x00\x00\x05I"
	rowThatLooksReady  = "D\x00\x00\x00\x0a" + readyInTransaction
	emptyMessage       = "2\x00\x00\x00\x04"
)

// pingedServer responds to each ping with a notice and ReadyForQuery.
type pingedServer struct {
	bytes.Buffer
	pings int
}

func (s *pingedServer) Write(p []byte) (int, error) {
	if bytes.Equal(p, syncMessage) {
		s.pings++
		s.WriteString("N\x00\x00\x00\x05\x00" + readyInTransaction)
	}
	return len(p), nil
}

func TestOnlyAnIdleTransactionIsPinged(t *testing.T) {
	nothing := func(*KeepAlive) {}
	for name, c := range map[string]struct {
		response  string
		next      func(*KeepAlive)
		pingedFor time.Duration
	}{
		"idle":                  {emptyMessage + rowThatLooksReady + readyInTransaction, nothing, maxPause},
		"limited":               {readyInTransaction, func(k *KeepAlive) { k.Limit(time.Minute) }, time.Minute},
		"no longer limited":     {readyInTransaction, func(k *KeepAlive) { k.Limit(time.Minute)() }, maxPause},
		"outside a transaction": {readyOutside, nothing, 0},
		"amid a response":       {rowThatLooksReady, nothing, 0},
		"after a request":       {readyInTransaction, func(k *KeepAlive) { _, _ = k.Write([]byte("request")) }, 0},
	} {
		for readSize := 1; readSize <= len(c.response); readSize++ {
			synctest.Test(t, func(t *testing.T) {
				server := &pingedServer{}
				server.WriteString(c.response)
				k := newKeepAlive(server, server)
				for left := len(c.response); left > 0; left -= readSize {
					if _, err := io.ReadFull(k, make([]byte, min(left, readSize))); err != nil {
						t.Fatal(err)
					}
				}
				c.next(k)
				<-time.After(2 * maxPause)
				synctest.Wait()
				if want := int(c.pingedFor / pingInterval); server.pings != want || server.Len() != 0 {
					t.Errorf("%s, in reads of %d bytes: %d pings, want %d; %d bytes are left for pgx", name, readSize, server.pings, want, server.Len())
				}
			})
		}
	}
}
