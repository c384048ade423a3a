package api

import (
	"maps"
	"sync"
	"time"

	"github.com/heddle-io/heddle/internal/uid"
)

// followGrace is how soon somebody who follows a workflow calls again.
const followGrace = 5 * time.Second

// followedWorkflows remembers the workflows whose progress or log lines are being watched. Workers
// send news of these sooner. The zero value is ready to use.
type followedWorkflows struct {
	mu            sync.Mutex
	followedUntil map[uid.Workflow]time.Time
}

// add notes a call that waits for so long.
func (f *followedWorkflows) add(id uid.Workflow, d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(f.followedUntil, func(_ uid.Workflow, until time.Time) bool { return until.Before(now) })
	if f.followedUntil == nil {
		f.followedUntil = make(map[uid.Workflow]time.Time)
	}
	f.followedUntil[id] = now.Add(d + followGrace)
}

// ids returns the workflows that somebody follows.
func (f *followedWorkflows) ids() (ids [][]byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	for id, until := range f.followedUntil {
		if now.Before(until) {
			ids = append(ids, id[:])
		}
	}
	return ids
}
