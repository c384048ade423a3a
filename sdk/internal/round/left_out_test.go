package round

import (
	"slices"
	"testing"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// Without the note, the next replay would take a new call for one of the new branch, and abandon the old one.
func TestVersionedFlowOnAnOldBranchNotesTheSkippedMarker(t *testing.T) {
	const place = 3
	skipped := &guard{marker: &Call{Call: &heddlev1.Call{Place: place}}, isLast: true}
	r := &Round{known: &attempt.Known{}, branches: branches{guards: []*guard{skipped}}}
	if got := r.skippedMarkers(); got != nil {
		t.Errorf("a release that has removed its Since notes the markers %v", got)
	}
	r.branches.ignored = []int32{place}
	if got := r.skippedMarkers(); !slices.Equal(got, []int32{place}) {
		t.Errorf("a round on the old branch notes the markers %v, want %d", got, place)
	}
}
