package flow

// Ending is how a round has ended, as its worker reports it.
type Ending int

const (
	// Stored is not an end: the round stores something, and goes on.
	Stored Ending = iota
	// Parked means that the function has to wait.
	Parked
	// Interrupted means that the attempt has failed or was lost, and is to be repeated.
	Interrupted
	// Succeeded means that the function has returned nil, or Again.
	Succeeded
	// Failed means that the function has returned an error or was stopped, and the undo functions are over.
	Failed
	// Cancelled is Failed for a flow that was cancelled, or that has cancelled itself.
	Cancelled
)

// RoundEnd is what is known of a flow when one of its rounds reports. The engine and sdktest fill it in,
// and both do what Next says.
type RoundEnd struct {
	Ending Ending
	// Outdated is true if the round has missed a write of its flow, so that nothing of it was stored.
	Outdated bool
	// Continues is true if the function has returned Again.
	Continues bool
	// NamesEvents is true if the round says what the flow waits for, and HasAwaitedMail if such a message is there already.
	NamesEvents, HasAwaitedMail bool
	// KnowsOfStop is true if the round has begun after the flow was cancelled or became overdue.
	KnowsOfStop bool

	// HasOpenCalls is true if a child, a batch or a question of the flow has not ended.
	HasOpenCalls bool
	// TopLevel is true if the flow was submitted alone.
	TopLevel bool
	// Paused, Stopping, Overdue and ForceCancelled are the state of the flow behind its lock.
	Paused, Stopping, Overdue, ForceCancelled bool
}

// Action is what becomes of a flow after a report.
type Action int

const (
	// KeepRunning lets the round go on under its lease.
	KeepRunning Action = iota
	// RerunNow makes the flow due for another round, and counts no attempt.
	RerunNow
	// AwaitEvents parks the flow for what the round has named.
	AwaitEvents
	// AwaitChildren parks the flow until one of its open calls ends.
	AwaitChildren
	// Requeue repeats the attempt after its delay, and RequeueNow without one.
	Requeue
	RequeueNow
	// ContinueInPlace lets a flow inside a graph forget its calls, and begin with the arguments of Again.
	ContinueInPlace
	// ContinueAsNewRun ends the run as succeeded, and starts the next one with those arguments.
	ContinueAsNewRun
	// EndSucceeded, EndFailed and EndCancelled move the flow to the history.
	EndSucceeded
	EndFailed
	EndCancelled
)

// Next returns what becomes of the flow. The first case that applies wins.
func (e RoundEnd) Next() Action {
	// As for any job, a final success counts even after a cancel (T5).
	finalSuccess := e.Ending == Succeeded && !e.Outdated && !e.Continues
	forced := e.ForceCancelled && !finalSuccess
	// The cancel could not wake a flow that was running, so a round that has missed it must be followed by another.
	missedStop := e.Stopping && !e.KnowsOfStop

	switch {
	case e.Ending == Stored:
		return KeepRunning
	case forced && e.HasOpenCalls:
		return AwaitChildren
	case forced:
		return EndCancelled
	case e.Outdated:
		return RerunNow
	case e.Ending == Parked && (!e.NamesEvents || e.HasAwaitedMail || missedStop):
		return RerunNow
	case e.Ending == Parked:
		return AwaitEvents
	case e.Ending == Interrupted && missedStop:
		return RequeueNow
	case e.Ending == Interrupted:
		return Requeue
	case e.HasOpenCalls:
		return AwaitChildren
	case finalSuccess:
		return EndSucceeded
	case e.Ending == Cancelled, e.Ending == Failed && e.Stopping && !e.Overdue:
		return EndCancelled
	case e.Ending == Failed:
		return EndFailed
	case e.Stopping || e.Paused:
		return RerunNow // the next round sees the cancel, or waits out the pause
	case e.TopLevel:
		return ContinueAsNewRun
	}
	return ContinueInPlace
}
