package flow

import (
	"testing"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// The function may have been about to register an Undo for its last work.
func TestOnlyInterruptedLastWorkIsAProblemWithoutUndo(t *testing.T) {
	remains := Remains{
		Calls:      []*heddlev1.Call{{Name: "pay", Type: heddlev1.CallType_CALL_TYPE_CHILD, Notes: &heddlev1.CallNotes{}}},
		ByFunction: true,
		Undoing:    &heddlev1.Undoing{},
	}
	if got := remains.Verdict(); got != (Verdict{}) {
		t.Errorf("without an interruption, the verdict is %+v, want none", got)
	}
	remains.Interrupted = []int32{0}
	if got := remains.Verdict(); got.Mark != heddlev1.Mark_MARK_UNSURE || !got.Problem {
		t.Errorf("after an interrupted payment, the verdict is %+v, want an unsure mark that is a problem", got)
	}
}
