package heddle

import (
	"fmt"
	"strings"

	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// NewError returns a sentinel error that [errors.Is] still matches after it is stored or sent to another program:
//
//	var ErrDeclined = heddle.NewError("declined")
//
// Return it, wrapped or not, from a handler, step or flow, or use it in a reply. Heddle stores the code along with the
// error message; codecs do not encode the code. Errors with the same code are equal, so keep the code stable across
// releases. The code is also the sentinel's message. Like any other error, it causes a retry unless you wrap it with
// [NoRetry].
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

// Unwrap lets [errors.Is] match [ErrTimeout] and any [NewError] sentinels that the original error wrapped.
func (e *OutcomeError) Unwrap() error {
	if e == nil || e.codes == "" {
		return nil
	}
	return attempt.CodesError{Codes: e.codes}
}

// Err returns nil if the member succeeded, and an error otherwise. Use [errors.Is] to test the error for [ErrTimeout]
// or for any [NewError] sentinel that the member's last error wrapped.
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
