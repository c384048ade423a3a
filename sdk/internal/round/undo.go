package round

import (
	"errors"
	"fmt"
	"slices"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// undoFunction is one that the function has registered in this round.
type undoFunction struct {
	run func() error
	// position says where that was, as in heddle.v1.Undos.
	position int32
}

// Undo registers a function that undoes work.
func (r *Round) Undo(fn func() error) {
	r.enter()
	switch {
	case fn == nil:
		r.ExitStuck("Undo: the function is nil")
	case r.undoing:
		r.ExitStuck("Undo was called by an undo function; register all of them in the function of the flow")
	}
	r.undos = append(r.undos, undoFunction{run: fn, position: r.at.previous + 1})
	if len(r.undos) > int(r.owed.GetCount()) && r.state.GetKeepsNotes() {
		r.useFailures() // a retry that took one back could lead the function past this line
	}
}

// compareUndos compares the positions of the registered undo functions with the stored ones. It returns those
// that are new, and whether a stored one is left over.
func (r *Round) compareUndos() (added []int32, missing bool) {
	stored := make(map[int32]int, len(r.owed.GetPositions()))
	for _, position := range r.owed.GetPositions() {
		stored[r.positionToday(position)]++
	}
	for _, u := range r.undos {
		if stored[u.position] > 0 {
			stored[u.position]--
		} else {
			added = append(added, u.position)
		}
	}
	return added, len(r.undos)-len(added) < len(r.owed.GetPositions())
}

// positionToday returns where a stored position is in today's code: if a release has removed the call before it,
// it follows the one before that.
func (r *Round) positionToday(position int32) int32 {
	if position > r.at.frontier {
		return position
	}
	for position > 0 && (!r.calls[position-1].reached || !r.calls[position-1].canLieAhead()) {
		position--
	}
	return position
}

// risenUndos returns what the flow owes with the undo functions of this round, or nil if that is stored already.
func (r *Round) risenUndos() *heddlev1.Undos {
	if len(r.undos) == r.out.undosWritten || !r.state.GetKeepsNotes() {
		return nil
	}
	added, _ := r.compareUndos()
	positions := slices.Concat(r.owed.GetPositions(), added)
	slices.Sort(positions)
	risen := &heddlev1.Undos{Count: max(r.owed.GetCount(), int32(len(r.undos))), Positions: positions[:min(len(positions), flow.UndoPositions)]}
	if risen.GetCount() == r.owed.GetCount() && len(risen.GetPositions()) == len(r.owed.GetPositions()) {
		return nil
	}
	return risen
}

// mayLackUndo reports whether the function, which has ended, may have left out an undo function although it has
// registered enough. Either one is no longer where it was, or the function has ended on its way from a stored call
// to the next. A release may have put another undo function there, ahead of the one that the flow owes.
func (r *Round) mayLackUndo() bool {
	_, missing := r.compareUndos()
	_, storedHere := slices.BinarySearch(r.owed.GetPositions(), r.at.previous+1)
	return missing || storedHere && r.at.hasStoredAhead()
}

// planUndoing decides which undo functions run, now that the function has ended without success. It returns an
// error if they are not those that the flow owes.
func (r *Round) planUndoing(x *exit) (*heddlev1.Undoing, error) {
	registered, owed := len(r.undos), int(r.owed.GetCount())
	plan := &heddlev1.Undoing{CodeFailed: x.how == stuck, Moved: r.mayLackUndo()}
	var difference error
	if begun := r.startOfUndoing.GetNotes().GetUndoing(); begun != nil && flow.UndosKeepTheirNumber.Applies() {
		if functions := int(begun.GetFunctions()); functions != registered {
			difference = fmt.Errorf("the flow has begun to undo its work with %s, but its code now registers %d; restore the old code until such flows have ended", flow.CountOfUndos(begun.GetFunctions()), registered)
			registered = min(registered, functions) // later ones would take the answers of those that have run
		} else if added, _ := r.compareUndos(); len(added) > 0 {
			difference = errors.New("the flow has begun to undo its work, but its code no longer registers the undo functions where it did; restore the old code until such flows have ended")
		}
	} else if registered < owed && flow.UndosAreOwed.Applies() {
		difference = fmt.Errorf("the flow owes %s, but its code has registered %d %s", flow.CountOfUndos(r.owed.GetCount()), registered, x.whyNoMoreUndos())
	}
	if difference != nil && !r.state.GetWaived() {
		return nil, fmt.Errorf("%w%s%s", difference, flow.WaiveText, x.quote())
	}
	plan.Functions, plan.Waived = int32(registered), difference != nil
	return plan, nil
}

// whyNoMoreUndos continues the sentence about a function that has registered too few, and names the cure.
func (x *exit) whyNoMoreUndos() string {
	switch {
	case x.how == stuck:
		return "when it fails; correct the code"
	case x.newCall != "":
		return fmt.Sprintf("when the flow stops at the new call %q; wrap that call in f.Since", x.newCall)
	case x.how == stopped:
		return "when the flow stops; register them as early as before"
	}
	return "when it returns an error; wrap the new check in f.Since, or register them before it"
}

// quote returns the error of the function as the end of a sentence, or nothing.
func (x *exit) quote() string {
	if x.err == nil {
		return ""
	}
	return "; the error is: " + attempt.TextOf(x.err)
}

// undo runs the undo functions of a plan, the last one first, until one does not return nil.
func (r *Round) undo(plan *heddlev1.Undoing) *exit {
	name := r.number("undo")
	if !r.undone {
		for _, c := range r.calls {
			if c.failed() && !c.GetUsed() {
				c.edit().Used = true
			}
		}
		start := r.add(name, heddlev1.CallType_CALL_TYPE_UNDO)
		start.Outcome, start.EndedUs = heddlev1.Outcome_OUTCOME_SUCCEEDED, r.clock
		r.note(start, func(n *heddlev1.CallNotes) { n.Undoing = plan })
		r.startOfUndoing, r.undone = start.Call, true
	}
	r.read, r.undoCounts = []int32{r.startOfUndoing.GetPlace()}, map[string]int32{}
	for _, u := range slices.Backward(r.undos[:plan.GetFunctions()]) {
		if x := r.run(func() ([]byte, error) { return nil, u.run() }); x.how != returned || x.err != nil {
			return x
		}
	}
	return &exit{}
}

// indexUndoCall makes a stored call of an undo function known under its name without the number.
func (r *Round) indexUndoCall(c *Call) {
	if r.undoCalls == nil {
		r.undoCalls = map[string][]*Call{}
	}
	r.unreachedUndoCalls++
	r.undoHasSince = r.undoHasSince || c.GetType() == heddlev1.CallType_CALL_TYPE_SINCE
	name := c.GetName()
	r.undoCalls[name] = append(r.undoCalls[name], c)
	if plain, numbered := withoutNumber(name); numbered {
		r.undoCalls[plain] = append(r.undoCalls[plain], c)
	}
}

// numberInUndo is number for an undo function. Its n-th call of a name is the n-th that undo functions have
// stored, whatever number that got: the numbers continue those of the function, which a release can change.
func (r *Round) numberInUndo(name string) string {
	r.undoCounts[name]++
	numbered := r.number(name)
	plain := shortened(name)
	for len(r.undoCalls[plain]) > 0 {
		c := r.undoCalls[plain][0]
		r.undoCalls[plain] = r.undoCalls[plain][1:]
		if !c.reached {
			return c.GetName()
		}
	}
	for r.byName[numbered] != nil {
		numbered = r.number(name)
	}
	return numbered
}
