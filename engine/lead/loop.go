package lead

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/internal/sqlstate"
)

const (
	// firstPause and longestPause are between the tries of a loop that fails.
	firstPause = 200 * time.Millisecond
	maxPause   = 10 * time.Second
	// maxStaggerWait is how long a loop waits for others that begin with the reign, too.
	maxStaggerWait = 500 * time.Millisecond

	// A loop is stuck if all its tries have failed for failTime, or if one try has shown no
	// progress for tryTime. That is twice as long as a transaction of a command may take.
	maxFailingTime         = 30 * time.Second
	maxTimeWithoutProgress = 2 * commandTimeout
	// maxChoreTime is the patience with a chore. One of its statements may work through a huge
	// table, and a backup may lock it out for hours.
	maxChoreTime = 6 * time.Hour
	// loopCheckInterval is how often stuck loops are looked for, to log them.
	loopCheckInterval = 5 * time.Second
)

// loop is a work that the leader does again and again. It paces the tries, and knows
// whether they make progress. One goroutine tries.
type loop struct {
	leader           *Leader
	name             string
	backoff          *pace.Backoff
	releaseSemaphore func() // after the first try; nil: nobody waits for it

	// Under the mutex of loops.
	isChore         bool
	lastProgress    time.Time     // when the running try began or last showed progress; zero: none is running
	extraTime       time.Duration // what that try needs beyond the usual
	failingSince    time.Time     // when the first of the failed tries in a row ended; zero: the last one succeeded
	lastTryEnded    time.Time     // when the last of them ended
	lastErr         error         // of the last try
	isLoggedAsStuck bool          // the log says that it is stuck
}

// loops are those of the present reign.
type loops struct {
	mu  sync.Mutex
	all []*loop
}

// newLoop adds a loop to the reign.
func (l *Leader) newLoop(name string) *loop {
	lp := &loop{leader: l, name: name, backoff: pace.NewBackoff(firstPause, maxPause)}
	l.loops.mu.Lock()
	defer l.loops.mu.Unlock()
	l.loops.all = append(l.loops.all, lp)
	return lp
}

// newStaggeredLoop adds a loop that tries at once. With a reign many begin. They take turns: all at
// the same moment, each would open a connection that nobody needs afterwards.
func (l *Leader) newStaggeredLoop(ctx context.Context, name string) *loop {
	lp := l.newLoop(name)
	timeout := time.NewTimer(maxStaggerWait)
	defer timeout.Stop()
	select {
	case l.startSemaphore <- struct{}{}:
		lp.releaseSemaphore = sync.OnceFunc(func() { <-l.startSemaphore })
	case <-timeout.C:
	case <-ctx.Done():
	}
	return lp
}

// asChore marks a loop for which no job waits.
func (l *loop) asChore() *loop {
	l.leader.loops.mu.Lock()
	defer l.leader.loops.mu.Unlock()
	l.isChore = true
	return l
}

// try does the work once. again says that it failed and the pause is over; stop that the
// loop has to end. It logs the first failure in a row, and the end of the row.
func (l *loop) try(ctx context.Context, work func() error) (failed, stop bool) {
	l.leader.loops.mu.Lock()
	l.lastProgress, l.extraTime = time.Now(), 0
	l.leader.loops.mu.Unlock()
	err := work()
	l.recordResult(err)
	if l.releaseSemaphore != nil {
		l.releaseSemaphore()
	}
	if err == nil {
		if l.backoff.Tries() > 0 {
			l.leader.log.Info(l.name+" works again", "tries", l.backoff.Tries()+1)
			l.backoff.Reset()
		}
		return false, ctx.Err() != nil
	}
	if ctx.Err() != nil {
		return false, true
	}
	if errors.Is(err, takeover.ErrFenced) {
		epoch, _ := l.leader.node.Leader()
		l.leader.node.Fenced(epoch)
		return false, true
	}
	if l.backoff.Tries() == 0 {
		l.leader.log.Warn(l.name+" failed, trying again", "error", err)
	}
	return true, !l.backoff.Sleep(ctx.Done())
}

// recordResult takes the result of a try.
func (l *loop) recordResult(err error) {
	l.leader.loops.mu.Lock()
	defer l.leader.loops.mu.Unlock()
	l.lastProgress, l.lastTryEnded, l.lastErr = time.Time{}, time.Now(), err
	if err == nil {
		l.failingSince = time.Time{}
	} else if l.failingSince.IsZero() {
		l.failingSince = l.lastTryEnded
	}
}

// progress says that the running try has done another part of its work.
func (l *loop) progress() { l.leader.loops.recordProgress(l.name, 0) }

// recordProgress is progress, after which the running try of a loop needs extra time.
func (s *loops) recordProgress(name string, extra time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.all {
		if l.name == name && !l.lastProgress.IsZero() {
			l.lastProgress, l.extraTime = time.Now(), extra
		}
	}
}

// removeAll ends the reign.
func (s *loops) removeAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = nil
}

// stuckSince returns since when the loop has made no progress, and how; "" if all is well.
func (l *loop) stuckSince() (since time.Time, how string) {
	failingLimit, progressLimit := maxFailingTime, maxTimeWithoutProgress
	if l.isChore {
		progressLimit = maxChoreTime
		if sqlstate.Of(pg.Code(l.lastErr)).Passes() {
			failingLimit = maxChoreTime
		}
	}
	switch {
	case !l.failingSince.IsZero() && l.lastTryEnded.Sub(l.failingSince) >= failingLimit:
		return l.failingSince, "it fails again and again; the leader's log has the error"
	case !l.lastProgress.IsZero() && time.Since(l.lastProgress) >= progressLimit+l.extraTime:
		return cmp.Or(l.failingSince, l.lastProgress), "it hangs; look for a long statement in pg_stat_activity, or restart this engine"
	}
	return time.Time{}, ""
}

// Trouble returns a sentence that names the leader's loop that has made no progress for the
// longest time. It returns "" if all is well, and on a node that does not lead. It does no I/O.
func (l *Leader) Trouble() string {
	l.loops.mu.Lock()
	defer l.loops.mu.Unlock()
	var first time.Time
	var trouble string
	for _, lp := range l.loops.all {
		if since, how := lp.stuckSince(); how != "" && (trouble == "" || since.Before(first)) {
			first = since
			trouble = fmt.Sprintf("the leader's loop %q has made no progress since %s: %s", lp.name, since.UTC().Format(time.RFC3339), how)
		}
	}
	return trouble
}

// watchLoops logs once that a loop is stuck, and once that it no longer is.
func (l *Leader) watchLoops(ctx context.Context) {
	for pace.Wait(ctx, nil, loopCheckInterval) {
		l.loops.mu.Lock()
		all := slices.Clone(l.loops.all)
		l.loops.mu.Unlock()
		for _, lp := range all {
			lp.logStuckChange()
		}
	}
}

func (l *loop) logStuckChange() {
	l.leader.loops.mu.Lock()
	since, how := l.stuckSince()
	wasStuck, err := l.isLoggedAsStuck, l.lastErr
	l.isLoggedAsStuck = how != ""
	l.leader.loops.mu.Unlock()
	switch {
	case how != "" && !wasStuck:
		l.leader.log.Error("a loop of the leader makes no progress", "loop", l.name, "since", since, "error", cmp.Or(err, errors.New(how)))
	case how == "" && wasStuck:
		l.leader.log.Info("a loop of the leader makes progress again", "loop", l.name)
	}
}
