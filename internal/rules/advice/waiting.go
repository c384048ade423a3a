package advice

import (
	"cmp"
	"fmt"
)

// Blocker says how the node for which a waiter waits is related to that waiter.
type Blocker int

const (
	// BlockerUpstream is unfinished work upstream.
	BlockerUpstream Blocker = iota
	// BlockerHeld has failed with HoldOnFailure.
	BlockerHeld
	// BlockerRetried is a retried node whose failure branch contains the waiter.
	BlockerRetried
	// BlockerCompensation is work in progress in the waiter's failure branch.
	BlockerCompensation
	// BlockerMember is work in progress inside the waiter, which is an obsolete batch.
	BlockerMember
	// BlockerSelf is the waiter itself: an obsolete batch that is still resuming its stopped members.
	BlockerSelf
	// BlockerOnTrial has finished in the trial of a bulk retry, which has not ended yet.
	BlockerOnTrial
)

// Wait describes a node that is waiting for its blocker. The names are ready for use in a sentence.
type Wait struct {
	Waiter, Blocker string
	Relation        Blocker
	// CanTrigger says that the blocker is a job in backoff, or is scheduled for later.
	CanTrigger bool
	// BranchBatch is the outermost batch around the blocker in the waiter's failure branch, or empty if there is none.
	// Cancelling only the blocker would move the wait to the next member of that batch.
	BranchBatch string
}

// Reason returns the code and the text of the reason for the wait. It does not advise cancelling upstream work, because
// the waiter would then run without its input, or be skipped.
func (w Wait) Reason() (code, text string) {
	code, format := "upstream", "%[1]s is waiting for %[2]s, which is upstream of it and has not finished"
	switch w.Relation {
	case BlockerUpstream:
	case BlockerHeld:
		format = "%[1]s is waiting until %[2]s, which failed and waits for a decision, is retried, cancelled or resolved (given up)"
	case BlockerRetried:
		format = "%[1]s is waiting for %[2]s to finish its retry, and will be skipped if that retry succeeds"
	case BlockerCompensation:
		code, format = "compensation", "%[1]s is waiting for %[2]s, because its failure branch finishes first"
	case BlockerMember:
		code, format = "compensation", "%[1]s will be skipped once %[2]s has finished"
	case BlockerOnTrial:
		code, format = "trial", `%[1]s is waiting for the trial of a bulk retry, which includes %[2]s; "heddle operation list" shows its progress`
	case BlockerSelf:
		return "compensation", w.Waiter + " is about to be skipped after a repair"
	}
	text = fmt.Sprintf(format, w.Waiter, w.Blocker)
	if w.CanTrigger {
		text += fmt.Sprintf(`; to run %s now, use "heddle trigger"`, w.Blocker)
	}
	if code == "compensation" {
		text += fmt.Sprintf("; cancelling %s ends the wait for it, but leaves the compensation unfinished", cmp.Or(w.BranchBatch, w.Blocker))
	}
	return code, text
}

// SkippedWithBranch says that a node was skipped because the node whose failure it follows has succeeded after all.
// verb is "was skipped" or "is being skipped".
func SkippedWithBranch(subject, verb, repaired string) string {
	return fmt.Sprintf("%[1]s %[2]s after a repair: it is in the failure branch of %[3]s, but %[3]s succeeded", subject, verb, repaired)
}
