package model

import (
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// A node that waits for a signal, a decision or a time is a job that no worker gets: its route
// stands before all others, where the dispatcher does not look. It is due when its time is
// over, and ends then.
const (
	// WaitQueue is in no list of queues.
	WaitQueue = "heddle.wait"
	// KindSignal waits for a signal, whose name is in its arguments.
	KindSignal = "heddle.signal"
	// KindApproval waits for somebody's decision. Its arguments are the question, as JSON.
	KindApproval = "heddle.approval"
	// KindSleep waits for its time.
	KindSleep = "heddle.sleep"

	RouteSignal   = -1
	RouteSleep    = -2
	RouteApproval = -3

	// WaitPriority is that of all waits, so that the ready index has them by their time.
	WaitPriority = 1
)

// AwaitsSignal reports whether the jobs of a route are ended by signals. Decisions are signals.
func AwaitsSignal(route int32) bool { return route == RouteSignal || route == RouteApproval }

// Never is when a wait without a limit is due.
var Never = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)

// Signalled is what has become of the node that a signal was sent to.
type Signalled struct {
	State heddlev1.State // blocked: it has not been reached, and will take the signal
	Error string
	// NotTaken: another signal counts, or none.
	NotTaken bool
}

// Signal is what ends a wait.
type Signal struct {
	// Name of the signal; empty: any.
	Name  string
	Value []byte
	// Reject is why the node fails; empty: it succeeds.
	Reject string
	// Decided: Value answers the question of an approval.
	Decided bool
	// Link is the hash of the link by which somebody decided; nil: none.
	Link []byte
}
