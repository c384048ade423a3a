package heddle

import (
	"fmt"
	"time"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Standing describes the current position of an unfinished flow, and what the flow is waiting for.
type Standing struct {
	// Call is the name of the current call without its number, such as "charge" for "charge#2". It is empty before the
	// flow first reports its position, while the function is running after it woke from a call, and briefly after an
	// upgrade.
	Call string
	// Since is when the call was made. It is zero for a flow that is not due to start yet.
	Since      time.Time
	WaitingFor WaitingFor
	// Undoing is true once the undo functions have started. Stopping is true if the flow was cancelled or is past its
	// deadline.
	Undoing, Stopping bool
	// Error is the first line of the error message, if the current call is failing or the flow is stuck.
	Error string
}

// WaitingFor identifies what a flow is waiting for.
type WaitingFor string

// The values of [WaitingFor].
const (
	// WaitingForMessage means that the flow is at a Receive.
	WaitingForMessage WaitingFor = "message"
	// WaitingForTime means that the flow is sleeping, or is not due to start yet.
	WaitingForTime WaitingFor = "time"
	// WaitingForJob means that the flow is waiting for a child, a Map, a batch, or its parent nodes in a workflow.
	WaitingForJob WaitingFor = "job"
	// WaitingForFailingJob means that a step, a child or a job in a Map or batch has failed, and will be tried again.
	WaitingForFailingJob WaitingFor = "failing"
	// WaitingForApproval means that the flow is waiting for a person to answer an approval.
	WaitingForApproval WaitingFor = "approval"
	// WaitingForRun means that the flow is waiting for another run, as at an [Await].
	WaitingForRun WaitingFor = "run"
	// WaitingForFirst means that the flow is at a [Flow.First].
	WaitingForFirst WaitingFor = "first"
	// WaitingForWorker means that the flow's next replay is due or running.
	WaitingForWorker WaitingFor = "worker"
	// WaitingForFix means that the flow is stuck.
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
