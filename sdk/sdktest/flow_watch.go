package sdktest

import (
	"crypto/sha256"
	"fmt"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// serveNextPublished runs the jobs that Drain would run, until a flow's state is not the one that the caller has seen.
func (e *Engine) serveNextPublished(req *heddlev1.ProgressServicePublishedRequest) (*heddlev1.ProgressServicePublishedResponse, error) {
	if err := e.refuseIfQueued(req.GetWorkflowId()); err != nil {
		return nil, err
	}
	for n := 0; ; n++ {
		r, node, err := e.recipientOf(&heddlev1.PostRequest{WorkflowId: req.GetWorkflowId(), Path: req.GetPath()})
		if err != nil {
			return nil, err
		}
		state := r.jobs[node].flow.published
		outcome := heddlev1.Outcome(r.sim.Node(node).Outcome)
		if seen := fmt.Sprint(sha256.Sum256(state), outcome); seen != req.GetSeen() {
			return &heddlev1.ProgressServicePublishedResponse{WorkflowId: r.ID(), Published: state != nil, State: state, Outcome: outcome, Seen: seen}, nil
		}
		q := e.next()
		if q == nil || len(e.retries) == 0 && (*q)[0].due.After(e.now) {
			return nil, idleError{fmt.Errorf("sdktest: the state does not change, because %s; post a message or call Advance inside the watch loop, or exit the loop", r.explain(node)[0].Text)}
		}
		e.step(q, n)
	}
}
