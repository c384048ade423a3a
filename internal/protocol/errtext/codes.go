package errtext

import (
	"regexp"
	"strings"

	"github.com/heddle-io/heddle/internal/protocol/errcode"
)

// Message is a message of the API that has an error: a report, a job, an attempt or a stuck flow.
type Message interface {
	GetError() string
	GetErrorCodes() []string
	GetErrorCodesComplete() bool
}

// CodesOf returns the codes of a message's error. If its sender does not set all codes, the rest is inferred from the text.
func CodesOf(m Message) errcode.Set {
	codes := errcode.SetOf(m.GetErrorCodes())
	if m.GetErrorCodesComplete() {
		return codes
	}
	return codes.With(inferCodes(m.GetError())...)
}

// StoredCodes returns the codes of a row, given its columns error_codes and error. If an earlier release left error_codes
// NULL, they are inferred from the text.
func StoredCodes(stored *string, text string) errcode.Set {
	if stored == nil {
		return errcode.SetOf(inferCodes(text))
	}
	return errcode.Set(*stored)
}

// MayHaveRun reports whether an attempt may have done its work despite its error. The phrases count for every release,
// because a flow or handler that passes on the error of such work keeps only its text.
func MayHaveRun(m Message) bool {
	codes := errcode.SetOf(m.GetErrorCodes()).With(inferCodes(m.GetError())...)
	return codes.Has(errcode.NoResponse, errcode.Lost) || MayHaveBeenDelivered(m)
}

// MayHaveBeenDelivered reports whether an error says that an email may have been delivered. The text counts for every
// release, because applications with their own mailer write this phrase to make "heddle retry" ask before it sends again.
func MayHaveBeenDelivered(m Message) bool {
	return errcode.SetOf(m.GetErrorCodes()).Has(errcode.MayHaveBeenDelivered) || strings.Contains(m.GetError(), errcode.MayHaveBeenDelivered)
}

var lossPattern = regexp.MustCompile(`the worker (".*" )?was lost|` + LostAttempt)

// inferCodes returns the codes for which the phrases in an error stand.
func inferCodes(text string) (codes []string) {
	switch {
	case text == "":
		return nil
	case strings.Contains(text, PassOver):
		codes = append(codes, errcode.SinceMissing)
	case strings.Contains(text, UndoAnyway):
		codes = append(codes, errcode.CallNotReached)
	case strings.Contains(text, Waive):
		codes = append(codes, errcode.UndosChanged)
	}
	if strings.Contains(text, Hold) {
		codes = append(codes, errcode.Held)
	}
	if strings.Contains(text, Codec) {
		codes = append(codes, errcode.Codec)
	}
	if strings.Contains(text, CallMayHaveRun) {
		codes = append(codes, errcode.NoResponse)
	}
	if lossPattern.MatchString(text) {
		codes = append(codes, errcode.Lost)
	}
	return codes
}

// IsLostWorker reports whether the whole error is one of LostWorker. In rows that release 0.4.0 wrote, that text is the
// only sign of a lost attempt.
func IsLostWorker(text string) bool {
	return strings.HasPrefix(text, "the worker ") && strings.HasSuffix(text, " was lost")
}

// MentionsTimeout reports whether an error has TimedOut. For a flow's step, that is all that early workers say of a timeout.
func MentionsTimeout(text string) bool { return strings.Contains(text, TimedOut) }
