package wire

import (
	"math"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/internal/text/textcut"
)

// RequiredText checks a name, kind or the like that must be set. It may have up to 200 bytes.
func RequiredText(field, s string) error { return checkRequiredText(field, s, maxTextBytes) }

// OptionalText checks a name, key or the like that may be empty. It may have up to 200 bytes.
func OptionalText(field, s string) error { return checkText(field, s, maxTextBytes) }

// Path checks the length and the characters of a node's path, which may be empty.
func Path(field, s string) error { return checkText(field, s, maxPathBytes) }

// Note checks free text that a person has written, such as the reason for a command. It may be empty.
func Note(field, s string) error { return checkText(field, s, maxHeaderValueBytes) }

// checkText checks that Postgres can store a string as text, and that it has at most maxBytes.
func checkText(field, s string, maxBytes int) error {
	if len(s) > maxBytes {
		return Invalid(field, "%d bytes are over the limit of %d", len(s), maxBytes)
	}
	if strings.IndexByte(s, 0) >= 0 {
		return Invalid(field, "%q contains a zero byte", s)
	}
	if !utf8.ValidString(s) {
		return Invalid(field, "%q is not valid UTF-8", s)
	}
	return nil
}

// checkRequiredText is like checkText, but also refuses an empty string.
func checkRequiredText(field, s string, maxBytes int) error {
	if s == "" {
		return Invalid(field, "is empty")
	}
	return checkText(field, s, maxBytes)
}

// checkName checks the name of a node or workflow, which may be empty.
func checkName(field, s string) error {
	if strings.IndexByte(s, '/') >= 0 {
		return Invalid(field, "%q contains a slash, which separates the names of a path", s)
	}
	return checkText(field, s, maxTextBytes)
}

// Between checks that a number is at least low and at most high.
func Between(field string, v, low, high int32) error {
	if v < low || v > high {
		return Invalid(field, "%d is not in %d..%d", v, low, high)
	}
	return nil
}

// checkFloatRange checks that a number is at least 0 and at most limit.
func checkFloatRange(field string, v, limit float64) error {
	if math.IsNaN(v) || v < 0 || v > limit {
		return Invalid(field, "%v is not in 0..%v", v, limit)
	}
	return nil
}

// Duration checks and converts a duration between 0 and limit. It returns 0 if the field is not set.
func Duration(field string, d *durationpb.Duration, limit time.Duration) (time.Duration, error) {
	if d == nil {
		return 0, nil
	}
	if err := d.CheckValid(); err != nil {
		return 0, Invalid(field, "%ds %dns is not a valid duration", d.GetSeconds(), d.GetNanos())
	}
	v := d.AsDuration()
	if v < 0 {
		return 0, Invalid(field, "%v is negative", v)
	}
	if v > limit {
		return 0, Invalid(field, "%v is longer than %v", v, limit)
	}
	return v, nil
}

// Timestamp checks and converts a time, which must not be before 1970. It returns the zero time if the
// field is not set.
func Timestamp(field string, ts *timestamppb.Timestamp) (time.Time, error) {
	if ts == nil {
		return time.Time{}, nil
	}
	if err := ts.CheckValid(); err != nil {
		return time.Time{}, Invalid(field, "%ds %dns is not a valid time", ts.GetSeconds(), ts.GetNanos())
	}
	if ts.GetSeconds() < 0 {
		return time.Time{}, Invalid(field, "%s is before 1970", ts.AsTime().Format(time.RFC3339))
	}
	return ts.AsTime(), nil
}

// sanitizeText repairs a text that must be stored whatever it contains, such as a handler's error.
// It cuts the text at the start of a character within maxBytes, and replaces what Postgres would refuse.
func sanitizeText(s string, maxBytes int) string {
	if len(s) > maxBytes {
		cut := maxBytes
		for cut > 0 && !utf8.RuneStart(s[cut]) {
			cut--
		}
		s = s[:cut]
	}
	return textcut.ForPostgres(s)
}
