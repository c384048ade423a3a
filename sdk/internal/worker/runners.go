package worker

import "github.com/heddle-io/heddle/internal/concurrency/pace"

// runners has the state of the goroutines that run handlers. The worker's mutex guards it.
//
// A runner whose handler has returned takes the next waiting job. While jobs wait, one more runner is always starting.
// So no job waits for the handler of another, and handlers that return at once share a few goroutines.
type runners struct {
	waiting       []*job
	oneIsStarting bool // a goroutine was started, and has not taken its first job yet
}

// startJobs passes jobs to the runners. The caller holds w.mu.
func (w *worker) startJobs(jobs []*job) {
	w.runners.waiting = append(w.runners.waiting, jobs...)
	w.ensureRunner()
}

// ensureRunner starts a runner if jobs are waiting, unless one is starting already. The caller holds w.mu.
func (w *worker) ensureRunner() {
	if len(w.runners.waiting) > 0 && !w.runners.oneIsStarting {
		w.runners.oneIsStarting = true
		go w.runJobs()
	}
}

// runJobs is a runner: it runs jobs until none is waiting. A handler may end its goroutine with runtime.Goexit.
// That strands no job, because nextJob has started another runner for those that were waiting.
func (w *worker) runJobs() {
	pace.GrowStack()
	for isNewRunner := true; ; isNewRunner = false {
		j := w.nextJob(isNewRunner)
		if j == nil {
			return
		}
		j.run()
	}
}

// nextJob takes a waiting job for a runner, or returns nil if there is none.
func (w *worker) nextJob(isNewRunner bool) *job {
	w.mu.Lock()
	defer w.mu.Unlock()
	r := &w.runners
	if isNewRunner {
		r.oneIsStarting = false
	}
	for len(r.waiting) > 0 {
		j := r.waiting[0]
		r.waiting[0] = nil
		r.waiting = r.waiting[1:]
		if len(r.waiting) == 0 {
			r.waiting = nil
		}
		if j.running { // otherwise the stopping worker has given it back before its handler began
			w.ensureRunner()
			return j
		}
	}
	return nil
}
