package worker

import (
	"time"

	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// shortJobTime is how long a job of another kind is expected to free its slot soon. A backlog of short jobs fills the
// worker after every poll, and would otherwise reduce each group to the jobs of one poll.
const shortJobTime = 100 * time.Millisecond

// collecting tells HandleMany when it would wait for more jobs in vain. The worker's mutex guards it.
type collecting struct {
	// uncollected counts, by kind, the jobs that have a slot and are not in a call. Jobs join a call one by one, and
	// free their slots one by one after it. Calling the handler in between would split the group needlessly.
	uncollected map[string]int
	// full has the open channels of NoteCollected, by kind.
	full map[string]chan struct{}
	// lastStart has the time at which each kind last got a slot.
	lastStart map[string]time.Time
	// recheck is the timer that waits for shortJobTime to pass, or nil.
	recheck *time.Timer
}

func newCollecting() collecting {
	return collecting{uncollected: map[string]int{}, full: map[string]chan struct{}{}, lastStart: map[string]time.Time{}}
}

// waitForShortJobs returns how much longer a kind should wait for the slots of other kinds.
func (c *collecting) waitForShortJobs(kind string) (wait time.Duration) {
	for other, start := range c.lastStart {
		if other != kind && c.uncollected[other] > 0 {
			wait = max(wait, shortJobTime-time.Since(start))
		}
	}
	return wait
}

// add counts a job that has a slot. It may be called repeatedly.
func (c *collecting) add(j *job) {
	if j.running && !j.isUncollected {
		j.isUncollected = true
		c.uncollected[j.Lease.GetKind()]++
	}
}

// remove stops counting a job. It may be called repeatedly.
func (c *collecting) remove(j *job) {
	if j.isUncollected {
		j.isUncollected = false
		c.uncollected[j.Lease.GetKind()]--
	}
}

var _ attempt.CollectingBackend = (*job)(nil)

// NoteCollected implements attempt.CollectingBackend.
func (j *job) NoteCollected() <-chan struct{} {
	w := j.session.w
	w.mu.Lock()
	defer w.mu.Unlock()
	w.collecting.remove(j)
	full := w.collecting.full[j.Lease.GetKind()]
	if full == nil {
		full = make(chan struct{})
		w.collecting.full[j.Lease.GetKind()] = full
	}
	w.wakeCollectedIfFull()
	return full
}

// NoteCallEnded implements attempt.CollectingBackend.
func (j *job) NoteCallEnded() {
	w := j.session.w
	w.mu.Lock()
	defer w.mu.Unlock()
	w.collecting.add(j)
}

// wakeCollectedIfFull closes the channels of the kinds that can collect no more jobs. The caller holds w.mu.
func (w *worker) wakeCollectedIfFull() {
	if w.slots.used < w.cfg.Slots {
		return
	}
	c := &w.collecting
	for kind, full := range c.full {
		switch wait := c.waitForShortJobs(kind); {
		case c.uncollected[kind] > 0:
		case wait == 0:
			close(full)
			delete(c.full, kind)
		case c.recheck == nil:
			c.recheck = time.AfterFunc(wait, func() {
				w.mu.Lock()
				defer w.mu.Unlock()
				c.recheck = nil
				w.wakeCollectedIfFull()
			})
		}
	}
}
