package flow

import (
	"fmt"
	"strings"
	"testing"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// storedCalls are those of a flow that has begun to undo its work.
var storedCalls = []*heddlev1.Call{
	{Name: "pay", Type: heddlev1.CallType_CALL_TYPE_CHILD, Node: 2},
	{Name: "resize", Type: heddlev1.CallType_CALL_TYPE_MAP, Node: 3, After: []int32{0}},
	{Name: "mails", Type: heddlev1.CallType_CALL_TYPE_BATCH, Node: 4},
	{Type: heddlev1.CallType_CALL_TYPE_UNDO},
}

func TestAFlowThatUndoesCanOnlyStartOver(t *testing.T) {
	for _, c := range []struct {
		calls, place int
		want         bool
	}{{3, 0, true}, {3, 2, true}, {4, 0, true}, {4, 1, false}} {
		if got := CanRewind(storedCalls[:c.calls], c.place); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

func TestThroughWhichCallAResultIsRead(t *testing.T) {
	for _, c := range []struct {
		node    int32
		isBatch bool
		want    int
	}{{2, false, 0}, {3, true, 1}, {4, true, -1}, {9, false, -1}} {
		if got := PlaceOfResult(storedCalls, c.node, c.isBatch); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestWhenAnAnswerMayBeReplaced(t *testing.T) {
	for _, c := range []struct {
		isOpen, isRunning bool
		place             int32
		want              string
	}{
		{true, false, 1, "<nil>"},
		{true, false, 0, `then made the call "resize"`},
		{true, true, 1, "running right now"},
		{false, false, 1, "its flow has already finished"},
	} {
		err := Reader{Calls: storedCalls, IsOpen: c.isOpen, IsRunning: c.isRunning}.CheckReplace(c.place)
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestWhatARoundDoesWithABatch(t *testing.T) {
	const life, mapCall = 1, heddlev1.CallType_CALL_TYPE_MAP
	for name, c := range map[string]struct {
		call                                   *heddlev1.Call
		batchIsFilling, mustFill, needsMembers bool
	}{
		"an open Map":              {call: &heddlev1.Call{Type: mapCall}},
		"a Map that has ended":     {call: &heddlev1.Call{Type: mapCall, Counts: &heddlev1.Counts{}}, needsMembers: true},
		"a Batch that has ended":   {call: &heddlev1.Call{Type: heddlev1.CallType_CALL_TYPE_BATCH, Counts: &heddlev1.Counts{}}},
		"half filled":              {call: &heddlev1.Call{Type: mapCall, Filling: true, Counts: &heddlev1.Counts{}}, mustFill: true},
		"cut short":                {call: &heddlev1.Call{Life: life}, batchIsFilling: true},
		"cut short before a retry": {call: &heddlev1.Call{}, batchIsFilling: true, mustFill: true},
		"cut short, and used":      {call: &heddlev1.Call{Used: true}, batchIsFilling: true},
	} {
		if mustFill, needsMembers := MustFill(c.call, c.batchIsFilling, life), NeedsMembers(c.call); mustFill != c.mustFill || needsMembers != c.needsMembers {
			t.Errorf("%s: got %t and %t", name, mustFill, needsMembers)
		}
	}
}

func TestUndoFunctionsMayAddMoreNodes(t *testing.T) {
	if plain, undo := MaxNodes(3, &heddlev1.Call{}), MaxNodes(3, &heddlev1.Call{Undo: true}); plain != 30 || undo != 60 {
		t.Errorf("got %d and %d, want 30 and 60", plain, undo)
	}
}
