//go:build slow

package sdktest

import (
	"errors"
	"fmt"
	"testing"

	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/test/drawn"
	"github.com/heddle-io/heddle/internal/test/rounds"
)

// Drawn programs keep the five properties of package drawn through drawn releases, cancels and crashes.
func TestDrawnFlowsKeepTheirWord(t *testing.T) {
	cases := *drawnCases
	if cases == 0 {
		cases = rounds.OfThree[uint64](150, 1000, 3500)
	}
	failures := 0
	for seed := *drawnSeed; seed < *drawnSeed+cases && failures < 3; seed++ {
		if err := errors.Join(playDrawn(t, seed), playDrawn(t, drawn.BasicSeeds+seed), playDrawn(t, drawn.SagaSeeds+seed), playDrawn(t, drawn.TurnSeeds+seed)); err != nil {
			t.Error(err)
			failures++
		}
	}
}

// The test above would notice the loss of any rule. No other test may run beside this one.
func TestDrawnFlowsNeedEveryRule(t *testing.T) {
	rounds.Long(t)
	const most = 100_000
	defer func() { flow.SwitchedOff = 0 }()
	for rule := flow.Rule(1); rule < flow.EndOfRules; rule++ {
		t.Run(fmt.Sprint("rule ", rule), func(t *testing.T) {
			flow.SwitchedOff = rule
			first := max(rareCases[rule], 1)
			switch rule {
			case flow.RejectionsOfTakesAreFinal, flow.TagsNeverGoBack:
			case flow.UndosWaitForStoredCalls, flow.InterruptedWorkIsUnsure, flow.AnyMessageWakes:
				first += drawn.SagaSeeds
			case flow.BranchesDoNotMix, flow.SinceFollowsStoredWork:
				first += drawn.TurnSeeds
			default:
				first += drawn.BasicSeeds
			}
			for seed := first; seed < first+most; seed++ {
				if playDrawn(t, seed) == nil {
					continue
				}
				t.Logf("case %d fails", seed)
				flow.SwitchedOff = 0
				if err := playDrawn(t, seed); err != nil {
					t.Errorf("it fails with the rule too: %v", err)
				}
				return
			}
			t.Errorf("%d cases pass without it", most)
		})
	}
}
