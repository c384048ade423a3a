package api

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/test/harness"
)

// mute is a way to the database whose answers can be held back: what is sent
// arrives, so a COMMIT happens, and nobody learns of it.
type mute struct {
	l      net.Listener
	target string
	work   sync.WaitGroup

	mu    sync.Mutex
	heard chan struct{} // closed while answers come through
	conns []net.Conn
}

// newMute gives the way and the DSN that leads over it.
func newMute(t *testing.T) (m *mute, dsn string) {
	t.Helper()
	u, err := url.Parse(Database(t))
	if err != nil {
		t.Fatal(err)
	}
	m = &mute{target: u.Host, heard: make(chan struct{})}
	close(m.heard)
	m.l, err = net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	m.work.Go(m.accept)
	t.Cleanup(func() {
		m.l.Close()
		m.set(false)
		m.mu.Lock()
		for _, c := range m.conns {
			c.Close()
		}
		m.mu.Unlock()
		m.work.Wait()
	})
	u.Host = m.l.Addr().String()
	return m, u.String()
}

func (m *mute) set(on bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	select {
	case <-m.heard:
		if on {
			m.heard = make(chan struct{})
		}
	default:
		if !on {
			close(m.heard)
		}
	}
}

func (m *mute) accept() {
	for {
		near, err := m.l.Accept()
		if err != nil {
			return
		}
		far, err := net.Dial("tcp", m.target)
		if err != nil {
			near.Close()
			continue
		}
		m.mu.Lock()
		m.conns = append(m.conns, near, far)
		m.mu.Unlock()
		m.work.Go(func() {
			_, _ = io.Copy(far, near) // either end may have gone
			far.Close()
		})
		m.work.Go(func() {
			_, _ = io.Copy(held{near, m}, far)
			near.Close()
		})
	}
}

// held writes once answers come through.
type held struct {
	net.Conn
	m *mute
}

func (h held) Write(b []byte) (int, error) {
	h.m.mu.Lock()
	heard := h.m.heard
	h.m.mu.Unlock()
	<-heard
	return h.Conn.Write(b)
}

// Stop ends when its context does, also when Postgres leaves a COMMIT without an
// answer. What was given up is told as what it is: a report is not acknowledged,
// a submission not accepted, and both can be sent again.
func TestStopWhilePostgresIsSilent(t *testing.T) {
	t.Parallel()
	m, dsn := newMute(t)
	config := harness.EngineConfig(t, dsn)
	config.RaftProfile = "wan" // which has more patience with Postgres, too
	var reports, submits atomic.Int64
	config.Authorize = func(r *http.Request) (string, engine.Role, error) {
		switch path.Base(r.URL.Path) {
		case "Report":
			reports.Add(1)
		case "Submit":
			submits.Add(1)
		}
		return "somebody", engine.RoleAdmin, nil
	}
	e := harness.StartEngine(t, config)
	c := Dial(t, e.Addr())
	started, gate := make(chan struct{}, 1), make(chan struct{})
	w := c.Work(1, map[string]Handler{"k": func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport {
		started <- struct{}{}
		<-gate
		return Succeed(`1`)
	}})
	id := c.Put(Lone("k", "", nil))[0]
	await.Receive(t, "it starts", started)
	m.set(true)
	close(gate)
	again := Lone("k", "", nil)
	again.Id = NewID()
	submitted := make(chan error, 1)
	go func() {
		_, err := c.Submit(t.Context(), connect.NewRequest(&heddlev1.SubmitRequest{Submissions: []*heddlev1.Submission{again}}))
		submitted <- err
	}()
	await.Until(t, "the engine has the report and the submission", func() bool { return reports.Load() > 0 && submits.Load() > 1 })

	const patience = 300 * time.Millisecond
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	begun := time.Now()
	err := e.Stop(ctx)
	// What waits would be given up by itself after nine seconds.
	if took := time.Since(begun); took > 5*time.Second {
		t.Errorf("stopped after %v", took)
	}
	if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "may or may not") {
		t.Errorf("stop: %v; want it to say that something was left", err)
	}
	if err := await.Receive(t, "the submission ends", submitted); connect.CodeOf(err) != connect.CodeUnavailable || !connect.IsWireError(err) {
		t.Errorf("the submission without an answer: %v; want the engine's own error", err)
	}
	if n := w.Acked.Load(); n != 0 {
		t.Errorf("%d reports without an answer were acknowledged", n)
	}
	w.Die()
	m.set(false)

	e = harness.StartEngine(t, config)
	c = Dial(t, e.Addr())
	c.Work(1, map[string]Handler{"k": ok})
	c.Put(again)
	for _, id := range []string{id, again.GetId()} {
		c.Want(id, "", stateSucceeded)
	}
}

// A node whose database is silent answers after some seconds, and another node
// may be asked: the outcome of a submission is in doubt, a read has none.
func TestCallsWhilePostgresIsSilent(t *testing.T) {
	t.Parallel()
	m, dsn := newMute(t)
	config := harness.EngineConfig(t, dsn)
	config.SessionTTL = 20 * time.Second
	e := harness.StartEngine(t, config)
	c := Dial(t, e.Addr())
	c.Work(1, map[string]Handler{"k": ok})
	c.Want(c.Put(Lone("k", "", nil))[0], "", stateSucceeded)
	m.set(true)
	sub := Lone("k", "", nil)
	sub.Id = NewID()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	for range 2 {
		_, err := c.Submit(ctx, connect.NewRequest(&heddlev1.SubmitRequest{Submissions: []*heddlev1.Submission{sub}}))
		if connect.CodeOf(err) != connect.CodeUnavailable {
			t.Errorf("the submission without an answer: %v", err)
		}
	}
	if _, err := c.List(ctx, connect.NewRequest(&heddlev1.ListRequest{})); connect.CodeOf(err) != connect.CodeUnavailable {
		t.Errorf("the read without an answer: %v", err)
	}
	m.set(false)
	// A connection that was silent may still leave one submission in doubt.
	await.Until(t, "the submission is accepted", func() bool {
		res, err := c.Submit(ctx, connect.NewRequest(&heddlev1.SubmitRequest{Submissions: []*heddlev1.Submission{sub}}))
		return err == nil && res.Msg.GetResults()[0].GetCode() == ""
	})
	c.Want(sub.GetId(), "", stateSucceeded)
}
