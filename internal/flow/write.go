package flow

import (
	"bytes"
	"fmt"
	"slices"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// StoredBytes is how large the stored calls of a flow may be together. An SDK ends a flow long before, at Bytes.
const StoredBytes = 8 * Bytes

// History is what a flow has stored, as far as one write of a round touches it.
type History struct {
	// Count is the number of its calls.
	Count int32
	// Life rises when somebody retries the flow.
	Life int32
	// AtPlace has the stored calls at the places of the write, with their nodes.
	AtPlace map[int32]*heddlev1.Call
	// PlaceOf has the places of the stored calls that have one of the write's names.
	PlaceOf map[string]int32
}

// Check returns an error if calls would leave a gap in the history, repeat a name, or change what is final.
// withNewNode has the places of the calls for which the write brings a node, and abandoned are the nodes that it gives up.
func (h *History) Check(calls []*heddlev1.Call, withNewNode map[int32]bool, abandoned []int32) error {
	var newPlaces []int32
	newNames := map[string]bool{}
	for _, c := range calls {
		if old := h.AtPlace[c.GetPlace()]; old != nil {
			if err := h.checkChange(old, c); err != nil {
				return err
			}
			if old.GetNode() != 0 && withNewNode[c.GetPlace()] && !slices.Contains(abandoned, old.GetNode()) {
				return fmt.Errorf("the call %q is assigned a new node, but already has node %d; list the old node as abandoned", c.GetName(), old.GetNode())
			}
			continue
		}
		newPlaces = append(newPlaces, c.GetPlace())
		if c.GetType() == heddlev1.CallType_CALL_TYPE_UNDO { // no round looks for it by name
			continue
		}
		if _, stored := h.PlaceOf[c.GetName()]; stored || newNames[c.GetName()] {
			return fmt.Errorf("the flow already has a call named %q; add a number to a repeated name, as in %q", c.GetName(), c.GetName()+"#2")
		}
		newNames[c.GetName()] = true
	}
	slices.Sort(newPlaces)
	for i, place := range newPlaces {
		if next := h.Count + int32(i); place != next {
			return fmt.Errorf("a new call has the index (\"place\") %d, but the next free index in the flow's history is %d; number the calls from 0, without gaps", place, next)
		}
	}
	return nil
}

// checkChange returns an error if c may not replace the stored call at its place.
func (h *History) checkChange(old, c *heddlev1.Call) error {
	if c.GetName() != old.GetName() || c.GetType() != old.GetType() || c.GetKind() != old.GetKind() || c.GetUndo() != old.GetUndo() {
		return fmt.Errorf("index %d of the flow's history has the call %q already, and a stored call's name, type, kind and undo fields cannot change; to add a new call, set its \"place\" field to %d", old.GetPlace(), old.GetName(), h.Count)
	}
	// A retry of the flow lets a failed step run again, unless the function has gone on after the failure.
	mayRunAgain := old.GetOutcome() != heddlev1.Outcome_OUTCOME_SUCCEEDED && !old.GetUsed() && old.GetLife() < h.Life
	if HasNode(old.GetType()) || old.GetOutcome() == 0 || mayRunAgain {
		return nil
	}
	if c.GetOutcome() != old.GetOutcome() || c.GetWinner() != old.GetWinner() || c.GetMessage() != old.GetMessage() || !bytes.Equal(c.GetResult(), old.GetResult()) {
		return fmt.Errorf("the call %q has finished, so its result cannot change; send the call back unchanged", old.GetName())
	}
	return nil
}

// KeepReadOrders gives the calls whose notes have no read order the one that is stored, and returns their indexes.
// A worker that does not number answers may write a call as it had cached it, before another worker numbered it.
// Only a call that a retry may have reopened can lose its number.
func (h *History) KeepReadOrders(calls []*heddlev1.Call) (changed []int) {
	for i, c := range calls {
		old := h.AtPlace[c.GetPlace()]
		stored := old.GetNotes().GetReadOrder()
		isFinal := old.GetUsed() || old.GetOutcome() == heddlev1.Outcome_OUTCOME_SUCCEEDED
		if isFinal && stored != 0 && c.GetNotes() != nil && c.GetNotes().GetReadOrder() == 0 {
			c.Notes.ReadOrder = stored
			changed = append(changed, i)
		}
	}
	return changed
}

// GetsPastLostWork reports whether a write shows that the flow has come at least as far as an attempt that was
// lost before it: it has a step that has run, or it parks the flow. A call that a release has added shows nothing.
func GetsPastLostWork(calls []*heddlev1.Call, parks bool) bool {
	for _, c := range calls {
		hasRun := c.GetType() == heddlev1.CallType_CALL_TYPE_STEP && (c.GetOutcome() != 0 || c.GetTries() > 0)
		switch {
		case c.GetNotes().GetLate():
			parks = false
		case hasRun && !c.GetUsed():
			return true
		}
	}
	return parks
}
