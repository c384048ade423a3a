package sdktest

import (
	"fmt"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// Err returns the error of the job, flow or step at the path, or nil if it is unfinished or has succeeded. As in
// production, [errors.Is] can match the error against [heddle.ErrTimeout] and errors from [heddle.NewError].
func (r *Run) Err(path string) error {
	r.e.t.Helper()
	defer r.e.lock()()
	outcome := r.outcome(path)
	if outcome == 0 || outcome == heddle.Succeeded {
		return nil
	}
	if c := r.nodeless(path); c != nil {
		return attempt.WithCodes(fmt.Errorf("%s: %s", outcome, c.GetError()), c.GetErrorCodes())
	}
	j := r.jobs[r.findJob(path)]
	return attempt.WithCodes(fmt.Errorf("%s: %s", outcome, j.err), j.codes.List())
}
