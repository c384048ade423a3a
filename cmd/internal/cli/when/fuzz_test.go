package when

import (
	"testing"
	"time"
)

func FuzzTime(f *testing.F) {
	for _, text := range []string{"90s", "1d12h", "99999d2000000h", "14:00", "2026-12-18T14:00+01:00"} {
		f.Add(text)
	}
	now := time.Date(2026, 12, 18, 15, 0, 0, 0, time.UTC)
	f.Fuzz(func(t *testing.T, text string) {
		past, pastErr := Past(text, now)
		future, futureErr := Future(text, now)
		if (pastErr == nil) != (futureErr == nil) || future.Before(past) {
			t.Errorf("%q: past %v (%v), future %v (%v)", text, past, pastErr, future, futureErr)
		}
		if d, err := Duration(text); err == nil && future.Sub(now) != d {
			t.Errorf("%q lasts %v, but ends at %v", text, d, future)
		}
	})
}
