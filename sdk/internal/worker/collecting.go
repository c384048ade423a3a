package worker

import "github.com/heddle-io/heddle/sdk/internal/attempt"

// collecting tells HandleMany when it would wait for more jobs in vain. The worker's mutex guards it.
type collecting struct {
	// uncollected counts, by kind, the jobs that have a slot and are not in a call. Jobs join a call one by one, and
	// free their slots one by one after it. Calling the handler in between would split the group needlessly.
	uncollected map[string]int
	// full has the open channels of NoteCollected, by kind.
	full map[string]chan struct{}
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
	for kind, full := range w.collecting.full {
		if w.collecting.uncollected[kind] == 0 {
			close(full)
			delete(w.collecting.full, kind)
		}
	}
}
