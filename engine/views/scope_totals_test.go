package views

import (
	"slices"
	"testing"
	"time"
)

func TestSearchesShareOneBudget(t *testing.T) {
	now := time.Unix(0, 0)
	budget := sharedBudget{until: now.Add(400), searchesLeft: 4}
	var shares []time.Duration
	for _, took := range []time.Duration{10, 130, 500, 10} {
		shares = append(shares, budget.next(now))
		now = now.Add(took)
	}
	if want := []time.Duration{100, 130, 130, 0}; !slices.Equal(shares, want) {
		t.Errorf("the shares are %v, want %v", shares, want)
	}
}
