package flow

import (
	"errors"
	"fmt"
	"slices"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// ErrThenInChild refuses the graph that a child has returned. Its flow waits only for the child, so nothing would wait for those nodes.
var ErrThenInChild = errors.New("a child job of a flow cannot add nodes with Then; start the job inside Flow.Batch")

// MaxNodes returns how many nodes a workflow may have with those of a call. engineLimit is the limit for one submission.
// The calls of undo functions have a higher limit, so that a flow which has reached its limit can still undo its work.
func MaxNodes(engineLimit int, c *heddlev1.Call) int {
	if c.GetUndo() {
		return 2 * Growth * engineLimit
	}
	return Growth * engineLimit
}

// MustFill reports whether a round has to fill the batch of a stored call. A batch that was cancelled before it was
// complete is filled anew after a retry. life is that of the flow.
func MustFill(c *heddlev1.Call, batchIsFilling bool, life int32) bool {
	return c.GetFilling() || batchIsFilling && c.GetLife() < life && !c.GetUsed()
}

// NeedsMembers reports whether a round reads the jobs of a call with it.
func NeedsMembers(c *heddlev1.Call) bool {
	return c.GetType() == heddlev1.CallType_CALL_TYPE_MAP && c.GetCounts() != nil && !c.GetFilling() && len(c.GetMembers()) == 0
}

// BeginsUndoing reports whether a call is the one that a flow stores before it runs its undo functions.
func BeginsUndoing(c *heddlev1.Call) bool { return c.GetType() == heddlev1.CallType_CALL_TYPE_UNDO }

// CanRewind reports whether a flow that has ended may run again from the call at a place. Once it has begun to undo
// its work, it can only start over.
func CanRewind(calls []*heddlev1.Call, place int) bool {
	return place == 0 || !slices.ContainsFunc(calls, BeginsUndoing)
}

// ExplainNoRewind says why CanRewind is false for a call. wayOut is what its reader can do instead.
func ExplainNoRewind(call, wayOut string) error {
	return fmt.Errorf("the flow has started compensation, so the work before %q may already be undone; %s", call, wayOut)
}
