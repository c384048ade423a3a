package email

import (
	"bytes"
	"mime"
	"net/mail"
	"strings"
	"testing"
	"unicode/utf8"
)

// An accepted address cannot start another header or SMTP command.
func FuzzParseAddress(f *testing.F) {
	for _, text := range []string{"Zoë <zoe@müller.example>", `"Berg, Ann" <"a b"@c.d >`, "=?utf-8?q?a=0D=0A\\?= <a@b.c>", "a@b.c\r\nBcc: d@e.f"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if a, err := ParseAddress("to", text); err == nil && strings.ContainsAny(a.Address+a.String(), "\r\n\x00") {
			t.Errorf("%q becomes %q", text, a)
		}
	})
}

// An accepted list header is one line of ASCII.
func FuzzListHeaders(f *testing.F) {
	f.Add("<https://müller.example/leave?a=b c>, (Zoë) mailto:leave@example.com")
	f.Add("Zoë's news <news.müller.example>")
	f.Fuzz(func(t *testing.T, value string) {
		if written, err := links("List-Unsubscribe", value); err == nil && !printable(written) {
			t.Errorf("the links %q become %q", value, written)
		}
		if written, err := listID(value); err == nil && !printable(written) {
			t.Errorf("the list ID %q becomes %q", value, written)
		}
	})
}

// The standard library reads a subject as it was given.
func FuzzSubjectRoundTrip(f *testing.F) {
	f.Add(" two  spaces =?utf-8?q?a?=")
	f.Add(strings.Repeat("Grüße ", 30))
	f.Fuzz(func(t *testing.T, text string) {
		subject := OneLine(strings.ToValidUTF8(text, "?"))
		var out bytes.Buffer
		writeHeader(&out, "Subject", encodeText(subject))
		message, err := mail.ReadMessage(strings.NewReader(out.String() + "\r\n"))
		if err != nil {
			t.Fatalf("%q: %v", out.String(), err)
		}
		if got, err := new(mime.WordDecoder).DecodeHeader(message.Header.Get("Subject")); err != nil || got != subject {
			t.Errorf("%q is read back as %q, %v", subject, got, err)
		}
	})
}

// Any markup becomes valid text.
func FuzzTextOfHTML(f *testing.F) {
	f.Add(`<ol start=3><li><a href="https://example.com">Zoë</a><ul><li><img alt=x></ul></ol><pre> a</pre><table><tr><td>1<td>2`)
	f.Fuzz(func(t *testing.T, markup string) {
		if text := textOfHTML(strings.ToValidUTF8(markup, "?")); !utf8.ValidString(text) || strings.Contains(text, "\x00") {
			t.Errorf("%q becomes %q", markup, text)
		}
	})
}
