package mailtest

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/textproto"
	"strings"
	"sync"
	"testing"
)

// Scripted is a mail server on loopback that misbehaves as a test tells it to.
type Scripted struct {
	Addr string

	mu    sync.Mutex
	seen  map[string]int // commands by verb
	kept  int            // emails
	conns map[net.Conn]bool
}

// Turn is a command that waits for its answer.
type Turn struct {
	Verb, Line string // the verb "HELLO" is a new connection, and "." the end of an email
	Conn       int    // from 1
	Mails      int    // that the connection has carried before
	From, To   string // the last MAIL and RCPT commands of the transaction
}

// HangUp as an answer closes the connection. At the final dot, the email is kept.
const HangUp = "hang up"

// NewScripted returns a server that does not listen. Pass it connections with Serve.
func NewScripted() *Scripted {
	return &Scripted{seen: make(map[string]int), conns: make(map[net.Conn]bool)}
}

// ServeScript starts a server that offers the extensions. If answer returns "", it gives the
// usual answer.
func ServeScript(t *testing.T, answer func(Turn) string, extensions ...string) *Scripted {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := NewScripted()
	s.Addr = l.Addr().String()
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
			serving.Go(func() { s.Serve(c, n, answer, extensions) })
		}
	})
	t.Cleanup(func() { l.Close(); accepting.Wait(); s.CloseAll(""); serving.Wait() })
	return s
}

// Serve talks to the client of the nth connection until one of them closes it.
func (s *Scripted) Serve(conn net.Conn, n int, answer func(Turn) string, extensions []string) {
	defer conn.Close()
	c := textproto.NewConn(conn)
	usual := map[string]string{"HELLO": "220 test", "AUTH": "235 ok", "DATA": "354 go on", "QUIT": "221 bye", "*": "501 as you wish",
		"EHLO": strings.Join(append([]string{"250-test"}, extensions...), "\r\n250-") + "\r\n250 AUTH PLAIN"}
	now, recipients := Turn{Verb: "HELLO", Conn: n}, 0
	for {
		s.mu.Lock()
		s.seen[now.Verb]++
		s.mu.Unlock()
		said := answer(now)
		switch {
		case now.Verb == "MAIL":
			recipients = 0
		case now.Verb == "RCPT" && said == "":
			recipients++
		case now.Verb == "DATA" && said == "" && recipients == 0:
			said = "554 5.5.1 no valid recipients"
		case now.Verb == "." && (said == "" || said == HangUp):
			now.Mails++
			s.mu.Lock()
			s.kept++
			s.mu.Unlock()
		}
		said = cmp.Or(said, usual[now.Verb], "250 ok")
		if said == HangUp || c.PrintfLine("%s", said) != nil || strings.HasPrefix(said, "421") || now.Verb == "QUIT" {
			return
		}
		var err error
		if strings.HasPrefix(said, "354") {
			now.Verb, now.Line = ".", ""
			_, err = c.ReadDotBytes()
		} else {
			now.Line, err = c.ReadLine()
			now.Verb, _, _ = strings.Cut(now.Line, " ")
		}
		switch now.Verb {
		case "MAIL":
			now.From, now.To = now.Line, ""
		case "RCPT":
			now.To = now.Line
		}
		if err != nil {
			return
		}
	}
}

// CloseAll ends all connections, after a last line unless that is empty.
func (s *Scripted) CloseAll(last string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		if last != "" {
			fmt.Fprint(c, last, "\r\n")
		}
		c.Close()
	}
}

// Seen returns the number of commands by verb.
func (s *Scripted) Seen() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.seen)
}

// Count returns the number of commands with a verb.
func (s *Scripted) Count(verb string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.seen[verb]
}

// Mails returns the number of emails that the server has kept.
func (s *Scripted) Mails() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.kept
}

// At gives one answer to every command with that verb.
func At(verb, answer string) func(Turn) string {
	return func(now Turn) string {
		if now.Verb == verb {
			return answer
		}
		return ""
	}
}
