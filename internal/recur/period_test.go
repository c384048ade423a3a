package recur

import (
	"testing"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// A time without a fate has passed in a pause, unless a change of the expression has brought it.
func TestPeriodOfATimeWithoutFate(t *testing.T) {
	hour := func(n int) time.Time { return time.Date(2026, 3, 2, n, 0, 0, 0, time.UTC) }
	rules, err := New(&heddlev1.Schedule{Name: "import", Cron: "0 3 * * *"}, hour(-1000))
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		ran, changed int
		want         Period
	}{
		"the time was 02:00 before":        {2, 4, PeriodRan},
		"a trigger before a pause":         {2, -1000, PeriodLost},
		"a change of the work in a pause":  {-21, 4, PeriodLost},
		"a change of the time after a day": {-22, 4, PeriodLost},
	} {
		if got, _ := rules.PeriodAt(hour(6), Progress{Ran: hour(c.ran), ChangedAt: hour(c.changed), DecidedTo: hour(5)}); got != c.want {
			t.Errorf("%s: the period is %d, want %d", name, got, c.want)
		}
	}
	triggered := Progress{Ran: hour(-12), RanByTrigger: true, ChangedAt: hour(4), DecidedTo: hour(5)}
	if got, _ := rules.PeriodAt(hour(6), triggered); got != PeriodLost {
		t.Errorf("a trigger, and a change of the work in a pause: the period is %d, want %d", got, PeriodLost)
	}
}
