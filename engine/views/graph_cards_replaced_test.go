package views

import (
	"slices"
	"testing"

	"github.com/heddle-io/heddle/dag/layout"
	"github.com/heddle-io/heddle/internal/gen/db"
)

func TestReplacedNodesAreRemovedFromStoredCards(t *testing.T) {
	all := &cardSet{
		lastNode:    12,
		cards:       []layout.Card{{Box: -1}, {Box: -1}, {Box: -1, IsBatch: true}, {Box: 2}},
		edges:       []layout.Edge{{From: 0, To: 1}, {From: 0, To: 2}},
		rangeStarts: []int32{1, 3, 5, 6},
		rangeCards:  []int32{0, 1, 2, 3},
	}
	spans := all.spansWithout([]db.ReplacedRangesRow{{Lo: 2, Hi: 4}, {Lo: 7, Hi: 8}, {Lo: 9, Hi: 9}, {Lo: 12, Hi: 20}})
	size := sizeOfSpans(spans)
	cs := all.restrictedTo(spans)
	var got []int32
	for node := range int32(12) {
		got = append(got, cs.cardOf(node+1))
	}
	if want := []int32{0, -1, -1, -1, 1, 2, -1, -1, -1, 2, 2, -1}; !slices.Equal(got, want) || size != 5 {
		t.Errorf("%d nodes are on the cards %v, want %v", size, got, want)
	}
	if cs.cards[2] != (layout.Card{Box: 1, First: 6, Last: 11, Size: 3}) || !slices.Equal(cs.edges, []layout.Edge{{From: 0, To: 1}}) {
		t.Errorf("cards %+v, edges %+v", cs.cards, cs.edges)
	}
}
