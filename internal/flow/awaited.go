package flow

import heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"

// WakesAtAnyCall reports whether a parked flow waits for dag.AnyCall. One that lists only tells and detaches
// does not: it may have no open node, and would then be woken again and again.
func WakesAtAnyCall(awaited *heddlev1.Awaited) bool {
	return awaited.GetAnyCall() && len(awaited.GetNodes())+len(awaited.GetPlaces()) > 0
}
