package sdkmail

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/emersion/go-smtp"

	"github.com/heddle-io/heddle/internal/test/mailtest"
	heddle "github.com/heddle-io/heddle/sdk"
)

// Whoever can get a mail gets it, once.
func TestOneRefusalDoesNotStopTheOthers(t *testing.T) {
	box, m := serveMail(t)
	out, err := m.Send(t.Context(), Message{To: []string{"ann@b.c", "nobody@b.c", "ben@b.c"}, Text: "t"})
	if err != nil || !slices.Equal(out.Accepted, []string{"ann@b.c", "ben@b.c"}) || out.Recipients != 2 || !maps.Equal(out.Refused, map[string]string{"nobody@b.c": "550 5.1.1 no such user"}) {
		t.Errorf("%+v, %v", out, err)
	}
	if len(box.Mails) != 1 {
		t.Errorf("%d mails", len(box.Mails))
	}
	_, err = m.Send(t.Context(), Message{To: []string{"nobody@b.c", "nobody@d.e"}, Text: "t"})
	if !heddle.IsNoRetry(err) || !strings.HasSuffix(err.Error(), ": nobody@b.c: 550 5.1.1 no such user; nobody@d.e: 550 5.1.1 no such user") {
		t.Errorf("refused by all: %v", err)
	}
	_, err = m.Send(t.Context(), Message{To: []string{"nobody@b.c", "busy@d.e"}, Text: "t"})
	if err == nil || heddle.IsNoRetry(err) {
		t.Errorf("refused for good and for now: %v", err)
	}
}

// A copy does not hide that nobody in to gets the mail, and is not sent.
func TestCopyAloneIsNoSuccess(t *testing.T) {
	box, m := serveMail(t)
	for to, final := range map[string]bool{"nobody@b.c": true, "busy@b.c": false, "jörg@b.c": true} {
		_, err := m.Send(t.Context(), Message{To: []string{to}, Cc: []string{"busy@d.e"}, Bcc: []string{"archive@b.c"}, Text: "t"})
		if err == nil || heddle.IsNoRetry(err) != final || !strings.Contains(err.Error(), to+": ") || len(box.Mails) > 0 {
			t.Errorf("%s: %v, %d mails", to, err, len(box.Mails))
		}
	}
	out, err := m.Send(t.Context(), Message{To: []string{"ann@b.c"}, Bcc: []string{"nobody@b.c"}, Text: "t"})
	if err != nil || out.Recipients != 1 || len(out.Refused) != 1 || len(box.Mails) != 1 || len(box.Hellos) != 1 {
		t.Errorf("a refused copy: %+v, %v; %d mails on %d connections", out, err, len(box.Mails), len(box.Hellos))
	}
}

// A server that takes only so many recipients at once gets the others next.
func TestManyRecipients(t *testing.T) {
	var to, dead []string
	for i := range 25 {
		to = append(to, fmt.Sprintf("a%02d@b.c", i))
		dead = append(dead, fmt.Sprintf("nobody@%d.c", i))
	}
	tooMany := func(code int) func(*mailtest.Inbox, *smtp.Server) {
		return func(b *mailtest.Inbox, _ *smtp.Server) {
			b.Refuse = func(string) *smtp.SMTPError {
				if len(b.Rcpts) < 10*(len(b.Mails)+1) {
					return nil
				}
				return &smtp.SMTPError{Code: code, Message: "too many recipients"}
			}
		}
	}
	for _, c := range []struct {
		name  string
		limit func(*mailtest.Inbox, *smtp.Server)
		to    []string
		mails int
	}{
		{"452", tooMany(452), to, 3},
		{"552", tooMany(552), to, 3},
		{"many refusals", func(*mailtest.Inbox, *smtp.Server) {}, slices.Concat(to[:1], dead, to[1:]), 3},
	} {
		box, m := serveMail(t, c.limit)
		out, err := m.Send(t.Context(), Message{Bcc: c.to, Text: "t"})
		if err != nil || !slices.Equal(out.Accepted, to) || !slices.Equal(box.Rcpts, to) || len(box.Mails) != c.mails || len(out.Later) > 0 {
			t.Errorf("%s: %d mails to %q; %+v, %v", c.name, len(box.Mails), box.Rcpts, out, err)
		}
	}
}

func TestAQuotaAtTheSecondRecipientPostponesTheEmail(t *testing.T) {
	for _, words := range []string{"Policy rejection, quota exceeded", "only 10 messages per hour"} {
		for renews, want := range map[bool]int{true: 2, false: 1} {
			var lifted atomic.Bool
			reply := documentedReply{text: "554 5.7.1 <TO>: Recipient address rejected: " + words}
			s, m := serveScript(t, reply.script("RCPT", func(now mailtest.Turn) bool { return strings.Contains(now.Line, "cat@") && !lifted.Load() }))
			msg := Message{To: []string{"ben@b.c", "cat@b.c"}, Text: "t"}
			if _, err := m.Send(t.Context(), msg); verdict(err) != "held" || s.Mails() != 0 {
				t.Fatalf("%s: %d emails, %v", words, s.Mails(), err)
			}
			lifted.Store(renews)
			if _, err := m.Send(t.Context(), hello); err != nil { // if the reply recurs after this, the quota is Cat's own
				t.Fatal(err)
			}
			if out, err := m.Send(t.Context(), msg); err != nil || out.Recipients != want || len(out.Refused) != 2-want {
				t.Errorf("%s, renews %v: %+v, %v", words, renews, out, err)
			}
		}
	}
}
