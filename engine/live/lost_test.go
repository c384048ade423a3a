package live

import (
	"context"
	"net"
	"os"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/internal/test/pgtest"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Main(m)) }

// lossy is a connection that breaks when an answer arrives.
type lossy struct {
	net.Conn
	loses *atomic.Bool
}

func (c lossy) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.loses.Load() {
		c.Close()
		return 0, net.ErrClosed
	}
	return n, err
}

// The tally relies on what pgx says of a statement that failed.
func TestSumsCountOnceWhateverIsLost(t *testing.T) {
	dsn := pgtest.DSN(t)
	pgtest.Exec(t, dsn, "CREATE TABLE sums (n int8)")
	var refuses, loses atomic.Bool
	config, err := pgx.ParseConfig(dsn)
	if err != nil {
		t.Fatal(err)
	}
	config.DefaultQueryExecMode = pgx.QueryExecModeExec // the first answer is that of the statement
	config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		if refuses.Load() {
			return nil, net.ErrClosed
		}
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		return lossy{conn, &loses}, err
	}
	var tl Tally
	tl.Ended(1e15, []model.Finish{{Ending: model.EndSucceeded}}, make([]model.Flushed, 1))
	sent := 0
	for _, fault := range []string{"no connection", "closed before", "answer lost", "none"} {
		refuses.Store(fault == "no connection")
		loses.Store(false)
		err := tl.Write(t.Context(), func(ctx context.Context, sums []store.MinuteSum) error {
			conn, err := pgx.ConnectConfig(ctx, config)
			if err != nil {
				return err
			}
			defer conn.Close(ctx)
			if fault == "closed before" {
				conn.Close(ctx)
			} else {
				sent++
			}
			loses.Store(fault == "answer lost")
			_, err = conn.Exec(ctx, "INSERT INTO sums VALUES ($1)", sums[0].Succeeded)
			return err
		})
		if (err == nil) != (fault == "none") {
			t.Errorf("%s: %v", fault, err)
		}
	}
	if sent != 1 {
		t.Errorf("the sums were sent %d times", sent)
	}
}
