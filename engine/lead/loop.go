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
	firstPause   = 200 * time.Millisecond
	longestPause = 10 * time.Second
	// turnTime is how long a loop waits for others that begin with the reign, too.
	turnTime = 500 * time.Millisecond

	// A loop is stuck if all its tries have failed for failTime, or if one try has shown no
	// progress for tryTime. That is twice as long as a transaction of a command may take.
	failTime = 30 * time.Second
	tryTime  = 2 * commandTime
	// choreTime is the patience with a chore. One of its statements may work through a huge
	// table, and a backup may lock it out for hours.
	choreTime = 6 * time.Hour
	// loopCheck is how often stuck loops are looked for, to log them.
	loopCheck = 5 * time.Second
)

// loop is a work that the leader does again and again. It paces the tries, and knows
// whether they make progress. One goroutine tries.
type loop struct {
	w     *Leader
	what  string
	pause *pace.Backoff
	tried func() // after the first try; nil: nobody waits for it

	// Under the mutex of loops.
	chore    bool
	moved    time.Time     // when the running try began or last showed progress; zero: none is running
	extra    time.Duration // what that try needs beyond the usual
	failing  time.Time     // when the first of the failed tries in a row ended; zero: the last one succeeded
	failed   time.Time     // when the last of them ended
	err      error         // of the last try
	reported bool          // the log says that it is stuck
}

// loops are those of the present reign.
type loops struct {
	mu  sync.Mutex
	all []*loop
}

// loop adds a loop to the reign.
func (w *Leader) loop(what string) *loop {
	l := &loop{w: w, what: what, pause: pace.NewBackoff(firstPause, longestPause)}
	w.loops.mu.Lock()
	defer w.loops.mu.Unlock()
	w.loops.all = append(w.loops.all, l)
	return l
}

// begin adds a loop that tries at once. With a reign many begin. They take turns: all at
// the same moment, each would open a connection that nobody needs afterwards.
func (w *Leader) begin(ctx context.Context, what string) *loop {
	l := w.loop(what)
	late := time.NewTimer(turnTime)
	defer late.Stop()
	select {
	case w.turn <- struct{}{}:
		l.tried = sync.OnceFunc(func() { <-w.turn })
	case <-late.C:
	case <-ctx.Done():
	}
	return l
}

// asChore marks a loop for which no job waits.
func (l *loop) asChore() *loop {
	l.w.loops.mu.Lock()
	defer l.w.loops.mu.Unlock()
	l.chore = true
	return l
}

// try does the work once. again says that it failed and the pause is over; stop that the
// loop has to end. It logs the first failure in a row, and the end of the row.
func (l *loop) try(ctx context.Context, work func() error) (again, stop bool) {
	l.w.loops.mu.Lock()
	l.moved, l.extra = time.Now(), 0
	l.w.loops.mu.Unlock()
	err := work()
	l.note(err)
	if l.tried != nil {
		l.tried()
	}
	if err == nil {
		if l.pause.Tries() > 0 {
			l.w.log.Info(l.what+" works again", "tries", l.pause.Tries()+1)
			l.pause.Reset()
		}
		return false, ctx.Err() != nil
	}
	if ctx.Err() != nil {
		return false, true
	}
	if errors.Is(err, takeover.ErrFenced) {
		epoch, _ := l.w.node.Leader()
		l.w.node.Fenced(epoch)
		return false, true
	}
	if l.pause.Tries() == 0 {
		l.w.log.Warn(l.what+" failed, trying again", "error", err)
	}
	return true, !l.pause.Sleep(ctx.Done())
}

// note takes the result of a try.
func (l *loop) note(err error) {
	l.w.loops.mu.Lock()
	defer l.w.loops.mu.Unlock()
	l.moved, l.failed, l.err = time.Time{}, time.Now(), err
	if err == nil {
		l.failing = time.Time{}
	} else if l.failing.IsZero() {
		l.failing = l.failed
	}
}

// progress says that the running try has done another part of its work.
func (l *loop) progress() { l.w.loops.allow(l.what, 0) }

// allow is progress, after which the running try of a loop needs extra time.
func (s *loops) allow(what string, extra time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.all {
		if l.what == what && !l.moved.IsZero() {
			l.moved, l.extra = time.Now(), extra
		}
	}
}

// forget ends the reign.
func (s *loops) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = nil
}

// stuck returns since when the loop has made no progress, and how; "" if all is well.
func (l *loop) stuck() (since time.Time, how string) {
	forFailures, forTry := failTime, tryTime
	if l.chore {
		forTry = choreTime
		if sqlstate.Of(pg.Code(l.err)).Passes() {
			forFailures = choreTime
		}
	}
	switch {
	case !l.failing.IsZero() && l.failed.Sub(l.failing) >= forFailures:
		return l.failing, "it fails again and again; the leader's log has the error"
	case !l.moved.IsZero() && time.Since(l.moved) >= forTry+l.extra:
		return cmp.Or(l.failing, l.moved), "it hangs; look for a long statement in pg_stat_activity, or restart this engine"
	}
	return time.Time{}, ""
}

// Trouble returns a sentence that names the leader's loop that has made no progress for the
// longest time. It returns "" if all is well, and on a node that does not lead. It does no I/O.
func (w *Leader) Trouble() string {
	w.loops.mu.Lock()
	defer w.loops.mu.Unlock()
	var first time.Time
	var trouble string
	for _, l := range w.loops.all {
		if since, how := l.stuck(); how != "" && (trouble == "" || since.Before(first)) {
			first = since
			trouble = fmt.Sprintf("the leader's loop %q has made no progress since %s: %s", l.what, since.UTC().Format(time.RFC3339), how)
		}
	}
	return trouble
}

// watchLoops logs once that a loop is stuck, and once that it no longer is.
func (w *Leader) watchLoops(ctx context.Context) {
	for pace.Wait(ctx, nil, loopCheck) {
		w.loops.mu.Lock()
		all := slices.Clone(w.loops.all)
		w.loops.mu.Unlock()
		for _, l := range all {
			l.report()
		}
	}
}

func (l *loop) report() {
	l.w.loops.mu.Lock()
	since, how := l.stuck()
	was, err := l.reported, l.err
	l.reported = how != ""
	l.w.loops.mu.Unlock()
	switch {
	case how != "" && !was:
		l.w.log.Error("a loop of the leader makes no progress", "loop", l.what, "since", since, "error", cmp.Or(err, errors.New(how)))
	case how == "" && was:
		l.w.log.Info("a loop of the leader makes progress again", "loop", l.what)
	}
}
