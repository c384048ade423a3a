package raftsched

import (
	"context"
	"time"

	"github.com/heddle-io/heddle/internal/concurrency/pace"
)

// WriteChecker is an optional part of a Store. With it, the leader starts no job while outcomes cannot be stored.
type WriteChecker interface {
	// CheckWrites commits a small transaction that waits for no job's row. It returns an error if the database does not
	// store outcomes now. It must return when ctx ends.
	CheckWrites(ctx context.Context) error
}

const (
	// writeCheckInterval is the time between two write checks while jobs are starting or the database seems to be down.
	writeCheckInterval = time.Second
	// idleWriteCheckInterval is added to that time otherwise.
	idleWriteCheckInterval = 10 * time.Second
	// writeCheckRetry is the pause after a failed check.
	writeCheckRetry = 250 * time.Millisecond
	// firstWriteCheckTimeout ends a check that hangs, in time for a second one on another connection to prevent a suspension.
	firstWriteCheckTimeout = 2 * time.Second
	// writeCheckTimeout applies to the later checks. It is longer, so that a slow database can pass them.
	writeCheckTimeout = 10 * time.Second
	// suspendAfter is how long checks may fail or hang before dispatch is suspended.
	suspendAfter = 3 * time.Second
)

// watchWrites suspends dispatch while the database does not store outcomes. A grant needs only the Raft log, so the leader
// would otherwise start its whole backlog, and a worker that restarts would lose all of those results.
func (r *reign) watchWrites(checker WriteChecker) {
	for pace.Wait(r.ctx, r.checkWritesSoon, idleWriteCheckInterval) && pace.Wait(r.ctx, nil, writeCheckInterval) {
		r.awaitSuccessfulWrite(checker)
	}
}

// awaitSuccessfulWrite repeats the check until it succeeds or the reign ends. If that takes too long, dispatch is suspended
// meanwhile.
func (r *reign) awaitSuccessfulWrite(checker WriteChecker) {
	results := make(chan error, 1)
	startCheck := func(delay, timeout time.Duration) {
		r.spawn(func() {
			r.sleep(delay)
			ctx, cancel := context.WithTimeout(r.ctx, timeout)
			defer cancel()
			results <- checker.CheckWrites(ctx)
		})
	}
	overdue := time.NewTicker(suspendAfter)
	defer overdue.Stop()
	failures, cause := 0, context.DeadlineExceeded
	r.storedOutcome.Store(false)
	startCheck(0, firstWriteCheckTimeout)
	for {
		select {
		case cause = <-results:
			if cause == nil {
				r.resumeDispatch()
				return
			}
			failures++
			startCheck(writeCheckRetry, writeCheckTimeout)
		case <-overdue.C:
			// While outcomes are still being stored, wait for the result of the second check.
			if stored := r.storedOutcome.Swap(false); !stored || failures > 1 {
				r.suspendDispatch(cause)
			}
		case <-r.ctx.Done():
			return
		}
	}
}

func (r *reign) suspendDispatch(cause error) {
	if r.suspension.Swap(&cause) == nil {
		r.node.cfg.Logger.Warn("dispatch is suspended, because database writes fail or hang", "epoch", r.epoch.Load(), "error", cause)
	}
}

func (r *reign) resumeDispatch() {
	if r.suspension.Swap(nil) != nil {
		r.node.cfg.Logger.Info("dispatch has resumed", "epoch", r.epoch.Load())
		r.post(func(*loop) {}) // the loop ticks after each post
	}
}

func (r *reign) isSuspended() bool { return r.suspension.Load() != nil }

// Suspended returns the error of the WriteChecker for which this leader starts no jobs, or nil. It is
// context.DeadlineExceeded if writes hang. The node stays Ready meanwhile, and accepts heartbeats and reports.
func (n *Node) Suspended() error {
	if r := n.reign.Load(); r != nil {
		if cause := r.suspension.Load(); cause != nil {
			return *cause
		}
	}
	return nil
}
