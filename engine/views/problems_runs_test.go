package views

import (
	"testing"
	"time"
)

func TestTheCauseOfAFailedRunIsItsMostFrequentError(t *testing.T) {
	var run runFailures
	for i, text := range []string{"user unknown", "timeout for row 1", "timeout for row 2"} {
		run.all = append(run.all, &failure{error: text, last: time.Unix(int64(i), 0)})
	}
	if got := run.mainCause().error; got != "timeout for row 1" {
		t.Errorf("the cause is %q", got)
	}
	run.isOnHold, run.all[0].isOnHold = true, true
	if got := run.mainCause().error; got != "user unknown" {
		t.Errorf("the cause of the held run is %q", got)
	}
}
