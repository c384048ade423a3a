package reach

import (
	"context"
	"maps"
	"testing"
	"testing/synctest"
	"time"
)

// In all networks of four nodes, a chosen leader is never replaced, whichever node's results are unknown each time.
func TestNoNetworkFlaps(t *testing.T) {
	nodes := []string{"a", "b", "c", "d"}
	for links := range 1 << 12 {
		complete := Survey{}
		bit := 0
		for _, from := range nodes {
			complete[from] = Results{}
			for _, to := range nodes {
				if from != to {
					complete[from][to] = links>>bit&1 == 1
					bit++
				}
			}
		}
		isChosen, isReplaced := complete.ShouldReplace("a", "b"), complete.Unreachable("b")
		for _, unknown := range nodes {
			partial := maps.Clone(complete)
			partial[unknown] = nil
			isChosen = isChosen || partial.ShouldReplace("a", "b")
			isReplaced = isReplaced || partial.ShouldReplace("b", "a") || partial.ShouldReplace("b", "c")
		}
		if isChosen && isReplaced {
			t.Fatalf("b is chosen and replaced in %v", complete)
		}
	}
}

func TestPausedProcessBlamesNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		got := Probe(t.Context(), []string{"responds", "silent", "paused"}, time.Second, func(ctx context.Context, node string) error {
			switch node {
			case "silent":
				<-ctx.Done()
			case "paused":
				time.Sleep(2 * time.Second)
			}
			return ctx.Err()
		})
		if want := (Results{"responds": true, "silent": false}); !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
