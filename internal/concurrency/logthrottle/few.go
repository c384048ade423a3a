package logthrottle

import (
	"sync"
	"time"
)

// Few lets the first few of each kind of thing be said within a minute, and
// counts the rest. The zero value is ready; it may be used from several
// goroutines.
type Few struct {
	mu    sync.Mutex
	kinds map[string]*minute
}

// minute is what was said of one kind since a time.
type minute struct {
	since      time.Time
	said, left int
}

// perMinute is how often the same kind of thing is said within a minute.
const perMinute = 10

// Turn is what a caller of Say may do.
type Turn struct {
	// Say it, or leave it out.
	Say bool
	// Left is how many were left out before this one.
	Left int
	// Quiet is how long others will be left out from now on; zero if this was not
	// the last one.
	Quiet time.Duration
}

// Say tells whether something of this kind may be said.
func (f *Few) Say(kind string) Turn {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	m := f.kinds[kind]
	if m == nil {
		if f.kinds == nil || len(f.kinds) >= most {
			f.kinds = make(map[string]*minute)
		}
		m = &minute{since: now}
		f.kinds[kind] = m
	}
	if now.Sub(m.since) >= pause {
		m.since, m.said = now, 0
	}
	if m.said >= perMinute {
		m.left++
		return Turn{}
	}
	m.said++
	t := Turn{Say: true, Left: m.left}
	m.left = 0
	if m.said == perMinute {
		t.Quiet = pause - now.Sub(m.since)
	}
	return t
}
