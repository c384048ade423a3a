package round

import (
	"errors"
	"testing"
)

// The step is stored already, so only the new undo function makes the round write before it runs the step again.
func TestNewUndoFunctionIsStoredBeforeAStepRunsAgain(t *testing.T) {
	playStories(t, map[string]story{
		"after a failure": {
			{code: stepThat("a", returns(errors.New("no"))), want: "write; run a; ...try later..."},
			{code: do(undo(do()), step("a")), want: "write; run a; ..."},
		},
	})
}
