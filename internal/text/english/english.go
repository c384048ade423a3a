// Package english formats numbers for messages. It does not use golang.org/x/text, because the SDK imports it.
package english

import "strconv"

type integer interface {
	~int | ~int32 | ~int64
}

// Number returns a number with thousands separators, such as "12,431".
func Number[N integer](n N) string {
	text := strconv.FormatInt(int64(n), 10)
	for i := len(text) - 3; i > 0 && text[i-1] != '-'; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// Count returns a number with its noun, such as "1 job" or "1,204 jobs". The noun's plural must be formed with "s".
func Count[N integer](n N, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return Number(n) + " " + noun
}
