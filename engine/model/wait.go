package model

import (
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
	"github.com/heddle-io/heddle/internal/uid"
)

// A wait for a signal, a decision, another run or a time is stored as a job that no worker gets. Its route is negative, and the
// dispatcher does not read those. The job is due when its time is over, and the leader ends it then.
const (
	// WaitQueue is the queue of all waits. Lists of queues do not show it.
	WaitQueue = "heddle.wait"
	// KindSignal waits for a signal, whose name is in its arguments.
	KindSignal = builtin.SignalKind
	// KindApproval waits for somebody's decision. Its arguments are the question, as JSON.
	KindApproval = builtin.ApprovalKind
	// KindSleep waits for a time.
	KindSleep = builtin.SleepKind
	// KindEnded waits for the end of another run. Its arguments name that, as JSON.
	KindEnded = builtin.EndedKind

	// These are the routes of those kinds.
	RouteSignal   = -1
	RouteSleep    = -2
	RouteApproval = -3
	RouteEnded    = -4

	// WaitPriority is the priority of all waits. As they all have the same, the index of ready jobs sorts them by
	// time.
	WaitPriority = 1
)

// AwaitsSignal reports whether the jobs of a route are ended by signals. Decisions are signals.
func AwaitsSignal(route int32) bool { return route == RouteSignal || route == RouteApproval }

// Never is the time at which a wait without a time limit is due.
var Never = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)

// Signalled is what has become of the node that a signal was sent to.
type Signalled struct {
	// State is the state of the wait afterwards. If it is blocked, the signal is kept until the wait is reached.
	State heddlev1.State
	Error string // why the wait has failed, if it has
	// NotTaken is true if the signal had no effect, because an earlier one counts or the wait has ended without one.
	NotTaken bool
}

// Signal is what ends a wait.
type Signal struct {
	// Name must be the signal that the wait is for. If it is empty, it fits any wait.
	Name  string
	Value []byte
	// Reject is the error with which the wait fails. If it is empty, the wait succeeds.
	Reject string
	// Decided is true if Value is a decision on the question of an approval.
	Decided bool
	// Link is the hash of the link through which somebody has decided, or nil.
	Link []byte
	// Audit is set if the signal is the decision of an approval.
	Audit *DecisionAudit
}

// DecisionAudit is what the audit log says about the decision of an approval.
type DecisionAudit struct {
	Action, Author string
	// Answer is "yes" or "no". Only this part of the entry's note outlives the run.
	Answer string
	// Subject names the question, and the approver if that is not the author.
	Subject string
	// Remark is the approver's note, or the reason for a rejection.
	Remark string
}

// Target is the run, or the node of a run, for whose end a wait is waiting.
type Target struct {
	ID     uid.Job // its node is 0 unless the target is named by its number
	Unique string  // if not empty, it takes the place of ID
	Path   string
	Reach  []byte // the encoded heddle.v1.TargetReach of a restricted caller, or nil
}
