// Package textcut shortens texts, and makes them fit for Postgres and for messages.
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

// Prefix returns the first maxBytes bytes of a text, or all of it if it is shorter. It leaves out
// bytes that are not UTF-8, such as those of a character that the cut divides.
func Prefix(text string, maxBytes int) string {
	return strings.ToValidUTF8(text[:min(len(text), maxBytes)], "")
}

// ForPostgres replaces what a text column refuses, zero bytes and bytes that are not UTF-8, with
// the replacement character U+FFFD. A string field of protobuf refuses the latter too.
func ForPostgres(text string) string {
	return strings.ReplaceAll(strings.ToValidUTF8(text, "\uFFFD"), "\x00", "\uFFFD")
}
