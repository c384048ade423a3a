package readyworker

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/textproto"
	"strings"
	"sync"
	"testing"
)

// scripted is a mail server on loopback that misbehaves as a test tells it to.
type scripted struct {
	addr string

	mu    sync.Mutex
	seen  map[string]int // commands by verb
	kept  int            // mails
	conns map[net.Conn]bool
}

// turn is a command that waits for its answer.
type turn struct {
	verb, line string // the verb "HELLO" is a new connection, and "." the end of a mail
	conn       int    // from 1
	mails      int    // that the connection has carried before
	from, to   string // the last MAIL and RCPT commands of the transaction
}

// hangUp as an answer closes the connection. At the final dot, the mail is kept.
const hangUp = "hang up"

// serveScript starts a server that offers the extensions. If answer returns "", it gives the
// usual answer.
func serveScript(t *testing.T, answer func(turn) string, extensions ...string) (*scripted, mailer) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &scripted{addr: l.Addr().String(), seen: make(map[string]int), conns: make(map[net.Conn]bool)}
	var accepting, serving sync.WaitGroup
	accepting.Go(func() {
		for n := 1; ; n++ {
			c, err := l.Accept()
			if err != nil {
				return
			}
			s.mu.Lock()
			s.conns[c] = true
			s.mu.Unlock()
			serving.Go(func() { s.serve(c, n, answer, extensions) })
		}
	})
	t.Cleanup(func() { l.Close(); accepting.Wait(); s.closeAll(""); serving.Wait() })
	m := mailerFor(t, s.addr)
	m.user, m.password = "shop", "secret"
	return s, m
}

func (s *scripted) serve(conn net.Conn, n int, answer func(turn) string, extensions []string) {
	defer conn.Close()
	c := textproto.NewConn(conn)
	usual := map[string]string{"HELLO": "220 test", "AUTH": "235 ok", "DATA": "354 go on", "QUIT": "221 bye", "*": "501 as you wish",
		"EHLO": strings.Join(append([]string{"250-test"}, extensions...), "\r\n250-") + "\r\n250 AUTH PLAIN"}
	now, recipients := turn{verb: "HELLO", conn: n}, 0
	for {
		s.mu.Lock()
		s.seen[now.verb]++
		s.mu.Unlock()
		said := answer(now)
		switch {
		case now.verb == "MAIL":
			recipients = 0
		case now.verb == "RCPT" && said == "":
			recipients++
		case now.verb == "DATA" && said == "" && recipients == 0:
			said = "554 5.5.1 no valid recipients"
		case now.verb == "." && (said == "" || said == hangUp):
			now.mails++
			s.mu.Lock()
			s.kept++
			s.mu.Unlock()
		}
		said = cmp.Or(said, usual[now.verb], "250 ok")
		if said == hangUp || c.PrintfLine("%s", said) != nil || strings.HasPrefix(said, "421") || now.verb == "QUIT" {
			return
		}
		var err error
		if strings.HasPrefix(said, "354") {
			now.verb, now.line = ".", ""
			_, err = c.ReadDotBytes()
		} else {
			now.line, err = c.ReadLine()
			now.verb, _, _ = strings.Cut(now.line, " ")
		}
		switch now.verb {
		case "MAIL":
			now.from, now.to = now.line, ""
		case "RCPT":
			now.to = now.line
		}
		if err != nil {
			return
		}
	}
}

// closeAll ends all connections, after a last line unless that is empty.
func (s *scripted) closeAll(last string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		if last != "" {
			fmt.Fprint(c, last, "\r\n")
		}
		c.Close()
	}
}

func (s *scripted) count(verb string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.seen[verb]
}

func (s *scripted) mails() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.kept
}

// at gives one answer to every command with that verb.
func at(verb, answer string) func(turn) string {
	return func(now turn) string {
		if now.verb == verb {
			return answer
		}
		return ""
	}
}

var hello = letter{To: []string{"ann@b.c"}, Text: "hello"}

// sendMany sends so many mails side by side.
func sendMany(t *testing.T, m mailer, n int) []error {
	errs := make([]error, n)
	var all sync.WaitGroup
	for i := range errs {
		all.Go(func() { _, errs[i] = m.send(t.Context(), hello) })
	}
	all.Wait()
	return errs
}

// heldBack returns the hold for which an attempt was put off, or nil.
func heldBack(err error) *hold {
	h, _ := errors.AsType[*hold](err)
	if h == nil || !uncounted(err) {
		return nil
	}
	return h
}

// uncounted reports whether an error begins with that of Snooze or Throttled.
func uncounted(err error) bool {
	return err != nil && (strings.HasPrefix(err.Error(), "snoozed for ") || strings.HasPrefix(err.Error(), "smtp is throttled for "))
}
