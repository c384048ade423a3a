package recur

import (
	"testing"
	"time"
)

// However late a run is created, its key stops only the times that are less than UniqueFor after its own.
func TestKeyIsFreeAfterItsPeriods(t *testing.T) {
	for _, c := range []struct {
		fields    string
		uniqueFor time.Duration
		periods   int
	}{
		{`"cron": "* * * * * *"`, time.Second, 1},
		{`"cron": "@every 90s"`, 90 * time.Second, 1},
		{`"jitter": "1200s"`, time.Hour, 1},
		{`"cron": "@hourly"`, 3 * time.Hour, 3},
		{`"cron": "0 9 * * *", "zone": "Europe/Berlin"`, day, 1},
		{`"cron": "30 2 * * *", "zone": "Europe/Berlin"`, day, 1},
		{`"cron": "@weekly", "zone": "America/New_York"`, 7 * day, 1},
	} {
		r := mustRules(t, scheduleOf(t, c.fields))
		times := r.Coming(epoch, 400)
		for i := range len(times) - c.periods {
			at := times[i].GetAt().AsTime()
			free := times[i+c.periods].GetAt().AsTime()
			for _, created := range []time.Time{r.Due(at).Add(time.Millisecond), at.Add(c.uniqueFor / 3)} {
				until := created.Add(r.KeyHoldTime(at, created, c.uniqueFor))
				if !until.Before(free) || until.Before(free.Add(-maxKeyMargin)) && until.Sub(created) != c.uniqueFor {
					t.Fatalf("%s: the run for %v holds its key until %v, and the next is due at %v", c.fields, at, until, free)
				}
			}
			if held := r.KeyHoldTime(at, free.Add(time.Hour), c.uniqueFor); held != 0 {
				t.Fatalf("%s: a run that catches up holds its key for %v", c.fields, held)
			}
		}
	}
}
