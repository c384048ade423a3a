package email

import (
	"strings"
	"testing"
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
