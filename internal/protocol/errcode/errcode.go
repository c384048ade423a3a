// Package errcode has the codes that travel beside the text of an error, so that errors.Is still works in another
// process. The engine, the SDK and sdktest share it. It starts no goroutine.
package errcode

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/heddle-io/heddle/internal/protocol/bounds"
)

const (
	// MaxPerError is how many codes one error carries, apart from Heddle's own.
	MaxPerError = 16
	// ReservedPrefix begins Heddle's own codes.
	ReservedPrefix = "heddle."
	// Timeout is the code of work that a time limit has ended.
	Timeout = ReservedPrefix + "timeout"
)

// These codes describe one attempt. Unlike Timeout, they are not inherited by a caller that passes the error on.
const (
	// Declined means that the worker left the work to newer code, because it has an unknown field or change.
	Declined = ReservedPrefix + "declined"
	// Held means that the worker postponed the job for a cause that affects all similar jobs, such as a rejected login.
	Held = ReservedPrefix + "held"
	// NotSent means that the attempt offered no email to the mail server, so it does not count against that server's rate limits.
	NotSent = ReservedPrefix + "not_sent"
	// Codec means that a payload could not be encoded or decoded.
	Codec = ReservedPrefix + "codec"
	// Lost means that the engine could not learn or record how the attempt finished.
	Lost = ReservedPrefix + "lost"
	// NoResponse means that a request with a side effect was sent, but its outcome is unknown.
	NoResponse = ReservedPrefix + "no_response"
	// Denied means that the creator of a wait is not allowed to read the run that it waits for.
	Denied = ReservedPrefix + "denied"
	// UndosChanged means that a flow is stuck because its code no longer registers the undo functions that it has to run,
	// or its calls have changed during compensation.
	UndosChanged = ReservedPrefix + "undos_changed"
	// CallNotReached means that a flow cannot start or continue its compensation, because the replay stopped before a stored call.
	CallNotReached = ReservedPrefix + "call_not_reached"
	// SinceMissing is what SDKs up to 0.10.0 have stored if a flow's code lacked a Since and a call that followed it.
	SinceMissing = ReservedPrefix + "since_missing"
)

// MayHaveBeenDelivered is both the code and the text of sdkmail.ErrInDoubt. It counts as a code of the application.
const MayHaveBeenDelivered = "may have been delivered"

// AttemptError attaches a code that describes the attempt to an error, without changing its text.
type AttemptError struct {
	Code string
	Err  error
}

func (e *AttemptError) Error() string { return e.Err.Error() }
func (e *AttemptError) Unwrap() error { return e.Err }

// Attach returns err with a code for the report of its attempt.
func Attach(code string, err error) error { return &AttemptError{Code: code, Err: err} }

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

// Has reports whether any of the codes is in the set.
func (s Set) Has(codes ...string) bool {
	return slices.ContainsFunc(s.List(), func(code string) bool { return slices.Contains(codes, code) })
}

// Inherited returns the codes that the callers of the work see: Timeout and those of the application.
func (s Set) Inherited() Set {
	return SetOf(slices.DeleteFunc(s.List(), func(code string) bool { return code != Timeout && isBuiltIn(code) }))
}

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

// Without returns the set without a code.
func (s Set) Without(code string) Set {
	return SetOf(slices.DeleteFunc(s.List(), func(each string) bool { return each == code }))
}

func ofApplication(codes []string) []string {
	return slices.DeleteFunc(slices.Clone(codes), isBuiltIn)
}

// builtIn are the codes that Heddle sets itself.
var builtIn = []string{Timeout, Declined, Held, NotSent, Codec, Lost, NoResponse, Denied, UndosChanged, CallNotReached, SinceMissing}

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
