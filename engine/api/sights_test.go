package api

import (
	"testing"
	"testing/synctest"
	"time"
)

// How long an answer is used again depends on how long the last reads took.
func TestHowLongASightIsShared(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		reads []time.Duration
		want  time.Duration
	}{
		"quick reads":            {[]time.Duration{2 * ms, 2 * ms}, 20 * ms},
		"a large workflow":       {[]time.Duration{300 * ms, 300 * ms}, 3 * time.Second},
		"a slow first read":      {[]time.Duration{time.Second}, 0},
		"one slow read":          {[]time.Duration{2 * ms, 30 * time.Second}, 20 * ms},
		"a database that stalls": {[]time.Duration{30 * time.Second, 30 * time.Second}, 10 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var l look
				get := func(since time.Time, takes time.Duration) *sight {
					seen, err := l.look(t.Context(), since, func() (*sight, error) {
						time.Sleep(takes) // simulated time: the duration of the read
						return &sight{}, nil
					})
					if err != nil {
						t.Fatal(err)
					}
					return seen
				}
				var last *sight
				for _, takes := range c.reads {
					last = get(time.Now(), takes)
				}
				begun := time.Now()
				for get(time.Time{}, 0) == last {
					time.Sleep(ms) // simulated time: lets the shared answer expire
				}
				if got := time.Since(begun); got != c.want {
					t.Errorf("it was shared for %v, want %v", got, c.want)
				}
			})
		})
	}
}
