package attempt

import (
	"errors"

	"github.com/heddle-io/heddle/internal/protocol/errcode"
)

// CodedError is what NewError returns. Two of them are equal if their codes are.
type CodedError struct{ Code string }

// Error returns the code.
func (e CodedError) Error() string { return e.Code }

// CodesError has the codes of an error that was stored, or comes from another process. Errors wrap it, so that errors.Is finds those codes.
type CodesError struct{ Codes errcode.Set }

// Error returns the codes.
func (e CodesError) Error() string { return string(e.Codes) }

// Is reports whether target has one of the codes.
func (e CodesError) Is(target error) bool { return e.Codes.Has(codeOf(target)) }

// codeOf returns the code of an error itself, or "". It does not look at wrapped errors.
func codeOf(err any) string {
	if err == any(ErrTimeout) {
		return errcode.Timeout
	}
	coded, _ := err.(CodedError)
	return coded.Code
}

// WithCodes returns an error with the text of err, in which errors.Is also finds the errors that have these codes.
func WithCodes(err error, codes []string) error {
	if len(codes) == 0 {
		return err
	}
	return &withCodesError{err: err, codes: CodesError{errcode.SetOf(codes)}}
}

type withCodesError struct {
	err   error
	codes CodesError
}

func (e *withCodesError) Error() string   { return e.err.Error() }
func (e *withCodesError) Unwrap() []error { return []error{e.err, e.codes} }

// CodesOf returns the codes of an error and of all that it wraps, without those that only describe the attempt.
func CodesOf(err error) errcode.Set { return allCodesOf(err).Inherited() }

func allCodesOf(err error) (codes errcode.Set) {
	defer func() { _ = recover() }() // the methods of err may panic
	if code := codeOf(err); code != "" {
		return errcode.Set(code)
	}
	switch e := any(err).(type) {
	case CodesError:
		return e.Codes.Inherited()
	case *errcode.AttemptError:
		return allCodesOf(e.Err).With(e.Code)
	case *storedFailure:
		return errcode.SetOf(e.Codes)
	case interface{ Unwrap() error }:
		return allCodesOf(e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, wrapped := range e.Unwrap() {
			codes = codes.With(allCodesOf(wrapped).List()...)
		}
	}
	return codes
}

// endCodes returns the codes of an attempt whose handler has returned err. cause is why its context had ended by then, or nil.
func endCodes(err, cause error) errcode.Set {
	if errors.Is(cause, ErrTimeout) {
		return allCodesOf(err).With(errcode.Timeout)
	}
	return allCodesOf(err)
}
