package api

import (
	"errors"
	"fmt"
	"sync"

	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// holdersSeen is how many of the jobs that fill a resource are looked at.
const holdersSeen = 1000

// waiters knows which handlers are waiting for the end of other work, by their calls of Wait
// at this node. The zero value knows none.
type waiters struct {
	mu    sync.Mutex
	calls map[uid.Job]map[uid.Workflow]int
}

// enter notes that a job's handler waits for something of a workflow, until leave is called.
func (w *waiters) enter(job uid.Job, awaited uid.Workflow) (leave func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.calls == nil {
		w.calls = map[uid.Job]map[uid.Workflow]int{}
	}
	if w.calls[job] == nil {
		w.calls[job] = map[uid.Workflow]int{}
	}
	w.calls[job][awaited]++
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.calls[job][awaited]--
		if w.calls[job][awaited] == 0 {
			delete(w.calls[job], awaited)
		}
		if len(w.calls[job]) == 0 {
			delete(w.calls, job)
		}
	}
}

// waits reports whether a job's handler waits for anything, and whether for a certain workflow.
func (w *waiters) waits(job uid.Job, awaited uid.Workflow) (anything, that bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.calls[job]) > 0, w.calls[job][awaited] > 0
}

// explainHolders says why the jobs that fill a resource may not make room for the job id by themselves.
func (s *jobs) explainHolders(id uid.Job, r dispatch.Resource, add func(code, format string, args ...any)) error {
	if r.Limit.Running <= 0 || r.Running < int(r.Limit.Running) {
		return nil
	}
	holders, err := s.scheduler.Holders(r.Name, holdersSeen)
	if errors.Is(err, ErrNotLeader) {
		return nil
	}
	var overdue, waiting int
	var late, parent string
	for _, h := range holders {
		if h.Overdue {
			overdue++
			if overdue == 1 {
				late = fmt.Sprintf("job %s on worker %q", h.Job, h.Worker)
			}
		}
		anything, this := s.waiters.waits(h.Job, id.Workflow)
		if anything {
			waiting++
		}
		if this {
			parent = h.Job.String()
		}
	}
	switch {
	case overdue == 1:
		add("overdue", "%s has overrun its time limit, and keeps its place at %s until its handler returns; restart that worker to end it", late, r.Name)
	case overdue > 1:
		add("overdue", "%d jobs have overrun their time limits, such as %s, and keep their places at %s until their handlers return; restart their workers to end them", overdue, late, r.Name)
	}
	if parent != "" && waiting == len(holders) {
		add("deadlock", "each job that has a place at %s is itself waiting for other work, and job %s is waiting for this one; raise the limit, or let such jobs continue with Then instead of waiting", r.Name, parent)
	}
	return err
}
