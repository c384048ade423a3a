package round

import (
	"testing"
	"time"

	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

func TestADeclinedFillWaitsLongestIfItHasWrittenParts(t *testing.T) {
	for parts, want := range map[int]time.Duration{1: 20 * time.Millisecond, 3: time.Minute} {
		var a *attempt.Attempt
		decline := func(f *function) error {
			a = f.attempt
			return a.Decline(&attempt.UnknownError{Problem: "is old"})
		}
		newFakeEngine().playRound(t, Rules{}, batch("b", parts, decline))
		if got := attempt.ControlOf(a.RoundResult.Err).Delay; got != want {
			t.Errorf("the delay after %d parts is %v, want %v", parts, got, want)
		}
	}
}
