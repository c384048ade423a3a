// Package tokenfile adds tokens to the file that engines read with --tokens, and rotates them. It keeps the comments and
// the line breaks of the file, and never writes one that an engine would refuse.
package tokenfile

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/heddle-io/heddle/cmd/internal/atomicfile"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/internal/text/textfile"
)

// File is a token file as it was read.
type File struct {
	Tokens []access.Token

	path string
	// saved is the content of the file, and text is the same in UTF-8.
	saved, text string
}

// Read reads and checks a token file.
func Read(path string) (*File, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("token file: %w", err)
	}
	tokens, err := access.ParseTokens(text)
	if err != nil {
		return nil, fmt.Errorf("token file %s: %w", path, err)
	}
	f := &File{Tokens: tokens, path: path, saved: string(text), text: string(text)}
	if f.isUTF16() {
		f.text = string(textfile.AsUTF8(text))
	}
	return f, nil
}

// isUTF16 reports whether the file was saved as UTF-16. A change writes such a file anew, as UTF-8.
func (f *File) isUTF16() bool {
	return strings.Contains(f.saved, "\x00") || strings.HasPrefix(f.saved, "\xff\xfe") || strings.HasPrefix(f.saved, "\xfe\xff")
}

// Newest returns the last token with a name.
func (f *File) Newest(name string) (token access.Token, found bool) {
	for _, token := range slices.Backward(f.Tokens) {
		if token.Name == name {
			return token, true
		}
	}
	return access.Token{}, false
}

// Create returns a new secret for token, and its line. Unless path is empty, it appends the line to that file, which it
// creates if necessary.
func Create(path string, token access.Token) (secret, line string, err error) {
	secret, line, err = token.Issue()
	if err != nil || path == "" {
		return secret, line, err
	}
	f, err := Read(path)
	if errors.Is(err, os.ErrNotExist) {
		f = &File{}
	} else if err != nil {
		return "", "", err
	}
	if _, taken := f.Newest(token.Name); taken {
		return "", "", fmt.Errorf(`token file %s: the name %q is already in the file; choose another one, or use "heddle token rotate"`, path, token.Name)
	}
	if f.isUTF16() {
		if err := f.replace(f.text + f.lineAfter(f.text, line)); err != nil {
			return "", "", fmt.Errorf("token file %s was not changed: %w", path, err)
		}
		return secret, line, nil
	}
	out, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return "", "", fmt.Errorf("token file: %w", err)
	}
	if _, err := out.WriteString(f.lineAfter(f.text, line)); err != nil {
		// A line that is cut off before its scope must not stay.
		return "", "", fmt.Errorf("token file: %w", errors.Join(err, out.Truncate(int64(len(f.text))), out.Close()))
	}
	return secret, line, out.Close()
}

// lineAfter returns what has to be appended to text so that line stands by itself.
func (f *File) lineAfter(text, line string) string {
	lineBreak := "\n"
	if strings.Contains(f.text, "\r\n") {
		lineBreak = "\r\n"
	}
	if text != "" && !strings.HasSuffix(text, "\n") {
		line = lineBreak + line
	}
	return line + lineBreak
}

// Rotate adds a new secret for next to the file. The earlier tokens of its name expire after overlap at the latest. Those
// that have expired are removed.
func (f *File) Rotate(next access.Token, now time.Time, overlap time.Duration) (secret, line string, err error) {
	secret, line, err = next.Issue()
	if err != nil {
		return "", "", err
	}
	lines := strings.SplitAfter(f.text, "\n")
	for _, old := range f.Tokens {
		if old.Name != next.Name {
			continue
		}
		if end := now.Add(overlap); !old.HasExpired(end) {
			old.Expires = end
		}
		i := old.LineNumber - 1
		words, _, _ := strings.Cut(lines[i], "#")
		commentAndBreak := lines[i][len(strings.TrimRight(words, " \t\r\n")):]
		if old.HasExpired(now) {
			lines[i] = strings.TrimLeft(commentAndBreak, " \t\r\n")
		} else {
			lines[i] = old.Line() + commentAndBreak
		}
	}
	text := strings.Join(lines, "")
	if err := f.replace(text + f.lineAfter(text, line)); err != nil {
		return "", "", fmt.Errorf("token file %s was not changed: %w", f.path, err)
	}
	return secret, line, nil
}

func (f *File) replace(text string) error {
	if strings.IndexByte(text, 0) == 1 { // a comment with a zero byte has come first, and would make the file look like UTF-16
		text = "\ufeff" + text
	}
	return atomicfile.Replace(f.path, []byte(f.saved), []byte(text))
}
