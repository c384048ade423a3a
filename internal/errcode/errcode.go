// Package errcode has the codes that travel beside the text of an error, so that errors.Is still works in another
// process. The engine, the SDK and sdktest share it. It starts no goroutine.
package errcode

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/heddle-io/heddle/internal/bounds"
)

const (
	// MaxPerError is how many codes one error carries, apart from Timeout and Declined.
	MaxPerError = 16
	// ReservedPrefix begins Heddle's own codes.
	ReservedPrefix = "heddle."
	// Timeout is the code of work that a time limit has ended.
	Timeout = ReservedPrefix + "timeout"
	// Declined is the code of an attempt whose worker has left the work to newer code, because it has an unknown field or change.
	Declined = ReservedPrefix + "declined"
)

// Set has the codes of one error, each on a line of its own. That is also how they are stored. It is a string
// so that structs which contain it stay comparable.
type Set string

// SetOf returns the set of the codes in a message of the API.
func SetOf(codes []string) Set { return Set(strings.Join(codes, "\n")) }

// List returns the codes for a message of the API, or nil if there are none.
func (s Set) List() []string {
	if s == "" {
		return nil
	}
	return strings.Split(string(s), "\n")
}

// Has reports whether a code is in the set.
func (s Set) Has(code string) bool { return slices.Contains(s.List(), code) }

// With returns the set with further codes. Those beyond MaxPerError are left out.
func (s Set) With(codes ...string) Set {
	all := s.List()
	for _, code := range codes {
		if !slices.Contains(all, code) && (isBuiltIn(code) || len(ofApplication(all)) < MaxPerError) {
			all = append(all, code)
		}
	}
	return SetOf(all)
}

// OfApplication returns the codes that the application has defined.
func (s Set) OfApplication() []string { return ofApplication(s.List()) }

func ofApplication(codes []string) []string {
	return slices.DeleteFunc(slices.Clone(codes), isBuiltIn)
}

// builtIn are the codes that Heddle sets itself.
var builtIn = []string{Timeout, Declined}

func isBuiltIn(code string) bool { return slices.Contains(builtIn, code) }

// Check returns an error unless these can be the codes of one error.
func Check(codes ...string) error {
	if len(codes) > MaxPerError+len(builtIn) || len(ofApplication(codes)) > MaxPerError {
		return fmt.Errorf("%d codes are over the limit of %d", len(codes), MaxPerError)
	}
	for _, code := range codes {
		if code == "" || len(code) > bounds.Text || !utf8.ValidString(code) || strings.ContainsFunc(code, unicode.IsControl) {
			return fmt.Errorf("the code %.220q must be 1 to %d bytes of UTF-8 without control characters", code, bounds.Text)
		}
	}
	return nil
}
