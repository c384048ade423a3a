package sdkmail

import (
	"fmt"
	"net/mail"
	"slices"
	"strings"
	"testing"

	"github.com/emersion/go-smtp"

	"github.com/heddle-io/heddle/internal/test/mailtest"
)

func TestHeadersAreReadAsWritten(t *testing.T) {
	box, m := serveMail(t)
	long := "Jörg, who has a very long name that does not end before the line does, and says so (twice)"
	var team []string
	for i := range 60 {
		team = append(team, fmt.Sprintf("Member Number %d <member%d@example.org>", i, i))
	}
	for _, subject := range []string{
		"plain", strings.Repeat("本", 200), "two  spaces ", "=?utf-8?q?=41?=", strings.Repeat("x", 2000), "Grüße, \"Zoë\"",
		"a rather long subject in nothing but ASCII letters, which has to be folded at one of its spaces",
	} {
		_, err := m.Send(t.Context(), Message{
			To: append([]string{mustFormat(long, "joerg@example.org")}, team...), Cc: []string{"Zoë <zoe@example.org>"}, Subject: subject, Text: "t",
			Headers: map[string]string{
				"reply-to": "Büro <b@example.com>, c@müller.example", "Message-ID": "<1@example.com>", "date": "Fri, 02 Jan 2026 03:04:05 +0000",
				"X-Campaign": "Frühling", "List-Unsubscribe": "<https://example.com/?a=?b&" + strings.Repeat("x", 100) + ">",
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		got := mailtest.Read(t, box.Mails[len(box.Mails)-1])
		if got.Subject != subject {
			t.Errorf("subject %q, want %q", got.Subject, subject)
		}
		to, err := got.AddressList("To")
		if err != nil || len(to) != 61 || to[0].Name != long || to[60].Address != "member59@example.org" {
			t.Errorf("to: %v, %v", to, err)
		}
		reply, err := got.AddressList("Reply-To")
		if err != nil || len(reply) != 2 || reply[0].Name != "Büro" || reply[1].Address != "c@xn--mller-kva.example" {
			t.Errorf("reply to: %v, %v", reply, err)
		}
		if date, err := got.Date(); err != nil || date.Year() != 2026 || got.Get("Message-Id") != "<1@example.com>" {
			t.Errorf("headers of the letter's own: %v", got.Header)
		}
		if unsubscribe := got.Get("List-Unsubscribe"); !strings.HasPrefix(unsubscribe, "<https://example.com/?a=?b&xx") {
			t.Errorf("unsubscribe: %s", unsubscribe)
		}
	}
}

func mustFormat(name, address string) string {
	return (&mail.Address{Name: name, Address: address}).String()
}

// A letter to hidden recipients may say so.
func TestUndisclosedRecipients(t *testing.T) {
	box, m := serveMail(t)
	_, err := m.Send(t.Context(), Message{Bcc: []string{"a@b.c"}, Text: "t", Headers: map[string]string{"To": "undisclosed-recipients:;"}})
	if err != nil {
		t.Fatal(err)
	}
	if got := mailtest.Read(t, box.Mails[0]); got.Get("To") != "undisclosed-recipients:;" || !slices.Equal(box.Rcpts, []string{"a@b.c"}) {
		t.Errorf("to %q, recipients %q", got.Get("To"), box.Rcpts)
	}
}

// What somebody writes into an address stays in the address.
func TestAddressesAreNoCommands(t *testing.T) {
	box, m := serveMail(t)
	odd := `"x> SIZE=1 <y"@b.c`
	if out, err := m.Send(t.Context(), Message{From: odd, To: []string{odd}, Text: "t"}); err != nil || out.Recipients != 1 {
		t.Errorf("%+v, %v", out, err)
	}
	if want := "x> SIZE=1 <y@b.c"; !slices.Equal(box.Rcpts, []string{want}) {
		t.Errorf("recipients %q", box.Rcpts)
	}
}

// Domains are written in ASCII, which every server takes. Other characters before
// the @ need a server with SMTPUTF8; without it the others get the mail.
func TestAddressesBeyondASCII(t *testing.T) {
	l := Message{To: []string{"jörg@example.org", "Zoë <zoe@müller.example>"}, Subject: "s", Text: "t"}
	box, m := serveMail(t)
	out, err := m.Send(t.Context(), l)
	if err != nil || !slices.Equal(out.Accepted, []string{"zoe@xn--mller-kva.example"}) || !strings.Contains(out.Refused["jörg@example.org"], "SMTPUTF8") {
		t.Errorf("without SMTPUTF8: %+v, %v", out, err)
	}
	if to := mailtest.Read(t, box.Mails[0]).Get("To"); strings.Contains(to, "example.org") {
		t.Errorf("to: %s", to)
	}
	box, m = serveMail(t, func(_ *mailtest.Inbox, s *smtp.Server) { s.EnableSMTPUTF8 = true })
	out, err = m.Send(t.Context(), l)
	if err != nil || len(out.Accepted) != 2 || len(out.Refused) > 0 {
		t.Errorf("with SMTPUTF8: %+v, %v", out, err)
	}
	if !strings.Contains(box.Mails[0], "To: <jörg@example.org>") {
		t.Errorf("mail %s", box.Mails[0])
	}
}
