package attempt

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/payload/failedstep"
	"github.com/heddle-io/heddle/internal/text/textcut"
)

// These bound what is stored of the error of a step: the length of each text, and the number of wrapped errors.
const (
	maxFailureTextBytes = 2000
	maxFailureCauses    = 16
)

// storedFailure is the error of a step that has failed for good in an earlier attempt.
type storedFailure struct {
	Text   string   `json:"error"`
	Causes []string `json:"causes,omitempty"`
	// Codes is nil only if an older worker has stored the failure.
	Codes []string `json:"codes"`
}

func (f *storedFailure) Error() string { return f.Text }

// Is compares target with the original error and those that it wrapped, by their texts. So
// errors.Is leads a later attempt into the same branch as the attempt in which the step failed.
// An error that has a code is compared by that.
func (f *storedFailure) Is(target error) bool {
	if code := codeOf(target); code != "" && f.Codes != nil {
		return slices.Contains(f.Codes, code)
	}
	return f.hasTextOf(target)
}

func (f *storedFailure) hasTextOf(target error) bool {
	text := shortText(target)
	return text == f.Text || slices.Contains(f.Causes, text)
}

func shortText(err error) string {
	return textcut.Prefix(TextOf(err), maxFailureTextBytes)
}

// addCauses adds the texts of an error and of those that it wraps.
func (f *storedFailure) addCauses(err error) {
	defer func() { _ = recover() }() // the methods of err may panic
	if err == nil || len(f.Causes) == maxFailureCauses {
		return
	}
	if !f.hasTextOf(err) {
		f.Causes = append(f.Causes, shortText(err))
	}
	f.addCauses(errors.Unwrap(err))
	if several, ok := any(err).(interface{ Unwrap() []error }); ok {
		for _, e := range several.Unwrap() {
			f.addCauses(e)
		}
	}
}

func decodeFailure(stored []byte) error {
	f := &storedFailure{}
	if json.Unmarshal(stored, f) != nil || f.Text == "" {
		f.Text = "the step failed in an earlier attempt"
	}
	return f
}

// storeIfFinal stores the error of a step if it is one of NoRetry, and returns that error. The handler may undo
// other work because of it, so a later attempt must not run the step again and find that it works after all.
func (a *Attempt) storeIfFinal(ctx context.Context, name string, stepErr error, ran time.Duration) error {
	if c := ControlOf(stepErr); c == nil || c.Ending != heddlev1.Ending_ENDING_FAILED_NO_RETRY {
		return stepErr
	}
	f := &storedFailure{Text: shortText(stepErr), Codes: append([]string{}, CodesOf(stepErr).List()...)}
	f.addCauses(stepErr)
	body, err := json.Marshal(f)
	if err == nil {
		_, err = a.Backend.StoreStep(ctx, failedstep.Name(name), body, ran)
	}
	if err != nil {
		steps := a.stepState()
		steps.mu.Lock()
		defer steps.mu.Unlock()
		steps.unstoredFailure = fmt.Errorf("the step %q failed earlier, and the failure could not be stored: %w", name, err)
	}
	return stepErr
}
