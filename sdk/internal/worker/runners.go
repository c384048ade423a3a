package worker

// runners are the goroutines that run handlers. One whose handler has returned
// takes the next job that waits; while jobs wait, one more is always about to
// start. So no job waits for the handler of another, and those of handlers that
// return at once share a few goroutines. Guarded by the worker's mutex.
type runners struct {
	waiting []*job
	coming  bool // one is about to start
}

// launch has jobs run (w.mu is held).
func (w *worker) launch(jobs []*job) {
	w.runners.waiting = append(w.runners.waiting, jobs...)
	w.summon()
}

// summon starts a runner for jobs that wait, unless one is about to start (w.mu
// is held).
func (w *worker) summon() {
	if len(w.runners.waiting) > 0 && !w.runners.coming {
		w.runners.coming = true
		go w.work()
	}
}

// work runs jobs until none waits. A handler may end the goroutine: whatever
// waited then has the next runner already.
func (w *worker) work() {
	for j := w.next(true); j != nil; j = w.next(false) {
		j.run()
	}
}

// next takes a job for a runner, which has just started or had one before; nil:
// none waits.
func (w *worker) next(started bool) *job {
	w.mu.Lock()
	defer w.mu.Unlock()
	r := &w.runners
	if started {
		r.coming = false
	}
	for len(r.waiting) > 0 {
		j := r.waiting[0]
		r.waiting[0] = nil
		r.waiting = r.waiting[1:]
		if len(r.waiting) == 0 {
			r.waiting = nil
		}
		if j.running { // else given back before it began
			w.summon()
			return j
		}
	}
	return nil
}
