package readyworker

import (
	"context"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-smtp"

	"github.com/heddle-io/heddle/internal/campaign/email"
	"github.com/heddle-io/heddle/internal/test/mailtest"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

// mailConfig returns the settings of a worker that sends through the server at addr.
func mailConfig(t *testing.T, addr string, more ...string) config {
	t.Helper()
	c := flags(t, smtpFlags(addr, more...)...)
	t.Cleanup(c.mailer.Close)
	return c
}

func smtpFlags(addr string, more ...string) []string {
	return append([]string{"--smtp-addr", addr, "--smtp-security", "none", "--smtp-from", "shop@example.com"}, more...)
}

func TestWrongMailArguments(t *testing.T) {
	box := mailtest.ServeInbox(t)
	c := mailConfig(t, box.Addr)
	for args, want := range map[string]string{
		`"attachments": [{"text": "x"}]`:                                                     "attachments[0]: name: empty",
		`"attachments": [{"name": "a"}]`:                                                     "attachments[0]: base64 and text: both are empty",
		`"attachments": [{"name": "a", "text": "x", "base64": "eA=="}]`:                      "set base64 or text, not both",
		`"attachments": [{"name": "a", "base64": "a!"}]`:                                     "attachments[0]: base64: illegal",
		`"attachments": [{"name": "a", "text": "x", "type": "pdf"}]`:                         `type: "pdf" is not a media type`,
		`"attachments": [{"name": "a", "path": "x"}]`:                                        `unknown field "path"`,
		`"attachments": [{"cid": "a", "text": "x"}]`:                                         "set html, or remove cid",
		`"attachments": [{"cid": "a>\nb", "text": "x"}]`:                                     "is not an id",
		`"html": "h", "attachments": [{"cid": "a", "text": "x"}, {"cid": "a", "text": "y"}]`: `attachments[1]: cid: "a" is used twice`,
		`"bounce_to": "x"`: `bounce_to: "x"`,
		`"bounce_to": "a@b.c", "headers": {"return-path": "<d@b.c>"}`: "not both",
		`"cc": 7`:                  "7 is not an address or a list of addresses",
		`"cc": "a@b.c, d@b.c"`:     `cc: "a@b.c, d@b.c"`,
		`"cc": "a@b.c\r\nDATA"`:    `cc: "a@b.c\r\nDATA"`,
		`"to": "", "bcc": "a@b.c"`: `to: ""`,
		`"headers": {"List-Unsubscribe": "click here"}`: `headers: List-Unsubscribe: "click here" is not a list of URLs`,
		`"headers": {"List-Id": "our news"}`:            `headers: List-Id: "our news" is not a list ID`,
		`"headers": {"References": "<ö@b.c>"}`:          "contains non-ASCII characters",
	} {
		_, err := strictly(c.maxBody, c.send)(t.Context(), json.RawMessage(`{"to": "a@b.c", "text": "t", `+args+`}`))
		if !heddle.IsNoRetry(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", args, err, want)
		}
	}
	if len(box.Hellos) > 0 {
		t.Error("the server was called")
	}
}

func TestOneAddressStandsForAList(t *testing.T) {
	box := mailtest.ServeInbox(t)
	c := mailConfig(t, box.Addr)
	_, err := strictly(c.maxBody, c.send)(t.Context(), json.RawMessage(`{"to": "\"Ann\r\nBcc: <b>\" <ann@b.c>", "cc": "", "bcc": "log@b.c", "only": null, "text": "t"}`))
	if err != nil || !slices.Equal(box.Rcpts, []string{"ann@b.c", "log@b.c"}) {
		t.Fatalf("%v, %q", err, box.Rcpts)
	}
	if to, err := mailtest.Read(t, box.Mails[0]).AddressList("To"); err != nil || len(to) != 1 || to[0].Name != "Ann Bcc: <b>" {
		t.Errorf("to: %v, %v", to, err)
	}
}

// Who is refused for now gets the same mail from a job of their own, and the
// others do not get it again.
func TestRefusedForNow(t *testing.T) {
	full := true
	box := mailtest.ServeInbox(t, func(b *mailtest.Inbox, _ *smtp.Server) {
		b.Refuse = func(to string) *smtp.SMTPError {
			if full && to == "full@b.c" {
				return &smtp.SMTPError{Code: 452, EnhancedCode: smtp.EnhancedCode{4, 2, 2}, Message: "mailbox full"}
			}
			return nil
		}
	})
	c := mailConfig(t, box.Addr)
	e := sdktest.New(t)
	var last heddle.Info
	smtpKind.Handle(e, strictly(c.maxBody, func(ctx context.Context, l email.Message) (sent, error) {
		last = heddle.JobInfo(ctx)
		return c.send(ctx, l)
	}))
	args, err := json.Marshal(email.Message{To: []string{"ann@b.c", "Full <full@b.c>"}, Subject: "s", Text: "t"})
	if err != nil {
		t.Fatal(err)
	}
	wf := heddle.NewWorkflow("mails")
	policy := heddle.Retry{Attempts: 3, Backoff: heddle.Fixed, Initial: time.Hour, Jitter: -1}
	wf.Add(smtpKind.Job(args, heddle.JobOptions{Uses: []string{"smtp/shop"}, Retry: &policy}))
	run := e.Submit(wf)
	e.Advance(time.Second)
	if !slices.Equal(box.Rcpts, []string{"ann@b.c"}) || run.Outcome("") != 0 {
		t.Fatalf("at first: %q, %v", box.Rcpts, run.Outcome(""))
	}
	full = false
	e.Advance(time.Hour)
	if !slices.Equal(box.Rcpts, []string{"ann@b.c", "full@b.c"}) || run.Outcome("") != heddle.Succeeded {
		t.Fatalf("in the end: %q, %v", box.Rcpts, run.Outcome(""))
	}
	if last.Node != 2 || !slices.Equal(last.Uses, []string{"smtp/shop"}) || !reflect.DeepEqual(last.Retry, policy) {
		t.Errorf("the second job: %+v", last)
	}
	first, second := mailtest.Read(t, box.Mails[0]), mailtest.Read(t, box.Mails[1])
	if first.Get("Message-Id") != second.Get("Message-Id") || second.Get("To") != first.Get("To") || second.Bodies["text/plain"] != "t" {
		t.Errorf("%v and then %v", first, second)
	}
}

func TestAttachmentsInJSON(t *testing.T) {
	box := mailtest.ServeInbox(t)
	c := mailConfig(t, box.Addr)
	_, err := strictly(c.maxBody, c.send)(t.Context(), json.RawMessage(`{"to": "a@b.c", "html": "<img src=\"cid:logo\">", "attachments": [
		{"name": "a.pdf", "base64": "AP8NLgo="}, {"cid": "logo", "base64": "R0lG\nODlh AQ"}, {"name": "list", "text": "Zoë;1\n", "type": "text/csv"}]}`))
	if err != nil {
		t.Fatal(err)
	}
	files := mailtest.Read(t, box.Mails[0]).Files
	if files["a.pdf"].Content != "\x00\xff\r.\n" || files["logo"].Content != "GIF89a\x01" || files["list"].Content != "Zoë;1\n" {
		t.Errorf("files: %q", files)
	}
	if files["logo"].Get("Content-Id") != "<logo>" || !strings.HasPrefix(files["list"].Get("Content-Type"), "text/csv") {
		t.Errorf("headers: %q", files)
	}
}
