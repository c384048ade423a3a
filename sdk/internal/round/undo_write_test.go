package round

import (
	"errors"
	"testing"
	"time"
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

// The round learns of the cancel when it stores the step's answer. A release then adds a call before the undo function.
func TestCancelDuringAStepKeepsTheNextUndoFunction(t *testing.T) {
	charge := stepThat("charge", simple(func(f *function) { cancelled(f.fake) }))
	refund := undo(step("refund"))
	stories := map[string]story{}
	for name, next := range map[string]action{
		"a child":   child("ship"),
		"a step":    step("ship"),
		"a sleep":   sleep(time.Hour),
		"a wait":    receive("shipped"),
		"a message": do(tell("notice", "other"), giveUp),
		"an error":  giveUp,
		"a panic":   panics,
	} {
		stories["before "+name] = story{
			{code: do(charge, refund, next), want: "write; run charge; ..."},
			{code: do(charge, step("check"), refund, next), want: "stuck: the flow has to run 1 undo function, but its code has registered 0..."},
			{code: do(charge, refund, next), want: "...run refund; ..."},
		}
	}
	playStories(t, stories)
}
