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
	return ExactPrefix(text, limit) + "…"
}

// ExactPrefix returns at most the first maxBytes bytes of a text, and does not divide a character. Unlike
// Prefix, it keeps bytes that are not UTF-8, so the rest of the text begins at the length of the result.
func ExactPrefix(text string, maxBytes int) string {
	if len(text) <= maxBytes {
		return text
	}
	end := maxBytes
	for end > 0 && !utf8.RuneStart(text[end]) {
		end--
	}
	return text[:end]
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
