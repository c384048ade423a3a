package pg

import (
	"context"
	"errors"
	"io"
	"net"
	"net/url"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/pgtest"
)

// far is the other end of the connections: it answers when it is told to.
type far struct {
	t     *testing.T
	l     net.Listener
	conns chan net.Conn
}

func newFar(t *testing.T) *far {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	f := &far{t: t, l: l, conns: make(chan net.Conn, 10)}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			f.conns <- c
		}
	}()
	t.Cleanup(func() {
		l.Close()
		<-done
		for len(f.conns) > 0 {
			(<-f.conns).Close()
		}
	})
	return f
}

// dial makes a connection through a monitor and gives both of its ends.
func (f *far) dial(monitor *monitor) (near, away net.Conn) {
	f.t.Helper()
	near, err := monitor.dial(f.t.Context(), systemDialer.DialContext, "tcp", f.l.Addr().String())
	if err != nil {
		f.t.Fatal(err)
	}
	away = <-f.conns
	f.t.Cleanup(func() { near.Close(); away.Close() })
	return near, away
}

// say sends a byte from one end and takes it at the other.
func say(t *testing.T, from, to net.Conn) {
	t.Helper()
	if _, err := from.Write([]byte{1}); err != nil {
		t.Fatal(err)
	}
	if _, err := to.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
}

// The silence of a monitor is that of all of its connections: it begins with the
// first question, begins anew with every answer to any of them, and is over when
// nothing waits.
func TestSilence(t *testing.T) {
	f, monitor := newFar(t), newMonitor()
	a, farA := f.dial(monitor)
	b, farB := f.dial(monitor)
	if s := monitor.silence(); s != 0 {
		t.Errorf("nothing was asked, and it is silent for %v", s)
	}
	say(t, a, farA) // a question that takes long
	asked := time.Now()
	isSilent := func() bool { return monitor.silence() >= 20*time.Millisecond }
	await.Until(t, "a question without an answer counts as silence", isSilent)
	say(t, b, farB)
	say(t, farB, b)
	if s, most := monitor.silence(), time.Since(asked); s >= most {
		t.Errorf("silent for %v, although another question was answered since %v ago", s, most)
	}
	say(t, farA, a)
	if s := monitor.silence(); s != 0 {
		t.Errorf("all was answered, and it is silent for %v", s)
	}
	say(t, a, farA)
	say(t, farA, a) // the beginning of an answer
	rest := make(chan error, 1)
	go func() {
		_, err := a.Read(make([]byte, 1))
		rest <- err
	}()
	await.Until(t, "half an answer counts as silence", isSilent)
	a.Close()
	if err := await.Receive(t, "the read ends", rest); err == nil {
		t.Error("read from a closed connection")
	}
	if s := monitor.silence(); s != 0 {
		t.Errorf("nobody waits any more, and it is silent for %v", s)
	}
}

// Who reads ahead of the next question waits for nothing.
func TestReadingAheadIsNoSilence(t *testing.T) {
	f, monitor := newFar(t), newMonitor()
	a, farA := f.dial(monitor)
	say(t, a, farA)
	if _, err := farA.Write([]byte{1, 'Z', 0, 0, 0, 5, 'I'}); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(a, make([]byte, 7)); err != nil {
		t.Fatal(err)
	}
	ahead := make(chan error, 1)
	go func() {
		_, err := a.Read(make([]byte, 9))
		ahead <- err
	}()
	for begun := time.Now(); time.Since(begun) < 50*time.Millisecond; {
		if s := monitor.silence(); s != 0 {
			t.Fatalf("nothing was asked, and it is silent for %v", s)
		}
	}
	if _, err := a.Write([]byte{2}); err != nil {
		t.Fatal(err)
	}
	if monitor.silence() == 0 {
		t.Error("a new question does not count")
	}
	a.Close()
	await.Receive(t, "the read ends", ahead)
}

// Of several hosts one is enough, also if those before it are dead, and a server
// that is full is there.
func TestAnyAnswers(t *testing.T) {
	real, err := pgx.ParseConfig(pgtest.DSN(t))
	if err != nil {
		t.Fatal(err)
	}
	dead := newFar(t).l.Addr().String()
	alive := net.JoinHostPort(real.Host, strconv.Itoa(int(real.Port)))
	ask := func(hosts, options string, within time.Duration) error {
		t.Helper()
		u := url.URL{Scheme: "postgres", User: url.UserPassword(real.User, real.Password), Host: hosts, Path: real.Database, RawQuery: options}
		config, err := pgx.ParseConfig(u.String())
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), within)
		defer cancel()
		return anyAnswers(ctx, config)
	}
	if err := ask(dead+","+alive, "sslmode=prefer", await.Patience); err != nil {
		t.Errorf("a dead host and one that answers: %v", err)
	}
	if err := ask(dead, "sslmode=disable", 50*time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a dead host: %v", err)
	}
	if err := ask(alive, "target_session_attrs=standby", await.Patience); err == nil {
		t.Error("a host that would not serve")
	}
	conn, err := pgx.ConnectConfig(t.Context(), real)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(context.Background())
	name := pgx.Identifier{real.Database}.Sanitize()
	if _, err := conn.Exec(t.Context(), "ALTER DATABASE "+name+" CONNECTION LIMIT 0; CREATE ROLE "+name+" LOGIN PASSWORD 'secret'"); err != nil {
		t.Fatal(err)
	}
	defer conn.Exec(context.Background(), "DROP ROLE "+name)
	full := real.Copy()
	full.User, full.Password = real.Database, "secret" // no superuser: those always get in
	if err := anyAnswers(t.Context(), full); err != nil {
		t.Errorf("a server that is full: %v", err)
	}
}

// What waits ends when the monitor gives up: connections and dials. Others can be
// made after that, and the server counts as gone until an answer comes. Cut is for
// good.
func TestBreakAndCut(t *testing.T) {
	f, monitor := newFar(t), newMonitor()
	a, farA := f.dial(monitor)
	say(t, a, farA)
	read := make(chan error, 1)
	go func() {
		_, err := a.Read(make([]byte, 1))
		read <- err
	}()
	monitor.end(errBroken, false)
	if err := await.Receive(t, "the read ends", read); !errors.Is(err, net.ErrClosed) {
		t.Errorf("what waited for an answer: %v", err)
	}
	if !monitor.isGone() {
		t.Error("it does not count as gone")
	}
	b, farB := f.dial(monitor)
	say(t, b, farB)
	say(t, farB, b)
	if monitor.isGone() {
		t.Error("it has answered, and counts as gone")
	}

	monitor.end(errCut, true)
	if _, err := monitor.dial(context.Background(), systemDialer.DialContext, "tcp", f.l.Addr().String()); !errors.Is(err, errCut) {
		t.Errorf("a dial after the cut: %v", err)
	}
}

// However many ask whether the server answers, it gets one connection.
func TestAnswersIsBounded(t *testing.T) {
	f := newFar(t) // it takes connections and says nothing
	s := openWith(t, Config{DSN: "postgres://anybody@" + f.l.Addr().String() + "/any?sslmode=disable", AnswerTime: 500 * time.Millisecond})
	var asking sync.WaitGroup
	for range 30 {
		asking.Go(func() {
			if err := s.Answers(t.Context()); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("a server that says nothing: %v", err)
			}
		})
	}
	asking.Wait()
	if n := len(f.conns); n < 1 || n > 2 { // one may have come late, after the answer
		t.Errorf("%d connections for 30 who ask at once", n)
	}
}
