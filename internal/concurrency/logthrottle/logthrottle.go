// Package logthrottle keeps what happens again and again from filling a log.
package logthrottle

import (
	"sync"
	"time"
)

const (
	// pause is the time within which the same is not said again.
	pause = time.Minute
	// most is how many things are remembered: strangers may choose what they are.
	most = 100
)

// Log remembers what was said. The zero value is ready; it may be used from
// several goroutines.
type Log struct {
	mu   sync.Mutex
	said map[string]time.Time
}

// News tells whether something has not been said for a minute, and notes that it
// is said now.
func (l *Log) News(what string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if at, known := l.said[what]; known && time.Since(at) < pause {
		return false
	}
	if l.said == nil || len(l.said) >= most {
		l.said = make(map[string]time.Time)
	}
	l.said[what] = time.Now()
	return true
}
