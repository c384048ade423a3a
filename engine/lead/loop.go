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
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/postgres/sqlstate"
)

const (
	// The pause between the tries of a failing loop grows from firstPause to maxPause.
	firstPause = 200 * time.Millisecond
	maxPause   = 10 * time.Second
	// maxStaggerWait is how long a loop waits for the first tries of other loops at the start of a reign.
	maxStaggerWait = 500 * time.Millisecond

	// A loop is stuck if all its tries have failed for maxFailingTime, or if one try has shown no progress for
	// maxTimeWithoutProgress.
	maxFailingTime         = 30 * time.Second
	maxTimeWithoutProgress = 2 * commandTimeout
	// maxChoreTime replaces those limits for a chore. One of its statements may work through a huge table, and a backup
	// may lock it out for hours.
	maxChoreTime = 6 * time.Hour
	// loopCheckInterval is how often watchLoops checks for stuck loops.
	loopCheckInterval = 5 * time.Second
)

// loop is one kind of background work that the leader repeats, such as retention. It paces the tries after a
// failure, and records whether they make progress, so that Trouble can name a loop that is stuck. Only one goroutine
// calls try.
type loop struct {
	leader           *Leader
	name             string
	backoff          *pace.Backoff
	releaseSemaphore func() // frees Leader.startSemaphore after the first try; nil if the loop does not hold it

	// The fields below are guarded by loops.mu.
	isChore         bool
	lastProgress    time.Time     // when the running try began or last showed progress; zero between tries
	extraTime       time.Duration // how much longer than usual the running try may go without progress
	failingSince    time.Time     // when the first of the failed tries in a row ended; zero after a success
	lastTryEnded    time.Time
	lastErr         error // the result of the last try
	isLoggedAsStuck bool
}

// loops lists the loops of the present reign.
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

// newStaggeredLoop is newLoop for a loop whose first try comes at once. It waits until no other such loop is in its
// first try, but at most for maxStaggerWait. If all began at the same moment, each would open a connection to
// Postgres that nobody needs afterwards.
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

// asChore marks a loop for which no job waits, and returns it. Such a loop may take much longer before it counts as
// stuck.
func (l *loop) asChore() *loop {
	l.leader.loops.mu.Lock()
	defer l.leader.loops.mu.Unlock()
	l.isChore = true
	return l
}

// try calls work once. If that fails, try sleeps for the backoff and returns failed, so the caller can try again at
// once. stop is true if ctx has ended or the reign is over. try logs the first of several failures in a row, and the
// success that follows them.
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

// recordResult notes that a try has ended with err.
func (l *loop) recordResult(err error) {
	l.leader.loops.mu.Lock()
	defer l.leader.loops.mu.Unlock()
	l.lastProgress = time.Time{}
	l.lastTryEnded = time.Now()
	l.lastErr = err
	if err == nil {
		l.failingSince = time.Time{}
	} else if l.failingSince.IsZero() {
		l.failingSince = l.lastTryEnded
	}
}

// progress notes that the running try has done another part of its work, and so does not hang.
func (l *loop) progress() { l.leader.loops.recordProgress(l.name, 0) }

// recordProgress notes progress for the loop with this name, if a try is running. The try may then take longer than
// usual, by extra, until its next progress.
func (s *loops) recordProgress(name string, extra time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.all {
		if l.name == name && !l.lastProgress.IsZero() {
			l.lastProgress, l.extraTime = time.Now(), extra
		}
	}
}

// removeAll forgets the loops at the end of a reign.
func (s *loops) removeAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = nil
}

// stuckSince returns since when the loop is stuck, and a text for people that says how. The text is empty if the
// loop is not stuck. The caller holds loops.mu.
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
		return l.failingSince, "it fails repeatedly; the leader's log has the error"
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
			trouble = fmt.Sprintf("the leader's background loop %q has made no progress since %s: %s", lp.name, since.UTC().Format(time.RFC3339), how)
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

// logStuckChange writes a log line if the loop has become stuck, or has recovered, since the last call.
func (l *loop) logStuckChange() {
	l.leader.loops.mu.Lock()
	since, how := l.stuckSince()
	wasStuck, err := l.isLoggedAsStuck, l.lastErr
	l.isLoggedAsStuck = how != ""
	l.leader.loops.mu.Unlock()
	switch {
	case how != "" && !wasStuck:
		l.leader.log.Error("a background loop of the leader is making no progress", "loop", l.name, "since", since, "error", cmp.Or(err, errors.New(how)))
	case how == "" && wasStuck:
		l.leader.log.Info("a background loop of the leader is making progress again", "loop", l.name)
	}
}

// repeatEvery calls work at once, and then about every interval until the loop has to stop. After a failure, it only
// waits for the loop's backoff.
func repeatEvery(ctx context.Context, loop *loop, interval time.Duration, work func(context.Context) error) {
	for {
		failed, stop := loop.try(ctx, func() error { return work(ctx) })
		switch {
		case stop:
			return
		case failed:
		case !pace.Wait(ctx, nil, pace.Jitter(interval)):
			return
		}
	}
}
