package store

import (
	"context"
	"errors"
	"io"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/schema"
)

// TestSubmitCommitInDoubt is C11 for submissions: the standby is away, COMMIT
// waits. A cancelled wait answers success with a warning, a killed one loses
// the connection; neither is an acknowledgement. Only a COMMIT that was
// replicated answers, and the job is there once.
func TestSubmitCommitInDoubt(t *testing.T) {
	t.Parallel()
	server := pgtest.Server(t, true, nil)
	ctx := context.Background()
	if err := schema.Migrate(ctx, server.DSN(), ""); err != nil {
		t.Fatal(err)
	}
	s, err := openAt(ctx, pg.Config{DSN: server.DSN()})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	// New routes and partitions commit, and would wait, on their own.
	submitOne(t, s, graphOf([]model.NewNode{job("mail"), job("a"), job("b"), job("c")}))
	admin, err := pgx.Connect(ctx, server.DSN())
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close(ctx)
	standby := func(names string) {
		t.Helper()
		for _, sql := range []string{"ALTER SYSTEM SET synchronous_standby_names = '" + names + "'", "SELECT pg_reload_conf()"} {
			if _, err := admin.Exec(ctx, sql); err != nil {
				t.Fatal(err)
			}
		}
		await.Until(t, "the setting to be read", func() bool {
			var now string
			if err := admin.QueryRow(ctx, "SHOW synchronous_standby_names").Scan(&now); err != nil {
				t.Fatal(err)
			}
			return now == names
		})
	}
	waiting := func() (pid int32) {
		await.Until(t, "a COMMIT to wait for the standby", func() bool {
			err := admin.QueryRow(ctx, `SELECT pid FROM pg_stat_activity WHERE wait_event = 'SyncRep'`).Scan(&pid)
			return err == nil
		})
		return pid
	}
	gone := func(query string, pid int32) {
		if _, err := admin.Exec(ctx, query, pid); err != nil {
			t.Fatal(err)
		}
		await.Until(t, "that wait to end", func() bool {
			var n int
			err := admin.QueryRow(ctx, `SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND pid = $1`, pid).Scan(&n)
			return err == nil && n == 0
		})
	}
	// The setting counts once the checkpointer has read it: a COMMIT of our own
	// tells.
	standbyAway := func() {
		standby("nobody")
		await.Until(t, "the server to want a standby", func() bool {
			probe, err := pgx.Connect(ctx, server.DSN())
			if err != nil {
				t.Fatal(err)
			}
			ended := make(chan error, 1)
			go func() {
				_, err := probe.Exec(ctx, `SELECT pg_logical_emit_message(true, 'probe', '')`)
				ended <- err
			}()
			waits := false
			await.Until(t, "the probe", func() bool {
				var pid int32
				waits = admin.QueryRow(ctx, `SELECT pid FROM pg_stat_activity WHERE wait_event = 'SyncRep'`).Scan(&pid) == nil
				if waits {
					gone(`SELECT pg_terminate_backend($1)`, pid)
				}
				return waits || len(ended) > 0
			})
			<-ended
			probe.Close(ctx)
			return waits
		})
	}
	for _, c := range []struct {
		name string
		sub  model.Submission
	}{
		{"lone", lone("mail")},
		{"graph", graphOf([]model.NewNode{job("a"), batch("b"), in(2, job("c"))})},
	} {
		standbyAway()
		done := make(chan model.Submitted, 1)
		go func() { done <- s.Submit(ctx, []model.Submission{c.sub})[0] }()
		gone(`SELECT pg_cancel_backend($1)`, waiting())
		gone(`SELECT pg_terminate_backend($1)`, waiting())
		waiting()
		select {
		case out := <-done:
			t.Errorf("%s: answered while nothing is replicated: %+v", c.name, out)
		default:
		}
		standby("")
		out := await.Receive(t, "it ends", done)
		if out.Err != nil || !out.Created || len(out.Lanes) == 0 {
			t.Errorf("%s: %+v", c.name, out)
		}
		if n := queryInt(t, s, `SELECT count(*) FROM jobs WHERE workflow_id = $1`, c.sub.ID); n != int64(len(c.sub.Nodes)+1)/2 {
			t.Errorf("%s: %d jobs", c.name, n)
		}
	}
	standbyAway()
	header := model.Submission{ID: newID(), Name: "stream"}
	streamed := make(chan error, 1)
	go func() {
		_, err := s.SubmitStream(ctx, header, chunks([]model.NewNode{job("a"), job("b")}, nil, 1, io.EOF))
		streamed <- err
	}()
	gone(`SELECT pg_terminate_backend($1)`, waiting())
	waiting()
	standby("")
	if err := await.Receive(t, "the stream ends", streamed); err != nil {
		t.Errorf("stream: %v", err)
	}

	// A stream cannot repeat a doubtful join itself. Its sender does, and that repeat waits for the standby too.
	streamWithKey := func(id uid.Workflow) {
		keyed := model.Submission{ID: id, Name: "order", Unique: &model.Unique{Key: "k", Work: "workflow order"}}
		_, err := s.SubmitStream(ctx, keyed, chunks(announced([]model.NewNode{job("a")}, nil), nil, 1, io.EOF))
		streamed <- err
	}
	streamWithKey(newID())
	if err := <-streamed; err != nil {
		t.Fatal(err)
	}
	joiner := newID()
	standbyAway()
	go streamWithKey(joiner)
	gone(`SELECT pg_cancel_backend($1)`, waiting())
	if err := await.Receive(t, "the answer to the join", streamed); !errors.Is(err, model.ErrKeyBusy) {
		t.Errorf("a join in doubt returns %v", err)
	}
	go streamWithKey(joiner)
	waiting()
	standby("")
	if err := await.Receive(t, "the answer to the repeat", streamed); err != nil {
		t.Errorf("the repeat returns %v", err)
	}
}

// TestSubmitAfterItsConnectionsWereKilled: what was certainly not written is
// written on a new connection.
func TestSubmitAfterItsConnectionsWereKilled(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	ctx := context.Background()
	for range 3 {
		submitOne(t, s, lone("warm"))
		exec(t, s, `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()`)
		if out := s.Submit(ctx, []model.Submission{lone("mail"), graphOf([]model.NewNode{job("a")})}); out[0].Err != nil || out[1].Err != nil {
			t.Errorf("%+v", out)
		}
	}
	if n := queryInt(t, s, `SELECT count(*) FROM jobs`); n != 9 {
		t.Errorf("%d jobs", n)
	}
}

// TestSubmitOnReadOnlySessions: sessions that cannot write any more are replaced, and
// the submission that has met one is written.
func TestSubmitOnReadOnlySessions(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	ctx := context.Background()
	submitOne(t, s, lone("mail"))
	var sessions []*pgxpool.Conn
	for range s.urgentPool.Config().MaxConns {
		conn, err := s.urgentPool.Acquire(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Exec(ctx, `SET default_transaction_read_only = on`); err != nil {
			t.Fatal(err)
		}
		sessions = append(sessions, conn)
	}
	for _, conn := range sessions {
		conn.Release()
	}
	for range 3 {
		submitOne(t, s, lone("mail"))
	}
}
