package heddle

import (
	"fmt"
	"strings"

	"github.com/heddle-io/heddle/internal/errcode"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// NewError returns an error that [errors.Is] still finds after it was stored, or sent to another program:
//
//	var ErrDeclined = heddle.NewError("declined")
//
// Return it from a handler, a step or a flow, or reply with it, as it is or wrapped. Its code then travels beside the
// text. The code is also its text, and errors with the same code are equal, so keep it across releases. Like any
// error it is retried, unless you wrap it with [NoRetry]. Codecs do not encode it.
//
// The code has 1 to 200 bytes without control characters, and does not begin with "heddle.". Otherwise NewError panics.
func NewError(code string) error {
	if err := errcode.Check(code); err != nil {
		panic("heddle.NewError: " + err.Error())
	}
	if strings.HasPrefix(code, errcode.ReservedPrefix) {
		panic(fmt.Sprintf("heddle.NewError: the code %q begins with %q, which is reserved; choose another one", code, errcode.ReservedPrefix))
	}
	return attempt.CodedError{Code: code}
}

// Unwrap lets [errors.Is] find [ErrTimeout], and the errors from [NewError] that the original error has wrapped.
func (e *OutcomeError) Unwrap() error {
	if e == nil || e.codes == "" {
		return nil
	}
	return attempt.CodesError{Codes: e.codes}
}

// Err returns nil if the member has succeeded. Otherwise it returns an error in which [errors.Is] finds
// [ErrTimeout], and the errors from [NewError] that the member's last error has wrapped.
//
//go:noinline
func (m Member[R]) Err() error {
	return memberError(m.Node, m.Outcome, m.Error, m.codes)
}

func memberError(node int, outcome Outcome, text string, codes errcode.Set) error {
	if outcome == Succeeded {
		return nil
	}
	err := fmt.Errorf("node %d %s", node, outcome)
	if text != "" {
		err = fmt.Errorf("%v: %s", err, text)
	}
	return attempt.WithCodes(err, codes.List())
}
