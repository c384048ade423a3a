package attempt

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/heddle-io/heddle/internal/failedstep"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/textcut"
)

// So much is stored of the error of a step: bytes of each text, and errors that it wraps.
const (
	failureText   = 2000
	failureCauses = 16
)

// storedFailure is the error of a step that has failed for good in an earlier attempt.
type storedFailure struct {
	Text   string   `json:"error"`
	Causes []string `json:"causes,omitempty"`
}

func (f *storedFailure) Error() string { return f.Text }

// Is recognizes the errors that the first one wrapped by their text, so that the handler takes the same way again.
func (f *storedFailure) Is(target error) bool {
	text := shortText(target)
	return text == f.Text || slices.Contains(f.Causes, text)
}

func shortText(err error) string {
	return textcut.Prefix(textOf(err), failureText)
}

// note adds the texts of an error and of those that it wraps.
func (f *storedFailure) note(err error) {
	defer func() { _ = recover() }() // see textOf
	if err == nil || len(f.Causes) == failureCauses {
		return
	}
	if !f.Is(err) {
		f.Causes = append(f.Causes, shortText(err))
	}
	f.note(errors.Unwrap(err))
	if several, ok := any(err).(interface{ Unwrap() []error }); ok {
		for _, e := range several.Unwrap() {
			f.note(e)
		}
	}
}

func readFailure(stored []byte) error {
	f := &storedFailure{}
	if json.Unmarshal(stored, f) != nil || f.Text == "" {
		f.Text = "the step has failed in an earlier attempt"
	}
	return f
}

// failed stores the error of a step if it is final, and returns what the handler gets. The handler may undo other
// work because of it, so a later attempt must not find that the step works after all.
func (a *Attempt) failed(ctx context.Context, name string, why error, ran time.Duration) error {
	if c := controlOf(why); c == nil || c.Ending != heddlev1.Ending_ENDING_FAILED_NO_RETRY {
		return why
	}
	f := &storedFailure{Text: shortText(why)}
	f.note(why)
	body, err := json.Marshal(f)
	if err == nil {
		_, err = a.Backend.StoreStep(ctx, failedstep.Name(name), body, ran)
	}
	if err != nil {
		m := a.memory()
		m.mu.Lock()
		defer m.mu.Unlock()
		m.broken = fmt.Errorf("the step %q has failed before, and that is not stored: %w", name, err)
	}
	return why
}
