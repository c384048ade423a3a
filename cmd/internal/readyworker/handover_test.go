package readyworker

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-smtp"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

// Whoever can get a mail gets it, once.
func TestOneRefusalDoesNotStopTheOthers(t *testing.T) {
	box, m := serveMail(t)
	out, err := m.send(t.Context(), letter{To: []string{"ann@b.c", "nobody@b.c", "ben@b.c"}, Text: "t"})
	if err != nil || !slices.Equal(out.Accepted, []string{"ann@b.c", "ben@b.c"}) || out.Recipients != 2 || !maps.Equal(out.Refused, map[string]string{"nobody@b.c": "550 5.1.1 no such user"}) {
		t.Errorf("%+v, %v", out, err)
	}
	if len(box.mails) != 1 {
		t.Errorf("%d mails", len(box.mails))
	}
	_, err = m.send(t.Context(), letter{To: []string{"nobody@b.c", "nobody@d.e"}, Text: "t"})
	if !heddle.IsNoRetry(err) || !strings.HasSuffix(err.Error(), ": nobody@b.c: 550 5.1.1 no such user; nobody@d.e: 550 5.1.1 no such user") {
		t.Errorf("refused by all: %v", err)
	}
	_, err = m.send(t.Context(), letter{To: []string{"nobody@b.c", "busy@d.e"}, Text: "t"})
	if err == nil || heddle.IsNoRetry(err) {
		t.Errorf("refused for good and for now: %v", err)
	}
}

// A copy does not hide that nobody in to gets the mail, and is not sent.
func TestCopyAloneIsNoSuccess(t *testing.T) {
	box, m := serveMail(t)
	for to, final := range map[string]bool{"nobody@b.c": true, "busy@b.c": false, "jörg@b.c": true} {
		_, err := m.send(t.Context(), letter{To: []string{to}, Cc: []string{"busy@d.e"}, Bcc: []string{"archive@b.c"}, Text: "t"})
		if err == nil || heddle.IsNoRetry(err) != final || !strings.Contains(err.Error(), to+": ") || len(box.mails) > 0 {
			t.Errorf("%s: %v, %d mails", to, err, len(box.mails))
		}
	}
	out, err := m.send(t.Context(), letter{To: []string{"ann@b.c"}, Bcc: []string{"nobody@b.c"}, Text: "t"})
	if err != nil || out.Recipients != 1 || len(out.Refused) != 1 || len(box.mails) != 1 || len(box.hellos) != 1 {
		t.Errorf("a refused copy: %+v, %v; %d mails on %d connections", out, err, len(box.mails), len(box.hellos))
	}
}

// A server that takes only so many recipients at once gets the others next.
func TestManyRecipients(t *testing.T) {
	var to, dead []string
	for i := range 25 {
		to = append(to, fmt.Sprintf("a%02d@b.c", i))
		dead = append(dead, fmt.Sprintf("nobody@%d.c", i))
	}
	tooMany := func(code int) func(*inbox, *smtp.Server) {
		return func(b *inbox, _ *smtp.Server) {
			b.refuse = func(string) *smtp.SMTPError {
				if len(b.rcpts) < 10*(len(b.mails)+1) {
					return nil
				}
				return &smtp.SMTPError{Code: code, Message: "too many recipients"}
			}
		}
	}
	for _, c := range []struct {
		name  string
		limit func(*inbox, *smtp.Server)
		to    []string
		mails int
	}{
		{"452", tooMany(452), to, 3},
		{"552", tooMany(552), to, 3},
		{"many refusals", func(*inbox, *smtp.Server) {}, slices.Concat(to[:1], dead, to[1:]), 3},
	} {
		box, m := serveMail(t, c.limit)
		out, err := m.send(t.Context(), letter{Bcc: c.to, Text: "t"})
		if err != nil || !slices.Equal(out.Accepted, to) || !slices.Equal(box.rcpts, to) || len(box.mails) != c.mails || len(out.Later) > 0 {
			t.Errorf("%s: %d mails to %q; %+v, %v", c.name, len(box.mails), box.rcpts, out, err)
		}
	}
}

// Who is refused for now gets the same mail from a job of their own, and the
// others do not get it again.
func TestRefusedForNow(t *testing.T) {
	full := true
	box, m := serveMail(t, func(b *inbox, _ *smtp.Server) {
		b.refuse = func(to string) *smtp.SMTPError {
			if full && to == "full@b.c" {
				return &smtp.SMTPError{Code: 452, EnhancedCode: smtp.EnhancedCode{4, 2, 2}, Message: "mailbox full"}
			}
			return nil
		}
	})
	e := sdktest.New(t)
	var last heddle.Info
	smtpKind.Handle(e, strictly(m.maxBody, func(ctx context.Context, l letter) (sent, error) {
		last = heddle.JobInfo(ctx)
		return m.send(ctx, l)
	}))
	args, err := json.Marshal(letter{To: []string{"ann@b.c", "Full <full@b.c>"}, Subject: "s", Text: "t"})
	if err != nil {
		t.Fatal(err)
	}
	wf := heddle.NewWorkflow("mails")
	policy := heddle.Retry{Attempts: 3, Backoff: heddle.Fixed, Initial: time.Hour, Jitter: -1}
	wf.Add(smtpKind.Job(args, heddle.JobOptions{Uses: []string{"smtp/shop"}, Retry: &policy}))
	run := e.Submit(wf)
	e.Advance(time.Second)
	if !slices.Equal(box.rcpts, []string{"ann@b.c"}) || run.Outcome("") != 0 {
		t.Fatalf("at first: %q, %v", box.rcpts, run.Outcome(""))
	}
	full = false
	e.Advance(time.Hour)
	if !slices.Equal(box.rcpts, []string{"ann@b.c", "full@b.c"}) || run.Outcome("") != heddle.Succeeded {
		t.Fatalf("in the end: %q, %v", box.rcpts, run.Outcome(""))
	}
	if last.Node != 2 || !slices.Equal(last.Uses, []string{"smtp/shop"}) || !reflect.DeepEqual(last.Retry, policy) {
		t.Errorf("the second job: %+v", last)
	}
	first, second := read(t, box.mails[0]), read(t, box.mails[1])
	if first.Get("Message-Id") != second.Get("Message-Id") || second.Get("To") != first.Get("To") || second.bodies["text/plain"] != "t" {
		t.Errorf("%v and then %v", first, second)
	}
}
