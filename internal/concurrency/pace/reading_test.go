package pace

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const ms = time.Millisecond

// source is what a Reading reads: the time at which the read began.
type source struct {
	takes time.Duration
	err   error
	reads int
}

func (s *source) read(ctx context.Context) (time.Time, error) {
	began := time.Now()
	s.reads++
	if !Wait(ctx, nil, s.takes) {
		return began, ctx.Err()
	}
	return began, s.err
}

func background(read func(context.Context)) { go read(context.Background()) }

// eitherWay runs a test with reads in the callers' goroutines, and in their own.
func eitherWay(t *testing.T, test func(*testing.T, *Reading[time.Time], *source)) {
	for name, start := range map[string]func(func(context.Context)){"by a caller": nil, "in the background": background} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &source{}
				test(t, &Reading[time.Time]{Read: s.read, Go: start}, s)
			})
		})
	}
}

func TestReadingIsShared(t *testing.T) {
	eitherWay(t, func(t *testing.T, r *Reading[time.Time], s *source) {
		r.Every, s.takes = time.Second, 10*ms
		var wg sync.WaitGroup
		begun := time.Now()
		for range 50 {
			wg.Go(func() {
				for range 100 {
					since := time.Now()
					if began, err := r.Since(t.Context(), since); err != nil || began.Before(since) {
						t.Errorf("a value of %v, %v; want one of %v or later", began, err, since)
					}
				}
			})
		}
		wg.Wait()
		time.Sleep(time.Hour) // simulated time: an idle hour must not cause a read
		if passed := time.Since(begun) - time.Hour; s.reads != 100 || passed != 99*time.Second+s.takes {
			t.Errorf("%d reads in %v, want one a second for all callers", s.reads, passed)
		}
	})
}

func TestReadingOfAnAge(t *testing.T) {
	eitherWay(t, func(t *testing.T, r *Reading[time.Time], s *source) {
		r.Every = time.Second
		first, _ := r.Recent(t.Context())
		time.Sleep(500 * ms) // simulated time: too early for another read
		if v, _ := r.Recent(t.Context()); !v.Equal(first) {
			t.Errorf("half a second later, a value of %v", v)
		}
		time.Sleep(time.Second) // simulated time: another read may begin
		if v, _ := r.Since(t.Context(), first); !v.Equal(first) {
			t.Errorf("a value of %v, though the first was good enough", v)
		}
		if v, _ := r.Recent(t.Context()); !v.Equal(time.Now()) {
			t.Errorf("a second and a half later, a value of %v", v)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 100*ms)
		defer cancel()
		if _, err := r.Since(ctx, time.Now().Add(ms)); !errors.Is(err, context.DeadlineExceeded) || s.reads != 2 {
			t.Errorf("got %v after %d reads, want a timeout during the pause", err, s.reads)
		}
	})
}

// A caller that arrives during a slow read gets its value, unless the caller times out first.
func TestReadingUnderWay(t *testing.T) {
	eitherWay(t, func(t *testing.T, r *Reading[time.Time], s *source) {
		r.Every, s.takes = time.Second, time.Minute
		begun := time.Now()
		go func() { _, _ = r.Recent(t.Context()) }()
		time.Sleep(30 * time.Second) // simulated time: half of the read
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := r.Recent(ctx); !errors.Is(err, context.DeadlineExceeded) || time.Since(begun) != 31*time.Second {
			t.Errorf("an impatient caller: %v after %v", err, time.Since(begun))
		}
		if v, err := r.Recent(t.Context()); err != nil || !v.Equal(begun) || s.reads != 1 {
			t.Errorf("a patient caller: a value of %v, %v, after %d reads", v, err, s.reads)
		}
	})
}

// The pause after a read depends on how long the last two took.
func TestReadingRests(t *testing.T) {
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
			eitherWay(t, func(t *testing.T, r *Reading[time.Time], s *source) {
				r.Rest = 10
				for _, s.takes = range c.reads {
					_, _ = r.Since(t.Context(), time.Now())
				}
				ended := time.Now()
				if began, err := r.Since(t.Context(), ended); err != nil || began.Sub(ended) != c.want {
					t.Errorf("a pause of %v, %v; want %v", began.Sub(ended), err, c.want)
				}
			})
		})
	}
}

// During a long pause, callers get the last value. They wait only for its last ten seconds.
func TestReadingWithALongRest(t *testing.T) {
	eitherWay(t, func(t *testing.T, r *Reading[time.Time], s *source) {
		r.Rest, r.MaxRest, s.takes = 20, time.Minute, 2*time.Second
		_, _ = r.Since(t.Context(), time.Now())
		last, _ := r.Since(t.Context(), time.Now())
		ended := time.Now()
		if began, _ := r.Since(t.Context(), ended); !began.Equal(last) || time.Since(ended) != 0 {
			t.Errorf("got a read from %v after %v, want the last one at once", began, time.Since(ended))
		}
		Wait(t.Context(), nil, 30*time.Second)
		if began, _ := r.Since(t.Context(), ended); began.Sub(ended) != 40*time.Second {
			t.Errorf("a pause of %v, want 40s", began.Sub(ended))
		}
		ended = time.Now()
		r.ShortenRest()
		if began, _ := r.Since(t.Context(), ended); began.Sub(ended) != longestRest {
			t.Errorf("a shortened pause of %v", began.Sub(ended))
		}
	})
}

// A read in the background fails for all. A caller's read fails only for that caller.
func TestReadingThatFails(t *testing.T) {
	eitherWay(t, func(t *testing.T, r *Reading[time.Time], s *source) {
		broken := errors.New("broken")
		r.Every, s.err = time.Second, broken
		if _, err := r.Recent(t.Context()); !errors.Is(err, broken) {
			t.Errorf("the first caller: %v", err)
		}
		s.err = nil
		if _, err := r.Recent(t.Context()); errors.Is(err, broken) != (r.Go != nil) {
			t.Errorf("the second caller: %v", err)
		}
	})
}

func TestReadingWhoseFirstCallerLeaves(t *testing.T) {
	eitherWay(t, func(t *testing.T, r *Reading[time.Time], s *source) {
		s.takes = time.Minute
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		go func() { _, _ = r.Recent(ctx) }()
		synctest.Wait()
		if _, err := r.Recent(t.Context()); err != nil {
			t.Errorf("the second caller: %v", err)
		}
	})
}

func TestReadingAfterAPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &Reading[int]{Read: func(context.Context) (int, error) { panic("a bug") }}
		func() {
			defer func() { _ = recover() }()
			_, _ = r.Recent(t.Context())
		}()
		r.Read = func(context.Context) (int, error) { return 7, nil }
		if v, err := r.Recent(t.Context()); v != 7 || err != nil {
			t.Errorf("the next caller: %d, %v", v, err)
		}
	})
}
