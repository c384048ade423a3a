package reach

import (
	"context"
	"log/slog"
	"maps"
	"strings"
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

func TestEachOutageProtectsForALimitedTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var outage Outage
		for range 2 {
			var lines strings.Builder
			log := slog.New(slog.NewTextHandler(&lines, nil))
			for i, want := range []bool{true, true, false, false} {
				if got := outage.Observe(Survey{"a": nil, "b": {"a": false}, "c": nil}, "a", log); got != want {
					t.Errorf("survey %d protects: %t", i, got)
				}
				time.Sleep(MaxProtection / 2)
			}
			if outage.Observe(Survey{"a": nil, "b": {"a": false}, "c": {"a": true}}, "a", log) {
				t.Error("sessions are protected although a majority can call the leader")
			}
			if strings.Count(lines.String(), "level=WARN") != 2 {
				t.Errorf("want one warning at the start and one at the limit, got:\n%s", &lines)
			}
		}
	})
}
