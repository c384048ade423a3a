package api

import (
	"maps"
	"sync"
	"time"

	"github.com/heddle-io/heddle/internal/uid"
)

// callAgain is how soon somebody who follows a workflow calls again.
const callAgain = 5 * time.Second

// followers remembers the workflows whose progress or log lines are being watched. Workers
// send news of these sooner. The zero value is ready to use.
type followers struct {
	mu    sync.Mutex
	until map[uid.Workflow]time.Time
}

// look notes a call that waits for so long.
func (f *followers) look(id uid.Workflow, d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(f.until, func(_ uid.Workflow, until time.Time) bool { return until.Before(now) })
	if f.until == nil {
		f.until = make(map[uid.Workflow]time.Time)
	}
	f.until[id] = now.Add(d + callAgain)
}

// all returns the workflows that somebody follows.
func (f *followers) all() (ids [][]byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	for id, until := range f.until {
		if now.Before(until) {
			ids = append(ids, id[:])
		}
	}
	return ids
}
