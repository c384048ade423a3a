package advice

import "fmt"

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
)

// Waiting returns the code and the text of the reason why a node is waiting for its blocker.
func Waiting(waiter, blocker string, relation Blocker) (code, text string) {
	const untilEnd = "; the wait ends when %[2]s finishes or is cancelled"
	code, format := "upstream", "%[1]s is waiting for %[2]s, which is upstream of it and has not finished"+untilEnd
	switch relation {
	case BlockerUpstream:
	case BlockerHeld:
		format = "%[1]s is waiting until %[2]s, which failed and waits for a decision, is retried, cancelled or given up"
	case BlockerRetried:
		format = "%[1]s is waiting for %[2]s to finish its retry, and will be skipped if that retry succeeds" + untilEnd
	case BlockerCompensation:
		code, format = "compensation", "%[1]s is waiting for %[2]s, because its failure branch finishes first; to end the wait, cancel %[2]s"
	case BlockerMember:
		code, format = "compensation", "%[1]s will be skipped once %[2]s has finished; to end the wait, cancel %[2]s"
	case BlockerSelf:
		return "compensation", waiter + " is about to be skipped after a repair"
	}
	return code, fmt.Sprintf(format, waiter, blocker)
}

// SkippedWithBranch says that a node was skipped because the node whose failure it follows has succeeded after all.
// verb is "was skipped" or "is being skipped".
func SkippedWithBranch(subject, verb, repaired string) string {
	return fmt.Sprintf("%[1]s %[2]s after a repair: it is in the failure branch of %[3]s, but %[3]s succeeded", subject, verb, repaired)
}
