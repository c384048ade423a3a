package main

import (
	"testing"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

func TestAPausedRunGetsNoAdviceToOpenItsResource(t *testing.T) {
	reasons := []*heddlev1.Reason{{Code: "limit", ClosedResource: "smtp/shop"}, {Code: "workflow paused"}}
	if advice := new(program).adviceWhileClosed(reasons); advice != "" {
		t.Errorf("got %q, but the run has to be resumed first", advice)
	}
}
