package api

import (
	"errors"
	"fmt"
	"sync"

	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// maxHoldersExamined is how many of the jobs that fill a resource are looked at.
const maxHoldersExamined = 1000

// waitingHandlers knows which handlers are waiting for the end of other work, by their calls of Wait
// at this node. The zero value knows none.
type waitingHandlers struct {
	mu        sync.Mutex
	waitCalls map[uid.Job]map[uid.Workflow]int
}

// add notes that a job's handler waits for something of a workflow, until leave is called.
func (w *waitingHandlers) add(job uid.Job, awaited uid.Workflow) (leave func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.waitCalls == nil {
		w.waitCalls = map[uid.Job]map[uid.Workflow]int{}
	}
	if w.waitCalls[job] == nil {
		w.waitCalls[job] = map[uid.Workflow]int{}
	}
	w.waitCalls[job][awaited]++
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.waitCalls[job][awaited]--
		if w.waitCalls[job][awaited] == 0 {
			delete(w.waitCalls[job], awaited)
		}
		if len(w.waitCalls[job]) == 0 {
			delete(w.waitCalls, job)
		}
	}
}

// isWaiting reports whether a job's handler waits for anything, and whether for a certain workflow.
func (w *waitingHandlers) isWaiting(job uid.Job, awaited uid.Workflow) (anything, that bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.waitCalls[job]) > 0, w.waitCalls[job][awaited] > 0
}

// explainHolders says why the jobs that fill a resource may not make room for the job id by themselves.
func (s *jobService) explainHolders(id uid.Job, r dispatch.Resource, add func(code, format string, args ...any)) error {
	if r.Limit.Running <= 0 || r.Running < int(r.Limit.Running) {
		return nil
	}
	holders, err := s.scheduler.Holders(r.Name, maxHoldersExamined)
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
		anything, this := s.waitingHandlers.isWaiting(h.Job, id.Workflow)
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
