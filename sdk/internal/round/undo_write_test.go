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

// Of the changes after the step, only the undo functions are stored, and none that follows a call which is dropped.
func TestCancelDuringAStepStoresNothingElse(t *testing.T) {
	charge := stepThat("charge", simple(func(f *function) { cancelled(f.fake) }))
	refund := undo(step("refund"))
	const (
		storesUndo = "write; run charge; write; write; next round at once"
		refunds    = "write; run refund; write; cancelled: the flow was cancelled"
	)
	playStories(t, map[string]story{
		"a message is not accepted": {
			{after: posted("go", "x"), code: do(charge, refund, take("go"), undo(step("reject")), accept, child("ship")), want: storesUndo},
			{want: refunds},
		},
		"faulty code leaves no trace": {
			{code: do(charge, refund, tag("bad"), publish(7), panics), want: storesUndo},
			{code: do(charge, refund, child("ship")), want: refunds},
		},
		"a state that cannot be encoded does not matter": {
			{code: do(charge, refund, publish(make(chan int)), child("ship")), want: storesUndo},
		},
		"nor does it if the next step's write fails on it": {
			{code: do(charge, refund, publish(make(chan int)), step("ship")), want: storesUndo},
			{code: do(charge, step("check"), refund), want: "stuck: the flow has to run 1 undo function..."},
		},
		"there is no write without an undo function": {
			{code: do(charge, child("ship")), want: "write; run charge; write; next round at once"},
		},
	})
}
