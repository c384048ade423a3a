package cron

import (
	"math/rand/v2"
	"testing"
	"time"
)

// Count agrees with counting one by one, around changes of clocks and far from them.
func TestCountIsWhatNextSays(t *testing.T) {
	exprs := []string{"* * * * *", "30 2 * * *", "*/7 0-5 * * 1-5", "0 9 13 * 5", "15,45 30 */3 * * *", "@every 97s", "@hourly", "0 0 29 2 *"}
	for _, name := range []string{"", "Europe/Berlin", "Australia/Lord_Howe", "America/Havana", "Africa/Casablanca"} {
		zone := mustZone(t, name)
		for _, expr := range exprs {
			s := mustParse(t, expr)
			start := time.Date(2025, 12, 1, 0, 0, 7, 0, time.UTC)
			for range 12 {
				after := start.Add(time.Duration(rand.Int64N(int64(330 * 24 * time.Hour))))
				until := after.Add(time.Duration(rand.Int64N(int64(9 * 24 * time.Hour))))
				want := 0
				for at := s.Next(zone, start, after); !at.IsZero() && !at.After(until); at = s.Next(zone, start, at) {
					want++
				}
				if got := s.Count(zone, start, after, until); got != want {
					t.Fatalf("%q in %v: %d times in (%v, %v], counted %d", expr, zone, want, after, until, got)
				}
			}
		}
	}
}

func TestCountOfALongOutageIsQuick(t *testing.T) {
	s := mustParse(t, "* * * * * *")
	after := time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	if got, want := s.Count(time.UTC, after, after, after.AddDate(5, 0, 0)), 1827*86400; got != want {
		t.Errorf("counted %d of %d seconds", got, want)
	}
}
