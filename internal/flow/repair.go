package flow

import (
	"errors"
	"slices"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// CheckRepair returns nil if a flow with these calls allows a repair in the call that has a node.
func CheckRepair(calls []*heddlev1.Call, node int32) error {
	switch {
	case !slices.ContainsFunc(calls, func(c *heddlev1.Call) bool { return c.GetNode() == node }):
		return errors.New("this call is no longer in the flow's history, so it cannot be repeated")
	case slices.ContainsFunc(calls, BeginsUndoing):
		return errors.New("the flow has started compensation, so it can only start over; retry the flow with the \"fresh\" option (heddle retry --fresh)")
	}
	return nil
}

// UnreadBatches returns the batches and maps among the first calls of a flow on whose answers none of those calls rests.
// If the flow runs again from its next call, it reads their current outcomes.
func UnreadBatches(calls []*heddlev1.Call) (unread []*heddlev1.Call) {
	isRead := map[int32]bool{}
	for _, c := range calls {
		for _, place := range c.GetAfter() {
			isRead[place] = true
		}
	}
	for _, c := range calls {
		isBatch := c.GetType() == heddlev1.CallType_CALL_TYPE_BATCH || c.GetType() == heddlev1.CallType_CALL_TYPE_MAP
		if isBatch && !isRead[c.GetPlace()] {
			unread = append(unread, c)
		}
	}
	return unread
}

// CopyAnswer gives the call of a batch the answer that was kept for it before a repair.
func CopyAnswer(c, stored *heddlev1.Call) {
	c.Outcome, c.EndedUs, c.CancelRequested = stored.GetOutcome(), stored.GetEndedUs(), stored.GetCancelRequested()
	c.Counts, c.Members = stored.GetCounts(), stored.GetMembers()
}

// WorkAfter returns the names of the steps and children that a flow has started after it read the outcome of a node.
func WorkAfter(calls []*heddlev1.Call, node int32) (names []string) {
	place := slices.IndexFunc(calls, func(c *heddlev1.Call) bool { return c.GetNode() == node })
	if place < 0 {
		return nil
	}
	hasRead := false
	for _, c := range calls[place+1:] {
		hasRead = hasRead || slices.Contains(c.GetAfter(), int32(place))
		if hasRead && IsWork(c.GetType()) {
			names = append(names, WithoutNumber(c.GetName()))
		}
	}
	return names
}
