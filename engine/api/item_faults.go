package api

import (
	"maps"
	"slices"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// itemFaults says what is wrong with some items of a request, by their indexes.
type itemFaults map[int]error

// errorIfAll returns the first fault if each of a request's items has one, and otherwise nil.
func (f itemFaults) errorIfAll(items int) error {
	if len(f) < items {
		return nil
	}
	return f[0]
}

func (f itemFaults) indexes() []int { return slices.Sorted(maps.Keys(f)) }

// reasons returns the faults for a response, in the order of the items.
func (f itemFaults) reasons() (reasons []*heddlev1.ReportReason) {
	for _, i := range f.indexes() {
		reasons = append(reasons, &heddlev1.ReportReason{Report: int32(i), Text: f[i].Error()})
	}
	return reasons
}
