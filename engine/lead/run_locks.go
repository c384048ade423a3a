package lead

import (
	"context"
	"sync"

	"github.com/heddle-io/heddle/internal/uid"
)

// runLocks has a mutex for each run. The zero value is ready to use.
type runLocks struct {
	mu    sync.Mutex
	byRun map[uid.Workflow]*runLock
}

type runLock struct {
	held  chan struct{}
	users int // the holder and those who wait; guarded by runLocks.mu
}

// lock waits until it holds the mutex of a run, or ctx ends.
func (locks *runLocks) lock(ctx context.Context, run uid.Workflow) (unlock func(), err error) {
	lock := locks.addUsers(run, 1)
	select {
	case lock.held <- struct{}{}:
		return func() {
			<-lock.held
			locks.addUsers(run, -1)
		}, nil
	case <-ctx.Done():
		locks.addUsers(run, -1)
		return nil, ctx.Err()
	}
}

// addUsers returns the lock of a run, which exists only while it has users.
func (locks *runLocks) addUsers(run uid.Workflow, delta int) *runLock {
	locks.mu.Lock()
	defer locks.mu.Unlock()
	if locks.byRun == nil {
		locks.byRun = map[uid.Workflow]*runLock{}
	}
	lock := locks.byRun[run]
	if lock == nil {
		lock = &runLock{held: make(chan struct{}, 1)}
		locks.byRun[run] = lock
	}
	lock.users += delta
	if lock.users == 0 {
		delete(locks.byRun, run)
	}
	return lock
}
