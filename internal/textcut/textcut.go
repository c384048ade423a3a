// Package textcut shortens texts for messages.
package textcut

import (
	"strings"
	"unicode/utf8"
)

// Excerpt is the beginning of a text, for an error message.
func Excerpt(text string) string {
	text = strings.TrimSpace(text)
	const limit = 200
	if len(text) <= limit {
		return text
	}
	cut := limit
	for cut > 0 && !utf8.RuneStart(text[cut]) {
		cut--
	}
	return text[:cut] + "…"
}
