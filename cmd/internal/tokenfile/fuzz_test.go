package tokenfile

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/internal/text/textfile"
)

// If an engine accepts a file, it also accepts it after a change. The other tokens and the comments stay.
func FuzzChange(f *testing.F) {
	for _, text := range []string{
		"", "# no line break", "\xff\xfe", "\xff\xfe#\x00\n\x00", "\xff\xfe\x28\x20",
		"\ufeffada admin $ # Ada's\r\n\r\nweb submitter $ queues=shop\t# the shop\r\n",
		"web viewer $ expires=2020-01-01 # old\nweb viewer $ expires=2026-12-18T12:30:00Z\nada admin $\nweb viewer $",
		"web viewer $ expires=2020-01-01 #\x00\nada admin $\nweb viewer $",
	} {
		saved := []byte(strings.ReplaceAll(text, "$", "sha256:"+strings.Repeat("ab", 32)))
		f.Add(saved, false)
		f.Add(saved, true)
	}
	now := time.Date(2026, 12, 18, 12, 0, 0, 0, time.UTC)
	f.Fuzz(func(t *testing.T, saved []byte, rotates bool) {
		if access.CheckTokens(saved) != nil {
			return
		}
		path := filepath.Join(t.TempDir(), "tokens")
		if err := os.WriteFile(path, saved, 0o600); err != nil {
			t.Fatal(err)
		}
		before, err := Read(path)
		if err != nil {
			t.Fatal(err)
		}
		next := access.Token{Name: "new", Role: access.Viewer}
		var line string
		if _, isTaken := before.Newest(next.Name); isTaken || rotates && len(before.Tokens) > 0 {
			next = before.Tokens[len(before.Tokens)-1]
			_, line, err = before.Rotate(next, now, time.Hour)
		} else {
			_, line, err = Create(path, next)
		}
		if err != nil {
			t.Fatal(err)
		}
		after, err := Read(path)
		if err != nil {
			t.Fatalf("an engine would refuse the changed file: %v", err)
		}

		want := append(linesAfterRotation(before.Tokens, next.Name, now, now.Add(time.Hour)), line)
		if got := linesAfterRotation(after.Tokens, "", now, now); !slices.Equal(got, want) {
			t.Errorf("the file has the tokens %q, want %q", got, want)
		}
		if got, want := commentsOf(after.saved), commentsOf(before.saved); !slices.Equal(got, want) {
			t.Errorf("the file has the comments %q, want %q", got, want)
		}
	})
}

// linesAfterRotation returns the lines of tokens, as they have to be once those of one name expire at end.
func linesAfterRotation(tokens []access.Token, name string, now, end time.Time) (lines []string) {
	for _, token := range tokens {
		if token.Name == name && token.HasExpired(now) {
			continue
		}
		if token.Name == name && !token.HasExpired(end) {
			token.Expires = end
		}
		lines = append(lines, token.Line())
	}
	return lines
}

func commentsOf(saved string) (comments []string) {
	for line := range strings.Lines(string(textfile.AsUTF8([]byte(saved)))) {
		if _, comment, found := strings.Cut(line, "#"); found {
			comments = append(comments, strings.TrimRight(comment, "\r\n"))
		}
	}
	return comments
}
