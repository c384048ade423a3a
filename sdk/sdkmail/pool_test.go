package sdkmail

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/heddle-io/heddle/internal/test/mailtest"
	heddle "github.com/heddle-io/heddle/sdk"
)

func TestConnectionsAreKeptAndBounded(t *testing.T) {
	var most atomic.Int64
	s, m := serveScript(t, func(now mailtest.Turn) string {
		if now.Verb == "." && now.Mails >= 10 {
			most.Add(1)
		}
		return ""
	}, "PIPELINING")
	m.pool.connections, m.pool.mails = 3, 10
	if err := errors.Join(sendMany(t, m, 100)...); err != nil {
		t.Fatal(err)
	}
	m.Close()
	if logins := s.Count("AUTH"); s.Mails() != 100 || logins < 10 || logins > 12 || most.Load() > 0 || s.Count("QUIT") != logins {
		t.Errorf("%d mails, %d of them beyond the tenth of a connection; %v", s.Mails(), most.Load(), s.Seen())
	}
}

func TestMailsGoSideBySide(t *testing.T) {
	var all sync.WaitGroup
	all.Add(5)
	_, m := serveScript(t, func(now mailtest.Turn) string {
		if now.Verb == "." {
			all.Done()
			all.Wait()
		}
		return ""
	})
	if err := errors.Join(sendMany(t, m, 5)...); err != nil {
		t.Error(err)
	}
}

// The next mail does not notice what has become of a kept connection.
func TestStaleConnections(t *testing.T) {
	for _, extension := range []string{"PIPELINING", "HELP"} {
		for _, c := range []struct{ verb, answer string }{
			{"idle", ""}, {"idle", "421 4.4.2 command timeout"}, {"idle", "451 4.4.2 Timeout waiting for data from client."},
			{"MAIL", "421 4.7.0 too many messages in this session"}, {"MAIL", "530 5.7.0 the token has expired"}, {"MAIL", mailtest.HangUp},
			{"RCPT", mailtest.HangUp}, {"DATA", mailtest.HangUp}, {".", "451 4.4.2 Timeout waiting for data from client."},
		} {
			s, m := serveScript(t, func(now mailtest.Turn) string {
				if now.Mails > 0 {
					return mailtest.At(c.verb, c.answer)(now)
				}
				return ""
			}, extension)
			for range 3 {
				if _, err := m.Send(t.Context(), hello); err != nil {
					t.Errorf("%v: %v", c, err)
				}
				if c.verb == "idle" {
					s.CloseAll(c.answer)
				}
			}
			if s.Mails() != 3 || s.Count("AUTH") != 3 {
				t.Errorf("%v, %s: %d mails, %d logins", c, extension, s.Mails(), s.Count("AUTH"))
			}
		}
	}
}

// A refused recipient leaves the connection fit for the next mail.
func TestConnectionAfterARefusal(t *testing.T) {
	for _, c := range []struct {
		extension, data string
		logins          int
	}{{"HELP", "", 1}, {"PIPELINING", "", 1}, {"PIPELINING", "354 although there is no recipient", 2}} {
		s, m := serveScript(t, func(now mailtest.Turn) string {
			if strings.Contains(now.Line, "nobody@") {
				return "550 5.1.1 no such user"
			}
			return mailtest.At("DATA", c.data)(now)
		}, c.extension)
		if _, err := m.Send(t.Context(), Message{To: []string{"nobody@b.c"}, Text: "t"}); !heddle.IsNoRetry(err) {
			t.Errorf("%v: %v", c, err)
		}
		if _, err := m.Send(t.Context(), hello); err != nil || s.Mails() != 1 || s.Count("AUTH") != c.logins {
			t.Errorf("%v: %v, %d mails, %d logins", c, err, s.Mails(), s.Count("AUTH"))
		}
	}
}

// If the server allows only a few connections, the mails share those.
func TestFewConnectionsAllowed(t *testing.T) {
	for verb, answer := range map[string]string{"HELLO": "421 4.7.0 too many connections", "AUTH": "454 4.7.0 too many logins"} {
		s, m := serveScript(t, func(now mailtest.Turn) string {
			if now.Conn > 2 {
				return mailtest.At(verb, answer)(now)
			}
			return ""
		})
		if err := errors.Join(sendMany(t, m, 90)...); err != nil || s.Mails() != 90 || s.Count("HELLO") > 2+m.pool.connections {
			t.Errorf("%s: %v, %d mails, %d connections", answer, err, s.Mails(), s.Count("HELLO"))
		}
	}
}

// The timeout of a job that has only waited for a connection costs it no attempt.
func TestTimeoutInTheLine(t *testing.T) {
	_, m := serveScript(t, mailtest.At("", ""))
	first, err := m.pool.take(t.Context(), applicant{})
	if err != nil {
		t.Fatal(err)
	}
	defer m.pool.leave(first)
	ctx, cancel := context.WithTimeoutCause(t.Context(), time.Millisecond, heddle.ErrTimeout)
	defer cancel()
	if _, err := m.Send(ctx, hello); !uncounted(err) {
		t.Error(err)
	}
}

// After a hold one mail tries. If it is refused too, the next hold is longer.
func TestHoldsGrowAndEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPool(4, 100)
		p.opened()
		early, _, _ := p.free(applicant{})
		for _, minutes := range []int{1, 2, 4, 8, 15, 15} {
			want := time.Duration(minutes) * time.Minute
			s, _, err := p.free(applicant{})
			if s == nil {
				t.Fatalf("before the hold of %v: %v", want, err)
			}
			h, _ := p.holdBack(s, &hold{why: "quota", length: time.Minute})
			p.leave(s)
			if early != nil { // it began before the hold
				if _, begun := p.holdBack(early, &hold{why: "quota", length: time.Minute}); begun {
					t.Error("two holds for one cause")
				}
				p.accepted(early)
				p.leave(early)
				early = nil
			}
			if _, _, err := p.free(applicant{named: true}); h.length != want || !errors.Is(err, h) {
				t.Fatalf("a hold of %v, want %v; %v", h.length, want, err)
			}
			<-time.After(want - time.Second)
			if _, _, err := p.free(applicant{}); !errors.Is(err, h) {
				t.Fatalf("just before the end: %v", err)
			}
			if h.stops(applicant{named: true}) {
				t.Error("it stops a job whose resource an operator has opened")
			}
			<-time.After(time.Second)
		}
		probe, _, _ := p.free(applicant{})
		if second, _, err := p.free(applicant{}); second != nil || err != nil {
			t.Errorf("a second mail beside the first: %v", err)
		}
		p.accepted(probe)
		p.leave(probe)
		second, _, _ := p.free(applicant{})
		if h, _ := p.holdBack(second, &hold{why: "quota", length: time.Minute}); h.length != time.Minute {
			t.Errorf("after a success, a hold of %v", h.length)
		}
	})
}
