package round

import (
	"errors"
	"fmt"
	"slices"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// undoFunction is an undo function that the flow's function has registered in this round.
type undoFunction struct {
	run func() error
	// position says where it was registered: it is 1 plus the place of the call before it, or 0 if there is none.
	position int32
}

// Undo registers a function that undoes work.
func (r *Round) Undo(fn func() error) {
	r.checkCaller()
	switch {
	case fn == nil:
		r.ExitStuck("Undo: the function is nil")
	case r.undoing:
		r.ExitStuck("Undo was called by an undo function; register all undo functions in the flow function")
	}
	r.undos = append(r.undos, undoFunction{run: fn, position: r.position.lastReached + 1})
	if len(r.undos) > int(r.owedUndos.GetCount()) {
		// The flow now owes this undo function. If a retry let one of the failed calls succeed, the
		// function could take a branch that does not register it.
		r.markFailuresUsed()
	}
}

// compareUndos compares the positions of the registered undo functions with the stored positions. It returns
// the positions that are new, and reports whether a stored position has no undo function any more.
func (r *Round) compareUndos() (added []int32, missing bool) {
	stored := make(map[int32]int, len(r.owedUndos.GetPositions()))
	for _, position := range r.owedUndos.GetPositions() {
		stored[r.positionToday(position)]++
	}
	for _, u := range r.undos {
		if stored[u.position] > 0 {
			stored[u.position]--
		} else {
			added = append(added, u.position)
		}
	}
	return added, len(r.undos)-len(added) < len(r.owedUndos.GetPositions())
}

// positionToday returns the position in today's code that corresponds to a stored one. If a release has removed the
// call before an undo function, the position moves back to the nearest call that the function still makes.
func (r *Round) positionToday(position int32) int32 {
	for position > 0 && int(position) <= len(r.calls) && r.isRemovedSince(r.calls[position-1]) {
		position--
	}
	if position > r.position.highestReached {
		return position
	}
	for position > 0 && (!r.calls[position-1].reached || !r.calls[position-1].canLieAhead()) {
		position--
	}
	return position
}

// isRemovedSince reports whether a call is the marker of a Since that the function has done without.
func (r *Round) isRemovedSince(c *Call) bool {
	return c.isSince() && !c.reached && !r.position.isBehind()
}

// undosToStore returns what the flow owes once this round's undo functions are added. It returns nil if that is stored already.
func (r *Round) undosToStore() *heddlev1.Undos {
	if len(r.undos) == r.pending.undosWritten {
		return nil
	}
	added, _ := r.compareUndos()
	positions := slices.Concat(r.owedUndos.GetPositions(), added)
	slices.Sort(positions)
	owed := &heddlev1.Undos{
		Count:     max(r.owedUndos.GetCount(), int32(len(r.undos))),
		Positions: positions[:min(len(positions), flow.UndoPositions)],
	}
	if owed.GetCount() == r.owedUndos.GetCount() && len(owed.GetPositions()) == len(r.owedUndos.GetPositions()) {
		return nil
	}
	return owed
}

// mayLackUndo reports whether the function, which has ended, may have left out an undo function that the flow owes,
// although it has registered as many. That is so if one is no longer at its stored position. It is also so if the function
// has ended between two stored calls where one is owed: a release may have put another undo function ahead of that one.
func (r *Round) mayLackUndo() bool {
	_, missing := r.compareUndos()
	_, storedHere := slices.BinarySearch(r.owedUndos.GetPositions(), r.position.lastReached+1)
	return missing || storedHere && r.position.hasStoredAhead()
}

// restoreUntilFinished is the remedy for code that has changed during a compensation.
const restoreUntilFinished = "restore the old code until the affected flows have finished"

// planUndoing decides which undo functions run, now that the function has ended without success. It returns an
// error if they are not those that the flow owes, or would not know all that it has done, unless somebody has waived that.
func (r *Round) planUndoing(end *exit) (*heddlev1.Undoing, error) {
	registered := len(r.undos)
	owed := int(r.owedUndos.GetCount())
	plan := &heddlev1.Undoing{CodeFailed: end.kind == exitStuck, Moved: r.mayLackUndo()}
	missed := r.checkNoCallIsMissed(end)
	var difference error
	if begun := r.undoMarker.GetNotes().GetUndoing(); begun != nil {
		if functions := int(begun.GetFunctions()); functions != registered {
			difference = fmt.Errorf("the flow started compensation with %s, but its code now registers %d; %s", flow.CountOfUndos(begun.GetFunctions()), registered, restoreUntilFinished)
			registered = min(registered, functions) // additional ones would run first, and find the answers of the others
		} else if added, _ := r.compareUndos(); len(added) > 0 {
			difference = errors.New("the flow started compensation, but its code no longer registers the undo functions at the same points; " + restoreUntilFinished)
		} else if missed == nil { // the error for a missed call is more specific
			difference = r.checkSameCallsAsAtStart()
		}
	} else if registered < owed {
		difference = fmt.Errorf("the flow has to run %s, but its code has registered %d %s", flow.CountOfUndos(r.owedUndos.GetCount()), registered, end.whyNoMoreUndos())
	}
	if difference != nil && !r.state.GetWaived() {
		return nil, errcode.Attach(errcode.UndosChanged, fmt.Errorf("%w%s%s", difference, errtext.Waive, end.errorSuffix()))
	}
	if missed != nil && !r.state.GetWaived() {
		return nil, missed
	}
	plan.Moved = plan.Moved || missed != nil // so that the flow ends as unsure
	plan.Functions = int32(registered)
	plan.Waived = difference != nil
	return plan, nil
}

// whyNoMoreUndos returns the second half of the error about too few undo functions: where the function has ended, and what to do.
func (end *exit) whyNoMoreUndos() string {
	switch {
	case end.kind == exitStuck:
		return "by the time the flow function fails; fix the code"
	case end.newCall != "":
		return fmt.Sprintf("when the flow stops at the new call %q; wrap that call in f.Since", end.newCall)
	case end.kind == exitStopped:
		return "when the flow stops; register the undo functions as early as the old code did"
	}
	return "by the time the flow function returns an error; if new code returns that error, wrap the code in f.Since, or register the undo functions before it"
}

// errorSuffix returns the error of the function in a form that can end another error's text, or "" if there is none.
func (end *exit) errorSuffix() string {
	if end.err == nil {
		return ""
	}
	return "; the error is: " + attempt.TextOf(end.err)
}

// runUndos runs the undo functions of a plan, the last one first, until one fails or has to wait.
func (r *Round) runUndos(plan *heddlev1.Undoing) *exit {
	markerName := r.nextNumberedName("undo") // in every round, so that later calls get the same numbers
	if !r.hasUndoMarker {
		r.addUndoMarker(markerName, plan)
	}
	r.answersRead = []int32{r.undoMarker.GetPlace()}
	r.undoNameUses = map[string]int32{}
	for _, undo := range slices.Backward(r.undos[:plan.GetFunctions()]) {
		end := r.runOnGoroutine(func() ([]byte, error) { return nil, undo.run() })
		if end.kind != exitReturned || end.err != nil {
			return end
		}
	}
	return &exit{kind: exitReturned}
}

// unreadUndoFailure returns an error if a child or a message of an undo function has failed, and nothing has read that.
func (r *Round) unreadUndoFailure() error {
	for _, c := range r.calls {
		if c.GetUndo() && c.isIgnoredFailure() {
			return fmt.Errorf("the call %q has not succeeded, and the undo function that started it never checked the result; "+
				"if failure is acceptable, call Get and ignore the error; the error is: %s", c.GetName(), c.GetError())
		}
	}
	return nil
}

// addUndoMarker adds the call that marks the start of the undoing. It marks all failed calls
// as used, because a retry must not continue work that is being undone.
func (r *Round) addUndoMarker(name string, plan *heddlev1.Undoing) {
	for _, c := range r.calls {
		if c.isUnsuccessful() && !c.GetUsed() {
			c.markUsed()
		}
	}
	// Later rounds must be able to read the answers that the marker lists.
	r.answersRead = slices.DeleteFunc(r.answersRead, func(place int32) bool { return r.calls[place].isUnreadable })
	marker := r.addCall(name, heddlev1.CallType_CALL_TYPE_UNDO)
	marker.Outcome = heddlev1.Outcome_OUTCOME_SUCCEEDED
	marker.EndedUs = r.clockUs
	r.editNotes(marker, func(n *heddlev1.CallNotes) { n.Undoing = plan })
	r.undoMarker = marker.Call
	r.hasUndoMarker = true
}

// placesAccountedFor returns the places of the calls without success that the function has cancelled, or whose outcome an undo function has read.
func (r *Round) placesAccountedFor() *heddlev1.Places {
	places := &heddlev1.Places{}
	for _, c := range r.calls {
		if c.isAccountedFor && c.isUnsuccessful() {
			places.Places = append(places.Places, c.GetPlace())
		}
	}
	return places
}

// indexUndoCall adds a stored call of an undo function to undoCalls.
func (r *Round) indexUndoCall(c *Call) {
	if r.undoCalls == nil {
		r.undoCalls = map[string][]*Call{}
	}
	r.unreachedUndoCalls++
	r.undoHasSince = r.undoHasSince || c.isSince()
	name := c.GetName()
	r.undoCalls[name] = append(r.undoCalls[name], c)
	if plain, numbered := withoutNumber(name); numbered {
		r.undoCalls[plain] = append(r.undoCalls[plain], c)
	}
}

// nextNameInUndo is nextNumberedName for an undo function. The n-th call of a name gets the name of the n-th one that undo
// functions have stored, whatever its number. The numbers continue those of the flow's function, so a release can change them.
func (r *Round) nextNameInUndo(name string) string {
	r.undoNameUses[name]++
	numbered := r.nextNumberedName(name)
	plain := cutName(name)
	for len(r.undoCalls[plain]) > 0 {
		c := r.undoCalls[plain][0]
		r.undoCalls[plain] = r.undoCalls[plain][1:]
		if !c.reached {
			return c.GetName()
		}
	}
	for r.byName[numbered] != nil {
		numbered = r.nextNumberedName(name)
	}
	return numbered
}
