package sdkmail

import (
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/mailtest"
)

func TestAttachments(t *testing.T) {
	box, m := serveMail(t)
	pdf := "%PDF-1.7\n" + strings.Repeat("\x00\xff\r.\n", 500)
	long := strings.Repeat("本", 83) + ".pdf"
	_, err := m.Send(t.Context(), Message{To: hello.To, HTML: `<img src="cid:logo" alt="Shop">`, Attachments: []Attachment{
		{Name: long, Content: []byte(pdf)},
		{CID: "logo", Content: []byte("GIF89a\x01")},
		{Name: "a\"; x=\"\r\nBcc: b", Content: []byte("Zoë;1\n"), Type: "text/csv"},
	}})
	if err != nil {
		t.Fatal(err)
	}
	got := mailtest.Read(t, box.Mails[0])
	if want := "multipart/mixed(multipart/alternative(text/plain multipart/related(text/html image/gif)) application/pdf text/csv)"; got.Form != want {
		t.Errorf("the parts are %s", got.Form)
	}
	logo, list := got.Files["logo"], got.Files[`a"; x=" Bcc: b`]
	if got.Files[long].Content != pdf || logo.Content != "GIF89a\x01" || list.Content != "Zoë;1\n" {
		t.Errorf("files: %q", got.Files)
	}
	if logo.Get("Content-Id") != "<logo>" || !strings.HasPrefix(logo.Get("Content-Disposition"), "inline") || !strings.Contains(list.Get("Content-Type"), "charset=utf-8") {
		t.Errorf("headers: %v, %v", logo.MIMEHeader, list.MIMEHeader)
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
		_, m := serveScript(t, func(now mailtest.Turn) string {
			if now.Verb == "MAIL" {
				from <- now.Line
			}
			return ""
		})
		m.cfg.BounceTo = c.flag
		if _, err := m.Send(t.Context(), Message{To: hello.To, Text: "t", BounceTo: c.arg, Headers: map[string]string{"Return-Path": c.header}}); err != nil {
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
		if _, err := m.Send(t.Context(), Message{To: hello.To, Text: "t", Headers: map[string]string{c[0]: c[1]}}); err != nil {
			t.Errorf("%q: %v", c, err)
			continue
		}
		raw := box.Mails[len(box.Mails)-1]
		if got := mailtest.Read(t, raw); got.Get(c[0]) != c[2] || got.Get("Bcc") != "" || strings.Contains(raw, "List-Unsubscribe:\r\n") {
			t.Errorf("%q: %q", c, got.Header)
		}
	}
}
