package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// tally counts the failures of each test over several runs.
type tally struct {
	runs, passedRuns int
	failures         map[testID]int
}

func newTally() *tally { return &tally{failures: map[testID]int{}} }

func (t *tally) add(run *runResult) {
	t.runs++
	if len(run.failures) == 0 {
		t.passedRuns++
	}
	for _, failure := range run.failures {
		t.failures[failure.test]++
	}
}

// String lists the tests that have failed, those with the most failures first.
func (t *tally) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "%d of %d runs passed\n", t.passedRuns, t.runs)
	byCount := func(a, b testID) int {
		return cmp.Or(cmp.Compare(t.failures[b], t.failures[a]), cmp.Compare(a.String(), b.String()))
	}
	for _, test := range slices.SortedFunc(maps.Keys(t.failures), byCount) {
		fmt.Fprintf(&text, "%4d failed: %s\n", t.failures[test], test)
	}
	return text.String()
}
