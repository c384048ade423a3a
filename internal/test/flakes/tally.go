package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/internal/test/testrun"
)

// tally counts the failures of each test over several runs.
type tally struct {
	runs, passedRuns int
	failures         map[testrun.TestID]int
}

func newTally() *tally { return &tally{failures: map[testrun.TestID]int{}} }

func (t *tally) add(run *testrun.Result) {
	t.runs++
	if len(run.Failures) == 0 {
		t.passedRuns++
	}
	for _, failure := range run.Failures {
		t.failures[failure.Test]++
	}
}

// String lists the tests that have failed, those with the most failures first.
func (t *tally) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "%d of %d runs passed\n", t.passedRuns, t.runs)
	byCount := func(a, b testrun.TestID) int {
		return cmp.Or(cmp.Compare(t.failures[b], t.failures[a]), cmp.Compare(a.String(), b.String()))
	}
	for _, test := range slices.SortedFunc(maps.Keys(t.failures), byCount) {
		fmt.Fprintf(&text, "%4d failed: %s\n", t.failures[test], test)
	}
	return text.String()
}
