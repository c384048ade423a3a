package dag

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
)

var (
	// ErrRefused means that the state of the graph does not allow the event. Nothing has changed.
	ErrRefused = errors.New("refused")
	// ErrInvalid means that the event or the graph is wrong, whatever the state.
	ErrInvalid = errors.New("invalid")
)

// GoneOnError refuses to take back the outcome of a call, because its flow has acted on that outcome
// and has ended since. It wraps ErrRefused.
type GoneOnError struct {
	Call, Flow ID
	// Fact is the explanation up to a final "otherwise", which the caller completes with its advice.
	Fact string
}

// Error completes Fact with the advice to retry with downstream.
func (e *GoneOnError) Error() string {
	return fmt.Sprintf("%v: %s to run the flow again from there, retry the call with the downstream option (--downstream)", ErrRefused, e.Fact)
}

// Unwrap lets errors.Is match ErrRefused.
func (e *GoneOnError) Unwrap() error { return ErrRefused }

func refused(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrRefused, fmt.Sprintf(format, args...))
}

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrInvalid, fmt.Sprintf(format, args...))
}

// label returns how an error message refers to a node, such as "batch 7".
func label(n *Node) string {
	switch {
	case n.ID == Root && n.IsBatch:
		return "the workflow"
	case n.IsBatch:
		return fmt.Sprintf("batch %d", n.ID)
	case n.Flow:
		return fmt.Sprintf("flow %d", n.ID)
	}
	return fmt.Sprintf("job %d", n.ID)
}

// labelOrQuote matches a label, or a quoted text, in which nothing is a label.
var labelOrQuote = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\b(job|batch|flow|node) (\d+)\b`)

// WithPaths returns a refusal whose text names nodes by their paths, as in `job "report"`, since the rules know only
// numbers. pathOf returns "" for a node without a path, which keeps its number. The result wraps the refusal.
func WithPaths(refusal error, pathOf func(ID) string) error {
	text := labelOrQuote.ReplaceAllStringFunc(refusal.Error(), func(match string) string {
		parts := labelOrQuote.FindStringSubmatch(match)
		number, err := strconv.ParseInt(parts[2], 10, 32)
		if err != nil {
			return match
		}
		if path := pathOf(ID(number)); path != "" {
			return fmt.Sprintf("%s %q", parts[1], path)
		}
		return match
	})
	return &rewordedError{text, refusal}
}

type rewordedError struct {
	text     string
	original error
}

func (e *rewordedError) Error() string { return e.text }

// Unwrap returns the error with the numbers.
func (e *rewordedError) Unwrap() error { return e.original }

// String returns the outcome in words; sets are joined by "|".
func (o Outcome) String() string {
	if o == None {
		return "none"
	}
	text := ""
	for i, word := range [...]string{"succeeded", "failed", "cancelled", "skipped"} {
		if o&(1<<i) != 0 {
			if text != "" {
				text += "|"
			}
			text += word
		}
	}
	return text
}

// String returns the state in a word.
func (s State) String() string {
	switch s {
	case Blocked:
		return "blocked"
	case Released:
		return "released"
	case Ended:
		return "ended"
	}
	return fmt.Sprintf("state %d", uint8(s))
}

// RefusedEventsError is the refusal of one or more events with Optional. It has the text of the first refusal.
type RefusedEventsError struct {
	// ByEvent has the refusals by the positions of their events. Without those events, others may still be refused.
	ByEvent map[int]error
	first   error
}

func (e *RefusedEventsError) Error() string { return e.first.Error() }

// Unwrap returns the first refusal.
func (e *RefusedEventsError) Unwrap() error { return e.first }

// NothingToRetryError is the refusal to retry a batch that has no failed or cancelled work, apart from Event.Except.
type NothingToRetryError struct{ error }

// Unwrap returns an error that matches ErrRefused.
func (e NothingToRetryError) Unwrap() error { return e.error }
