package flow

import (
	"fmt"
	"strings"
	"testing"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
)

func TestWhatFollowsARound(t *testing.T) {
	for name, c := range map[string]struct {
		end  RoundEnd
		want Action
	}{
		"a write goes on even after force":       {RoundEnd{Ending: Stored, ForceCancelled: true}, KeepRunning},
		"a success counts after force":           {RoundEnd{Ending: Succeeded, ForceCancelled: true}, EndSucceeded},
		"Again does not":                         {RoundEnd{Ending: Succeeded, Continues: true, ForceCancelled: true}, EndCancelled},
		"nor does an outdated success":           {RoundEnd{Ending: Succeeded, Outdated: true, ForceCancelled: true}, EndCancelled},
		"force waits for the children":           {RoundEnd{Ending: Parked, ForceCancelled: true, HasOpenCalls: true}, AwaitChildren},
		"an outdated round is repeated":          {RoundEnd{Ending: Failed, Outdated: true}, RerunNow},
		"a wait parks":                           {RoundEnd{Ending: Parked, NamesEvents: true}, AwaitEvents},
		"unless its message is there":            {RoundEnd{Ending: Parked, NamesEvents: true, HasAwaitedMail: true}, RerunNow},
		"or it has missed a cancel":              {RoundEnd{Ending: Parked, NamesEvents: true, Stopping: true}, RerunNow},
		"an undo function may wait":              {RoundEnd{Ending: Parked, NamesEvents: true, Stopping: true, KnowsOfStop: true}, AwaitEvents},
		"a failed attempt has its delay":         {RoundEnd{Ending: Interrupted, HasOpenCalls: true}, Requeue},
		"unless it has missed a cancel":          {RoundEnd{Ending: Interrupted, Stopping: true}, RequeueNow},
		"an end waits for the children":          {RoundEnd{Ending: Succeeded, HasOpenCalls: true}, AwaitChildren},
		"a failure after a cancel is the cancel": {RoundEnd{Ending: Failed, Stopping: true}, EndCancelled},
		"but not after a deadline":               {RoundEnd{Ending: Failed, Stopping: true, Overdue: true}, EndFailed},
		"Again starts a run":                     {RoundEnd{Ending: Succeeded, Continues: true, TopLevel: true}, ContinueAsNewRun},
		"or stays in its graph":                  {RoundEnd{Ending: Succeeded, Continues: true}, ContinueInPlace},
		"but not past a cancel":                  {RoundEnd{Ending: Succeeded, Continues: true, TopLevel: true, Stopping: true}, RerunNow},
		"or a pause":                             {RoundEnd{Ending: Succeeded, Continues: true, Paused: true}, RerunNow},
	} {
		if got := c.end.Next(); got != c.want {
			t.Errorf("%s: action %d, want %d", name, got, c.want)
		}
	}
}

// The tests of sdktest have the marks of flows with undo functions. These are the other flows, and those of workers without notes.
func TestMarksWithoutKnownUndos(t *testing.T) {
	const step, child, sleep, undo = heddlev1.CallType_CALL_TYPE_STEP, heddlev1.CallType_CALL_TYPE_CHILD, heddlev1.CallType_CALL_TYPE_SLEEP, heddlev1.CallType_CALL_TYPE_UNDO
	calls := func(notes *heddlev1.CallNotes, types ...heddlev1.CallType) (all []*heddlev1.Call) {
		for place, t := range types {
			all = append(all, &heddlev1.Call{Place: int32(place), Type: t, Notes: notes, MayHaveRun: t == child})
		}
		return all
	}
	noted, said := &heddlev1.CallNotes{}, &heddlev1.Undoing{}
	for name, c := range map[string]struct {
		remains Remains
		mark    string
		problem bool
	}{
		"nothing to undo":                 {Remains{ByFunction: true, Undoing: said, Calls: calls(noted, step, sleep)}, "", false},
		"forced without undo functions":   {Remains{Calls: calls(noted, step, sleep)}, "", false},
		"the last work was lost":          {Remains{ByFunction: true, Undoing: said, Calls: calls(noted, step, child)}, "unsure", true},
		"earlier work was lost":           {Remains{ByFunction: true, Undoing: said, Calls: calls(noted, child, sleep)}, "unsure", false},
		"the last work is unreached":      {Remains{ByFunction: true, Undoing: said, Calls: calls(noted, sleep, step), Unreached: []int32{0, 1}}, "unsure", true},
		"earlier work is unreached":       {Remains{ByFunction: true, Undoing: said, Calls: calls(noted, step, sleep), Unreached: []int32{0, 1}}, "unsure", false},
		"older worker: undone":            {Remains{ByFunction: true, Calls: calls(nil, step, undo, step)}, "undone", false},
		"older worker: a refund fails":    {Remains{ByFunction: true, Calls: calls(nil, step, undo, step), Error: "x" + errtext.UndoFailed + "y"}, "undo failed", true},
		"older worker: a wait is hidden":  {Remains{ByFunction: true, Calls: calls(nil, step, sleep), Unreached: []int32{1}}, "unsure", true},
		"older worker: forced":            {Remains{Calls: calls(nil, step, sleep)}, "unsure", true},
		"older worker: forced in an undo": {Remains{Calls: calls(nil, step, undo)}, "undo skipped", true},
		"older worker: lacks an Undo":     {Remains{ByFunction: true, Undos: 1, Calls: calls(noted, step)}, "undo skipped", true},
	} {
		if v := c.remains.Verdict(); MarkText(v.Mark) != c.mark || v.Problem != c.problem {
			t.Errorf("%s: %+v, want %q and problem %v", name, v, c.mark, c.problem)
		}
	}
}

// A pause can keep a flow from its next round long after the waiver.
func TestAWaivedFlowIsNotOfferedAnotherWaiver(t *testing.T) {
	for _, waived := range []bool{false, true} {
		stuck := Stuck{Error: "the flow has to run 1 undo function" + errtext.Waive, Codes: errcode.UndosChanged, Owed: 1, Registered: new(int32(0)), Stopping: true, Waived: waived}
		text := fmt.Sprint(stuck.Reasons())
		if strings.Contains(text, "were dismissed") != waived || strings.Contains(text, "three options") == waived {
			t.Errorf("with waived %v: %s", waived, text)
		}
	}
}
