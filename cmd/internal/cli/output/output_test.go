package output

import (
	"bytes"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestGridFitsTheTerminal(t *testing.T) {
	g := Grid{
		Columns: []Column{{Title: "id"}, {Title: "state"}, {Title: "error", Cut: true}},
		Rows: [][]string{
			{"01a28863-1f0e/412", "failed", "mail server mx1.example.com said: error 552: mailbox full"},
			{"01a28863-1f0e/7", "running", ""},
			{"01a28863-1f0e/8", "失敗", "a\tb\n\x1b[2Jc"},
		},
	}
	for _, c := range []struct {
		width int
		color bool
		want  string
	}{
		{0, false, `
ID                 STATE    ERROR
01a28863-1f0e/412  failed   mail server mx1.example.com said: error 552: mailbox full
01a28863-1f0e/7    running
01a28863-1f0e/8    失敗     a b �[2Jc
`},
		{60, true, `
ID                 STATE    ERROR
01a28863-1f0e/412  <31>failed<0>   mail server mx1...: mailbox full
01a28863-1f0e/7    <36>running<0>
01a28863-1f0e/8    失敗     a b �[2Jc
`},
		{10, false, `
ID                 STATE    ERROR
01a28863-1f0e/412  failed   mail ...full
01a28863-1f0e/7    running
01a28863-1f0e/8    失敗     a b �[2Jc
`},
	} {
		var out bytes.Buffer
		if err := (Screen{Writer: &out, Width: c.width, Color: c.color}).Grid(g); err != nil {
			t.Fatal(err)
		}
		got := strings.NewReplacer("\x1b[31m", "<31>", "\x1b[36m", "<36>", "\x1b[0m", "<0>").Replace(out.String())
		if got != c.want[1:] {
			t.Errorf("width %d:\n%s\nwant\n%s", c.width, got, c.want[1:])
		}
	}
}

// What matters least goes first, and no word is cut.
func TestSpareColumns(t *testing.T) {
	g := Grid{
		Columns: []Column{{Title: "name"}, {Title: "next", Spare: true}, {Title: "fires", Spare: true}},
		Rows:    [][]string{{"close-books", "Mon 21 Dec 01:30", "every weekday at 02:30, Europe/Berlin"}, {"ping", "", "every 5 minutes"}},
	}
	for width, want := range map[int]string{
		68: `
NAME         NEXT              FIRES
close-books  Mon 21 Dec 01:30  every weekday at 02:30, Europe/Berlin
ping                           every 5 minutes
`, 67: `
NAME         NEXT              FIRES
close-books  Mon 21 Dec 01:30  every weekday at 02:30...
ping                           every 5 minutes
`, 50: `
NAME         NEXT
close-books  Mon 21 Dec 01:30
ping
`, 28: `
NAME
close-books
ping
`, 5: `
NAME
close-books
ping
`} {
		var out bytes.Buffer
		if err := (Screen{Writer: &out, Width: width}).Grid(g); err != nil {
			t.Fatal(err)
		}
		if out.String() != want[1:] {
			t.Errorf("width %d:\n%s\nwant\n%s", width, out.String(), want[1:])
		}
	}
}

func TestCut(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text, most := Plain(rapid.String().Draw(t, "text")), rapid.IntRange(shortest, 80).Draw(t, "most")
		got := cut(text, most)
		if Width(got) > most || Width(text) <= most && got != text {
			t.Fatalf("%q has %d columns, not %d", got, Width(got), most)
		}
		for i := range got {
			if got == text || strings.HasPrefix(got[i:], "...") && strings.HasPrefix(text, got[:i]) && strings.HasSuffix(text, got[i+3:]) {
				return
			}
		}
		if got != text {
			t.Fatalf("%q is not cut in the middle: %q", text, got)
		}
	})
}

func TestPlain(t *testing.T) {
	if got := Plain("a\r\nb\x1b]0;title\x07\u202ec\u009b"); got != "a  b\uFFFD]0;title\uFFFD\uFFFDc\uFFFD" {
		t.Errorf("%q", got)
	}
}
