package api

import (
	"context"
	"fmt"
	"sync"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// callingJob names the job of the handler that calls; nil: no handler does.
func callingJob(m *heddlev1.LeaseRef) (*uid.Job, error) {
	if m == nil {
		return nil, nil
	}
	job, err := wire.JobFromBytes(m.GetWorkflowId(), m.GetNode())
	if err != nil {
		return nil, wire.Within("lease", err)
	}
	return &job, nil
}

// checkHandlerMayWait refuses a handler that waits for what cannot end before it (W2): its
// own job, and the batches around it.
func (s *workflowService) checkHandlerMayWait(ctx context.Context, own uid.Job, node dag.ID, isBatch bool) error {
	refuse := func(what string) error {
		return fmt.Errorf("%w: job %s cannot wait for %s, which ends after it", model.ErrRefused, own, what)
	}
	if node == dag.Root {
		return refuse("its own workflow")
	}
	if node == dag.ID(own.Node) {
		return refuse("itself")
	}
	if !isBatch {
		return nil
	}
	j, err := s.reader.Job(ctx, own)
	if err != nil {
		return err
	}
	w, err := s.reader.Workflow(ctx, own.Workflow)
	if err != nil {
		return err
	}
	around := make(map[int32]int32, len(w.GetBatches()))
	for _, b := range w.GetBatches() {
		around[b.GetNode()] = b.GetParent()
	}
	for b := j.GetBatch(); b > 0; b = around[b] {
		if dag.ID(b) == node {
			return refuse("its own batch")
		}
	}
	return nil
}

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
