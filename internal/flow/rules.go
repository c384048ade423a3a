package flow

// Rule names one of the safeguards that keep a flow correct through releases, cancels and crashes. The code of each
// asks Applies, so that TestDrawnFlowsNeedEveryRule can switch it off and show that the tests would notice its loss.
type Rule int

// DESIGN.md explains the rules under "Releases".
const (
	_ Rule = iota

	// UndosAreOwed makes a flow stuck if its code registers fewer undo functions than it has stored.
	UndosAreOwed
	// UndosAreStoredBeforeSteps stores new undo functions before a step runs, so that a crash cannot lose them.
	UndosAreStoredBeforeSteps
	// UndosKeepTheirNumber makes a flow stuck if its undo functions change after the undoing has begun.
	UndosKeepTheirNumber
	// UndosHaveOwnAnswers keeps the calls of undo functions apart from those of the flow's function.
	UndosHaveOwnAnswers
	// MovedUndosAreUnsure marks a flow unsure if its undo functions were registered at other places than before.
	MovedUndosAreUnsure
	// UndosOfFailedRoundsCount marks a flow unsure if a failed round has registered more undo functions than were stored.
	UndosOfFailedRoundsCount
	// StoppingMakesNoCalls ends a halted function at its first new call.
	StoppingMakesNoCalls
	// CancelEndsStuckFlows lets a halted function stop where its code fails, instead of staying stuck.
	CancelEndsStuckFlows
	// NextRunCountsAsBegun treats the run that Again starts as begun, even before its first round.
	NextRunCountsAsBegun
	// ForceIsMarked gives the mark "undo skipped" to a flow with undo functions that is ended by force.
	ForceIsMarked
	// FailedUndoIsMarked gives the mark "undo failed" to a flow whose undo function has returned an error.
	FailedUndoIsMarked
	// UnreachedWorkIsUnsure marks a flow unsure if its last round did not reach a stored step or child.
	UnreachedWorkIsUnsure
	// LostWorkIsUnsure marks a flow unsure if an attempt was lost or timed out.
	LostWorkIsUnsure
	// RejectionsAreFinal makes a flow stuck if its code accepts a message that it has rejected before.
	RejectionsAreFinal
	// AcceptancesAreFinal makes a flow stuck if its code rejects a message that it has accepted before.
	AcceptancesAreFinal
	// RetryUnbindsReplies lets a flow give another reply if a retry has forgotten the calls that led to the first.
	RetryUnbindsReplies
	// RenamesAreNoticed makes a flow stuck if a field of a stored value seems to have been renamed.
	RenamesAreNoticed
	// OnlyNewGapsCount ignores the missing and extra fields that a value already had when the flow first read it.
	OnlyNewGapsCount
	// LateWorkKeepsTheClock keeps a late step or child from moving the flow's time.
	LateWorkKeepsTheClock
	// LateCallsAreNotAhead keeps a late call from counting as one that lies ahead.
	LateCallsAreNotAhead
	// StrictRefusesLateCalls makes a strict flow stuck instead of making a late call.
	StrictRefusesLateCalls
	// StrictStoresStepsFirst stores each step of a strict flow before it begins.
	StrictStoresStepsFirst
	// SinceMakesStrict makes a flow strict once it has taken the new branch of a Since.
	SinceMakesStrict
	// RejectionsOfTakesAreFinal is RejectionsAreFinal for the messages that Take has returned.
	RejectionsOfTakesAreFinal
	// TagsNeverGoBack keeps a replay from replacing the stored tags with earlier ones.
	TagsNeverGoBack
	// UndosWaitForStoredCalls runs no undo function until the flow's function has got back to its stored calls.
	UndosWaitForStoredCalls
	// InterruptedWorkIsUnsure marks a flow unsure if a step or child was cancelled while it was running.
	InterruptedWorkIsUnsure
	// AnyMessageWakes wakes a parked flow even for a signal that it is not waiting for.
	AnyMessageWakes
	// BranchesDoNotMix makes a flow stuck if its code skips the marker of a Since, and passes over a call that was made with it.
	BranchesDoNotMix
	// SinceFollowsStoredWork makes a stored Since false if a worker of the older release has done the work of its old branch.
	SinceFollowsStoredWork

	// The remaining rules are those of versioned kinds. TestDeploysNeedEveryRule switches them off.

	// UnknownChangesAreDeclined leaves a flow to newer code if it has the marker of a Since that its versioned kind does not list.
	UnknownChangesAreDeclined
	// UnknownFieldsAreDeclined leaves work to newer code if a versioned value has a field that is neither in its type nor listed.
	UnknownFieldsAreDeclined
	// DeclinesOutlastCancels declines a flow with an unknown change even after a cancel, so that old code does not undo it.
	DeclinesOutlastCancels
	// MarkersBindAtOnce declines a flow with an unknown marker even if no step or child follows that marker yet.
	MarkersBindAtOnce
	// VersioningKeepsOldBranches keeps a flow on an old branch that a worker took before the kind became versioned.
	VersioningKeepsOldBranches
	// DeclinedJobsKeepAttempts snoozes a declined job instead of failing its attempt.
	DeclinedJobsKeepAttempts

	// EndOfRules is the number after the last rule.
	EndOfRules
)

// SwitchedOff is the rule that does not apply, or zero. Only a test that runs alone may set it.
var SwitchedOff Rule

// Applies reports whether the rule is in force. It always is, except in that test.
func (r Rule) Applies() bool { return r != SwitchedOff }
