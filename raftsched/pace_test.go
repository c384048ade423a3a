package raftsched

import (
	"testing"
	"time"
)

func TestPace(t *testing.T) {
	const interval = 2 * time.Millisecond
	count := func(grants int, length time.Duration) int {
		var p entryPacer
		start := time.Unix(0, 0)
		entries := 0
		for now := start; now.Sub(start) < length; entries++ {
			next := p.next(now, interval, grants)
			if next.Before(now) {
				t.Fatalf("the next entry lies %v back", now.Sub(next))
			}
			now = later(next, now.Add(100*time.Microsecond)) // what an entry takes
		}
		return entries
	}
	if n := count(1000, time.Second); n != 500 {
		t.Errorf("%d large entries in a second, want 500", n)
	}
	if n := count(1, 50*time.Millisecond); n != 500 {
		t.Errorf("%d small entries in 50 ms, want one each 100 µs", n)
	}
	// In the long run small ones keep the pace as well.
	if n, most := count(1, 10*time.Second), 10*500+maxEntryBurst+1; n > most {
		t.Errorf("%d small entries in 10 s, want at most %d", n, most)
	}
}

// The clock of the bubble only moves while the scheduler waits on purpose.
func TestSingleGrantsMayBeUnpaced(t *testing.T) {
	for _, unpaced := range []bool{false, true} {
		bubble(t, func(c *Config) { c.UnpacedSingleGrants = unpaced }, func(t *testing.T, w *world) {
			k := w.worker("p1")
			const beyondBurst = 100
			var began time.Time
			for n := range int32(maxEntryBurst + beyondBurst) {
				if n == maxEntryBurst {
					began = time.Now()
				}
				w.submit(n + 1)
				grants := k.poll(1, time.Second)
				if len(grants) != 1 {
					t.Fatalf("job %d has %d grants", n+1, len(grants))
				}
				k.report(grants[0], nil)
			}
			if waited := time.Since(began); (waited == 0) != unpaced {
				t.Errorf("unpaced is %v, and the last %d jobs have waited for %v", unpaced, beyondBurst, waited)
			}
		})
	}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
