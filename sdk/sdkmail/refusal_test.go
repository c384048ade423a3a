package sdkmail

import (
	"context"
	"errors"
	"net/textproto"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/test/mailtest"
	heddle "github.com/heddle-io/heddle/sdk"
)

func verdict(err error) string {
	switch {
	case err == nil:
		return "sent"
	case heldBack(err) != nil:
		return "held"
	case heddle.IsNoRetry(err):
		return "failed"
	}
	return "retried"
}

// A server that takes mails, but does not relay to one domain, holds nobody back.
func TestRelayDeniedForOne(t *testing.T) {
	_, m := serveScript(t, func(now mailtest.Turn) string {
		if strings.Contains(now.Line, "@far.example") {
			return "554 5.7.1 Relay access denied"
		}
		return ""
	})
	for _, c := range [][2]string{{"a@b.c", "sent"}, {"a@far.example", "failed"}, {"a@b.c", "sent"}} {
		if _, err := m.Send(t.Context(), Message{To: c[:1], Text: "t"}); verdict(err) != c[1] {
			t.Errorf("%v: %v", c, err)
		}
	}
}

func TestMailLargerThanTheServerTakes(t *testing.T) {
	for _, extension := range []string{"SIZE 1000", "size 1000"} {
		s, m := serveScript(t, mailtest.At("", ""), extension)
		_, err := m.Send(t.Context(), Message{To: hello.To, Text: strings.Repeat("x", 1000)})
		if !heddle.IsNoRetry(err) || !strings.Contains(err.Error(), "up to 1000 bytes") || s.Count("MAIL") > 0 {
			t.Error(extension, err)
		}
	}
}

func TestNoAnswerAfterTheDot(t *testing.T) {
	for _, answer := range []string{mailtest.HangUp, "what?"} {
		for repeat, want := range map[bool]string{false: "failed", true: "retried"} {
			s, m := serveScript(t, func(now mailtest.Turn) string {
				if now.Mails > 0 { // on a kept connection, where other errors lead to a second try
					return mailtest.At(".", answer)(now)
				}
				return ""
			})
			l := hello
			l.RepeatIfUnknown = repeat
			if _, err := m.Send(t.Context(), l); err != nil {
				t.Fatal(err)
			}
			if _, err := m.Send(t.Context(), l); verdict(err) != want || !strings.Contains(err.Error(), errcode.MayHaveBeenDelivered) || s.Count(".") != 2 {
				t.Errorf("%s, repeat %v: %v, %v", answer, repeat, err, s.Seen())
			}
		}
	}
}

// A job that ends before the final dot sends nothing. After it, the answer still counts.
func TestJobEndsDuringTheDialogue(t *testing.T) {
	for _, cause := range []error{heddle.ErrTimeout, heddle.ErrCancelled, heddle.ErrShutdown} {
		for verb, want := range map[string]string{"HELLO": "retried", "MAIL": "retried", "DATA": "retried", ".": "sent"} {
			ctx, end := context.WithCancelCause(t.Context())
			s, m := serveScript(t, func(now mailtest.Turn) string {
				if now.Verb == verb {
					end(cause)
				}
				return ""
			})
			_, err := m.Send(ctx, hello)
			if verdict(err) != want || err != nil && !errors.Is(err, cause) || (s.Count(".") == 1) != (err == nil) {
				t.Errorf("%v at %s: %v, %v", cause, verb, err, s.Seen())
			}
			if _, err := m.Send(t.Context(), hello); err != nil {
				t.Errorf("%v at %s: the next mail: %v", cause, verb, err)
			}
			end(nil)
		}
	}
}

func TestAQuotaThatCountsDownHoldsMailsBriefly(t *testing.T) {
	const quota = "Your account is on probation and domains are limited to 100 messages / hour."
	for reply, want := range map[string]time.Duration{quota: holdRefused, quota + " Account will be enabled in 3 seconds": holdBrief} {
		back := &setback{step: afterDot, err: &textproto.Error{Code: 554, Msg: reply}}
		if blamed, got := back.blames(sending{}), back.firstHold(sending{}); blamed != theAccount || got != want {
			t.Errorf("%q blames %d and holds mails for %s, want the account and %s", reply, blamed, got, want)
		}
	}
}
