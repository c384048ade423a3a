package api

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/engine/lead"
	"github.com/heddle-io/heddle/engine/takeover"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/embedded"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/test/harness"
)

// The handler lives in a server of the caller's own; before the start and after
// the stop it says that the engine is away.
func TestHandlerInAnotherServer(t *testing.T) {
	t.Parallel()
	config := harness.EngineConfig(t, Database(t))
	config.Listen, config.Anonymous = "", engine.RoleOperator
	e, err := engine.New(config)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(e.Handler())
	t.Cleanup(server.Close)
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	call := func() (int, string) {
		t.Helper()
		res, err := http.Post(server.URL+"/heddle.v1.WorkflowService/Submit", "application/json",
			strings.NewReader(`{"submissions": [{"job": {"kind": "hello", "argsJson": "{}"}}]}`))
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		b, err := io.ReadAll(res.Body)
		if err != nil {
			t.Fatal(err)
		}
		return res.StatusCode, string(b)
	}
	if code, body := call(); code != http.StatusServiceUnavailable || !strings.Contains(body, `"unavailable"`) {
		t.Errorf("before the start: %d %s", code, body)
	}
	if code, _ := HTTPGet(t, server.URL+"/readyz"); code != http.StatusServiceUnavailable {
		t.Errorf("ready before the start: %d", code)
	}
	if code, _ := HTTPGet(t, server.URL+"/healthz"); code != http.StatusOK {
		t.Errorf("not healthy before the start: %d", code)
	}
	if err := e.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	if e.Addr() != "" {
		t.Errorf("an engine without a server listens on %s", e.Addr())
	}
	if code, body := call(); code != http.StatusOK || !strings.Contains(body, `"created":true`) {
		t.Errorf("while it runs: %d %s", code, body)
	}
	if code, body := HTTPGet(t, server.URL+"/readyz"); code != http.StatusOK {
		t.Errorf("not ready: %d %s", code, body)
	}
	embedded.Stop(t, e)
	if code, _ := call(); code != http.StatusServiceUnavailable {
		t.Errorf("after the stop: %d", code)
	}
	if err := e.Stop(t.Context()); err != nil {
		t.Errorf("a second stop: %v", err)
	}
	if err := e.Start(t.Context()); err == nil {
		t.Error("a stopped engine starts again")
	}
}

// A submission written in a user's own transaction runs after its commit, and
// can be read at once.
func TestInbox(t *testing.T) {
	t.Parallel()
	dsn := Database(t)
	e := harness.StartEngine(t, harness.EngineConfig(t, dsn))
	c := Dial(t, e.Addr())
	c.Work(2, map[string]Handler{"k": ok})
	conn, err := pgx.Connect(t.Context(), dsn)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close(context.Background()) })
	put := func(commit bool) string {
		t.Helper()
		sub := Graph(Job("a", "k"), Job("b", "k", After("a")))
		body, err := proto.Marshal(sub)
		if err != nil {
			t.Fatal(err)
		}
		tx, err := conn.Begin(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		id := uuid.MustParse(sub.GetId())
		if _, err := tx.Exec(t.Context(), "insert into heddle.submissions (workflow_id, part, parts, body) values ($1, 0, 1, $2)", [16]byte(id), body); err != nil {
			t.Fatal(err)
		}
		if _, err := tx.Exec(t.Context(), "select pg_notify('heddle_submissions', '')"); err != nil {
			t.Fatal(err)
		}
		end := tx.Rollback
		if commit {
			end = tx.Commit
		}
		if err := end(t.Context()); err != nil {
			t.Fatal(err)
		}
		return sub.GetId()
	}
	begin := time.Now()
	c.Want(put(true), "", stateSucceeded) // a read right after the commit finds it
	if d := time.Since(begin); d >= lead.InboxPoll {
		t.Errorf("it ended after %s: nobody was told of it", d)
	}
	_, err = c.Get(t.Context(), connect.NewRequest(&heddlev1.GetRequest{WorkflowId: put(false)}))
	if connect.CodeOf(err) != connect.CodeNotFound {
		t.Errorf("a submission that was rolled back: %v", err)
	}
}

// A database belongs to the data directory that first used it; another one has
// to say that it takes it over.
func TestAdoption(t *testing.T) {
	t.Parallel()
	dsn := Database(t)
	config := harness.EngineConfig(t, dsn)
	config.SessionTTL = limit // the first engine does not notice that its worker is lost
	first := harness.StartEngine(t, config)
	c := Dial(t, first.Addr())
	started := make(chan struct{}, 2)
	lost := c.Work(1, map[string]Handler{"k": func(ctx context.Context, _ *heddlev1.Lease) *heddlev1.AttemptReport {
		started <- struct{}{}
		<-ctx.Done()
		return nil
	}})
	id := c.Put(Lone("k", "", nil))[0]
	await.Receive(t, "it starts", started)
	lost.Die()
	old := sessions(t, c, 10)
	embedded.Stop(t, first)

	other := harness.EngineConfig(t, dsn)
	e, err := engine.New(other)
	if err != nil {
		t.Fatal(err)
	}
	if err := e.Start(t.Context()); !errors.Is(err, takeover.ErrForeign) || !strings.Contains(err.Error(), "Adopt") {
		t.Fatalf("a foreign database: %v", err)
	}
	other.Adopt = true
	e = embedded.Start(t, other)
	c = Dial(t, e.Addr())
	w := c.Work(1, map[string]Handler{"k": ok})
	if _, err := c.Cluster.Resume(t.Context(), connect.NewRequest(&heddlev1.ClusterServiceResumeRequest{})); err != nil {
		t.Fatal(err)
	}
	c.Want(id, "", stateSucceeded) // what was running runs again
	if n := c.JobOf(id, 1).GetAttempt(); n != 1 {
		t.Errorf("attempt %d: the adoption was charged", n)
	}

	// The session of a worker that has outlived its engine is nobody's now,
	// although the new log counts from the beginning again.
	for id := range sessions(t, c, 40) {
		if old[id] {
			t.Fatalf("two workers have the session %d", id)
		}
	}
	for id := range old {
		beat, err := c.Heartbeat(t.Context(), connect.NewRequest(&heddlev1.HeartbeatRequest{Session: id, PollsClosed: 100}))
		if err != nil || !beat.Msg.GetReopen() {
			t.Fatalf("heartbeat of the old session: %v, %v", beat, err)
		}
	}
	w.Die()
	embedded.Stop(t, e)

	// So is the database for the directory that had it before.
	e, err = engine.New(first.Config)
	if err != nil {
		t.Fatal(err)
	}
	if err := e.Start(t.Context()); !errors.Is(err, engine.ErrForeign) {
		t.Errorf("the directory that was lost came back: %v", err)
		embedded.Stop(t, e)
	}
	embedded.Stop(t, harness.StartEngine(t, other)) // which may go on with Adopt set
}

// sessions opens n of them.
func sessions(t *testing.T, c *Client, n int) map[uint64]bool {
	t.Helper()
	ids := make(map[uint64]bool)
	for range n {
		res, err := c.OpenSession(t.Context(), connect.NewRequest(&heddlev1.OpenSessionRequest{Worker: "w", Slots: 1, Process: "p"}))
		if err != nil {
			t.Fatal(err)
		}
		ids[res.Msg.GetSession()] = true
	}
	return ids
}
