package heddle

import (
	"fmt"
	"time"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Standing says where an open flow stands, and what it is waiting for.
type Standing struct {
	// Call is the name of the call without its number, so "charge" for "charge#2". It is empty before the flow's first
	// report, while a round is past the call that it has woken from, and for a moment after an upgrade.
	Call string
	// Since is when the call was made. It is zero for a flow that is not due to start yet.
	Since      time.Time
	WaitingFor WaitingFor
	// Undoing is true once the undo functions have begun. Stopping is true after a cancel, and past the deadline.
	Undoing, Stopping bool
	// Error is the first line of the error of a call that is failing, or of a flow that is stuck.
	Error string
}

// WaitingFor says why a flow stands where it does.
type WaitingFor string

// What flows wait for.
const (
	// WaitingForMessage: the flow is at a Receive.
	WaitingForMessage WaitingFor = "message"
	// WaitingForTime: the flow sleeps, or is not due to start yet.
	WaitingForTime WaitingFor = "time"
	// WaitingForJob: a child, a Map or a batch has not ended, or what comes before the flow in its graph.
	WaitingForJob WaitingFor = "job"
	// WaitingForFailingJob: a step, a child or a job in a Map or batch has failed, and will be tried again.
	WaitingForFailingJob WaitingFor = "failing"
	// WaitingForApproval: the flow has asked people.
	WaitingForApproval WaitingFor = "approval"
	// WaitingForRun: the flow is waiting for another run, as at an [Await].
	WaitingForRun WaitingFor = "run"
	// WaitingForFirst: the flow is at a [Flow.First].
	WaitingForFirst WaitingFor = "first"
	// WaitingForWorker: the next round is due or running.
	WaitingForWorker WaitingFor = "worker"
	// WaitingForFix: the flow is stuck.
	WaitingForFix WaitingFor = "fix"
)

func standingOf(m *heddlev1.Standing) *Standing {
	if m == nil {
		return nil
	}
	return &Standing{
		Call: m.GetCall(), Since: timeOf(m.GetSince()), WaitingFor: WaitingFor(flow.WaitingWords[m.GetWaitingFor()]),
		Undoing: m.GetUndoing(), Stopping: m.GetStopping(), Error: m.GetError(),
	}
}

// waitingForCondition returns w as it is sent in a filter, or nil if w is empty.
func waitingForCondition(w WaitingFor) (*heddlev1.WaitingFor, error) {
	known := flow.WaitingForWord(string(w))
	if known == nil && w != "" {
		return nil, fmt.Errorf("waiting for: %q is not something that flows wait for; use a constant such as WaitingForMessage", w)
	}
	return known, nil
}
