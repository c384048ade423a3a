package tables

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/heddle-io/heddle/engine/model"
)

// MaxNameBytes is the largest size of a name, in bytes.
const MaxNameBytes = 200

// CheckText returns model.ErrInvalid if a text is too long, or if PostgreSQL cannot store it. The error names the field.
func CheckText(field, text string, maxBytes int) error {
	switch {
	case len(text) > maxBytes:
		return Invalid("%s has %d bytes, the limit is %d", field, len(text), maxBytes)
	case !utf8.ValidString(text):
		return Invalid("%s %q is not valid UTF-8", field, text)
	case strings.IndexByte(text, 0) >= 0:
		return Invalid("%s %q contains a zero byte", field, text)
	}
	return nil
}

// Invalid returns model.ErrInvalid with a message that says what is wrong with a request.
func Invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", model.ErrInvalid, fmt.Sprintf(format, args...))
}

// EscapeLike escapes the characters that are special in a pattern of LIKE, so that the text matches only itself.
func EscapeLike(text string) string {
	return strings.NewReplacer(`\`, `\\`, `%`, `\%`, `_`, `\_`).Replace(text)
}
