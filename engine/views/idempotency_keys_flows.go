package views

import (
	"slices"
	"strconv"
	"time"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/idempotency"
)

// flowSteps has what the idempotency keys of a flow's steps are made from.
type flowSteps struct {
	flow    idempotency.Key
	history idempotency.History
	calls   []*heddlev1.Call // by place
}

// storedKeys returns the keys of the steps that the flow has stored. ends has the times at which its
// attempts were cut off. If one of those may have been running a step that the flow has not stored
// since, isOneMissing is true.
func (s *flowSteps) storedKeys(ends []time.Time) (keys []stepKey, isOneMissing bool) {
	inDoubt := map[*heddlev1.Call]bool{}
	for _, end := range ends {
		next := s.firstUnfinishedAt(end.UnixMicro())
		inDoubt[next] = true
	}
	startOfUndoing := ""
	undoCounts := map[string]int32{}
	for _, c := range s.calls {
		baseName := flow.WithoutNumber(c.GetName())
		if c.GetType() == heddlev1.CallType_CALL_TYPE_UNDO {
			startOfUndoing = c.GetName()
			continue
		}
		key := s.flow.Call(s.history, c.GetName())
		if c.GetUndo() {
			undoCounts[baseName]++
			key = s.flow.UndoStep(s.history, startOfUndoing, baseName, undoCounts[baseName])
		}
		if c.GetType() == heddlev1.CallType_CALL_TYPE_STEP {
			keys = append(keys, stepKey{name: c.GetName(), key: key.String(), cutOff: inDoubt[c] || c.GetNotes().GetCutOff()})
		}
	}
	return keys, inDoubt[nil]
}

// firstUnfinishedAt returns the first call that the flow had not got past at a time, or nil if it has stored none since.
// A round that was cut off then can only have been running that call, since it stores each step before it goes on.
func (s *flowSteps) firstUnfinishedAt(us int64) *heddlev1.Call {
	undoingBegan := slices.IndexFunc(s.calls, func(c *heddlev1.Call) bool { return c.GetType() == heddlev1.CallType_CALL_TYPE_UNDO })
	calls := s.calls
	switch {
	case undoingBegan < 0:
	case s.calls[undoingBegan].GetAtUs() <= us:
		calls = calls[undoingBegan+1:]
	default:
		calls = calls[:undoingBegan]
	}
	for _, c := range calls {
		if flow.HasNode(c.GetType()) {
			if c.GetAwaited() && c.GetAtUs() > us {
				return c
			}
		} else if c.GetOutcome() == 0 || c.GetEndedUs() > us {
			return c
		}
	}
	return nil
}

// guessNext guesses the step that the flow was running when it was cut off: the one that other
// flows of the kind make after its last call. If they make no step there, the result has neither a name nor a key.
func (s *flowSteps) guessNext(order *callOrder) stepKey {
	unknown := stepKey{cutOff: true, guessed: true}
	next, made := 0, map[string]int{}
	for _, c := range s.calls {
		if c.GetUndo() { // the function has made no call since, and undo functions run in another order in each flow
			if !c.GetNotes().GetAfterLostAttempt() {
				return unknown
			}
			break
		}
		baseName := flow.WithoutNumber(c.GetName())
		made[baseName]++
		if known := slices.Index(order.names, callName{name: baseName}); known >= 0 {
			next = known + 1
		}
	}
	if next >= order.firstUndo() || order.types[order.names[next]] != heddlev1.CallType_CALL_TYPE_STEP {
		return unknown
	}
	name := order.names[next].name
	if made[name] > 0 {
		name += "#" + strconv.Itoa(made[name]+1)
	}
	return stepKey{name: name, key: s.flow.Call(s.history, name).String(), cutOff: true, guessed: true}
}
