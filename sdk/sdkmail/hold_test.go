package sdkmail

import (
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/protocol/errtext"
)

// The engine finds the server's answer in the error of a mail that was put off.
func TestReasonOfAHold(t *testing.T) {
	const why = "mail server example.com:25: 421 is throttled for now: bye"
	for _, refused := range []bool{false, true} {
		err := (&hold{why: why, at: time.Now(), length: 90 * time.Second}).putOff(t.Context(), false, refused)
		if got := errtext.WhyTurnedAway(err.Error()); got != why {
			t.Errorf("%q has the reason %q", err, got)
		}
	}
}
