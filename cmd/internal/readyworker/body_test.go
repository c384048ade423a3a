package readyworker

import (
	"encoding/base64"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/cmd/internal/compose"
	"github.com/heddle-io/heddle/internal/test/await"
	heddle "github.com/heddle-io/heddle/sdk"
)

func TestAttachments(t *testing.T) {
	box, m := serveMail(t)
	pdf := "%PDF-1.7\n" + strings.Repeat("\x00\xff\r.\n", 500)
	long := strings.Repeat("本", 83) + ".pdf"
	_, err := m.send(t.Context(), letter{To: hello.To, HTML: `<img src="cid:logo" alt="Shop">`, Attachments: []compose.Attachment{
		{Name: long, Base64: base64.StdEncoding.EncodeToString([]byte(pdf))},
		{CID: "logo", Base64: "R0lG\nODlh AQ"},
		{Name: "a\"; x=\"\r\nBcc: b", Text: "Zoë;1\n", Type: "text/csv"},
	}})
	if err != nil {
		t.Fatal(err)
	}
	got := read(t, box.mails[0])
	if want := "multipart/mixed(multipart/alternative(text/plain multipart/related(text/html image/gif)) application/pdf text/csv)"; got.form != want {
		t.Errorf("the parts are %s", got.form)
	}
	logo, list := got.files["logo"], got.files[`a"; x=" Bcc: b`]
	if got.files[long].content != pdf || logo.content != "GIF89a\x01" || list.content != "Zoë;1\n" {
		t.Errorf("files: %q", got.files)
	}
	if logo.Get("Content-Id") != "<logo>" || !strings.HasPrefix(logo.Get("Content-Disposition"), "inline") || !strings.Contains(list.Get("Content-Type"), "charset=utf-8") {
		t.Errorf("headers: %v, %v", logo.MIMEHeader, list.MIMEHeader)
	}
}

func TestWrongMailArguments(t *testing.T) {
	box, m := serveMail(t)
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
		`"headers": {"List-Id": "our news"}`:            `headers: List-Id: "our news" is not the id of a list`,
		`"headers": {"References": "<ö@b.c>"}`:          "other characters than ASCII",
	} {
		_, err := strictly(m.maxBody, m.send)(t.Context(), json.RawMessage(`{"to": "a@b.c", "text": "t", `+args+`}`))
		if !heddle.IsNoRetry(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", args, err, want)
		}
	}
	if len(box.hellos) > 0 {
		t.Error("the server was called")
	}
}

func TestOneAddressStandsForAList(t *testing.T) {
	box, m := serveMail(t)
	_, err := strictly(m.maxBody, m.send)(t.Context(), json.RawMessage(`{"to": "\"Ann\r\nBcc: <b>\" <ann@b.c>", "cc": "", "bcc": "log@b.c", "only": null, "text": "t"}`))
	if err != nil || !slices.Equal(box.rcpts, []string{"ann@b.c", "log@b.c"}) {
		t.Fatalf("%v, %q", err, box.rcpts)
	}
	if to, err := read(t, box.mails[0]).AddressList("To"); err != nil || len(to) != 1 || to[0].Name != "Ann Bcc: <b>" {
		t.Errorf("to: %v, %v", to, err)
	}
}

func TestBounceAddress(t *testing.T) {
	for _, c := range []struct{ flag, arg, header, want string }{
		{want: "<shop@example.com>"},
		{flag: "all@b.c", want: "<all@b.c>"},
		{flag: "all@b.c", arg: "bounce+7@müller.example", want: "<bounce+7@xn--mller-kva.example>"},
		{flag: "all@b.c", header: "<bounce+8@b.c>", want: "<bounce+8@b.c>"},
		{arg: "<>", want: "<>"},
	} {
		from := make(chan string, 1)
		_, m := serveScript(t, func(now turn) string {
			if now.verb == "MAIL" {
				from <- now.line
			}
			return ""
		})
		m.bounceTo = c.flag
		if _, err := m.send(t.Context(), letter{To: hello.To, Text: "t", BounceTo: c.arg, Headers: map[string]string{"Return-Path": c.header}}); err != nil {
			t.Fatal(err)
		}
		if got := await.Receive(t, "the sender is named", from); got != "MAIL FROM:"+c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestListHeadersStayValid(t *testing.T) {
	box, m := serveMail(t)
	long := "<https://shop.test/" + strings.Repeat("x", 200) + ">"
	for _, c := range [][3]string{
		{"List-Unsubscribe", "<https://bücher.test/leave?who=zoë b&x=%41>,<mailto:leave@bücher.test?subject=tschüß>",
			"<https://xn--bcher-kva.test/leave?who=zo%C3%AB%20b&x=%41>, <mailto:leave@xn--bcher-kva.test?subject=tsch%C3%BC%C3%9F>"},
		{"List-Unsubscribe", "https://shop.test/a,b, mailto:c@shop.test", "<https://shop.test/a,b>, <mailto:c@shop.test>"},
		{"List-Unsubscribe", "<https://shop.test/\r\nBcc: a@b.c>", "<https://shop.test/%20Bcc:%20a@b.c>"},
		{"List-Unsubscribe", long, long},
		{"List-Unsubscribe-Post", "List-Unsubscribe=One-Click", "List-Unsubscribe=One-Click"},
		{"List-Help", "<https://shop.test/> (Hülfe)", "<https://shop.test/> (=?utf-8?b?SMO8bGZl?=)"},
		{"List-Post", "NO (news only)", "NO (news only)"},
		{"List-Id", "Neues für Sie <news.shop.test>", "=?utf-8?q?Neues_f=C3=BCr_Sie?= <news.shop.test>"},
		{"List-Id", `"News, weekly" <news.shop.test>`, `"News, weekly" <news.shop.test>`},
		{"List-Id", "<b>News</b>\nBcc: a@b.c <news.shop.test>", `"<b>News</b> Bcc: a@b.c" <news.shop.test>`},
		{"List-Id", "news.bücher.test", "<news.xn--bcher-kva.test>"},
		{"X-Name", "<script>\nBcc: a@b.c", "<script> Bcc: a@b.c"},
		{"Return-Path", "<a@b.c>", ""},
	} {
		if _, err := m.send(t.Context(), letter{To: hello.To, Text: "t", Headers: map[string]string{c[0]: c[1]}}); err != nil {
			t.Errorf("%q: %v", c, err)
			continue
		}
		raw := box.mails[len(box.mails)-1]
		if got := read(t, raw); got.Get(c[0]) != c[2] || got.Get("Bcc") != "" || strings.Contains(raw, "List-Unsubscribe:\r\n") {
			t.Errorf("%q: %q", c, got.Header)
		}
	}
}
