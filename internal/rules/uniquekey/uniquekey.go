// Package uniquekey decides what becomes of a submission whose unique key another run holds. The engine and sdktest
// both gather the facts, and ask here. It starts no goroutine.
package uniquekey

import (
	"fmt"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// WorkOf says what a submission starts, such as "job send" or "workflow campaign". Only the same work can join a run.
func WorkOf(s *heddlev1.Submission) string {
	switch {
	case s.GetJob() != nil:
		return "job " + s.GetJob().GetKind()
	case s.GetFlow() != nil:
		return "flow " + s.GetFlow().GetKind()
	}
	return "workflow " + s.GetName()
}

// Conflict is a submission that has met the holder of its key. Unless it is refused, replaces the holder or has to wait,
// it joins the holder.
type Conflict struct {
	OnConflict heddlev1.OnConflict
	// IsSuccessor is true if the holder itself has submitted it. OnConflict then does not count.
	IsSuccessor bool
}

// IsRefused reports whether the submission fails. sameWork is true if it has the work of the holder.
func (c Conflict) IsRefused(sameWork bool) bool {
	return !c.IsSuccessor && (!sameWork || c.OnConflict == heddlev1.OnConflict_ON_CONFLICT_REFUSE)
}

// AsksToReplace reports whether the submission takes the place of the holder, if that has not begun.
func (c Conflict) AsksToReplace() bool {
	return !c.IsSuccessor && c.OnConflict == heddlev1.OnConflict_ON_CONFLICT_REPLACE
}

// MustWait reports whether the submission runs after the holder's end. heldForTime is true if the key is held for a fixed
// time. leaving is true if the holder will do no more work, and loses the key at its end.
func (c Conflict) MustWait(heldForTime, leaving bool) bool {
	runsAgain := c.OnConflict == heddlev1.OnConflict_ON_CONFLICT_RUN_AGAIN && !heldForTime
	return c.IsSuccessor || runsAgain || leaving
}

// ReplacesWaiting reports whether a submission that must wait gives its content to the run that is waiting already.
// Otherwise it joins that run, since a key has at most one. A successor replaces only an earlier successor.
func (c Conflict) ReplacesWaiting(waitingIsSuccessor bool) bool {
	if c.IsSuccessor {
		return waitingIsSuccessor
	}
	return BringsContent(c.OnConflict)
}

// BringsContent reports whether a submission wants its own content to run, although another run holds its key.
func BringsContent(onConflict heddlev1.OnConflict) bool {
	return onConflict == heddlev1.OnConflict_ON_CONFLICT_REPLACE || onConflict == heddlev1.OnConflict_ON_CONFLICT_RUN_AGAIN
}

// HeldBy says why a submission is refused. work is that of the holder. errtext.WithoutKeyHolder relies on this form.
func HeldBy(holder, work, key string) string {
	return fmt.Sprintf("%s (%s) holds the unique key %q", holder, work, key)
}

// AwaitedBy says why a submission that must wait is refused: a run with other work is waiting already.
func AwaitedBy(waiting, work, key string) string {
	return fmt.Sprintf("%s (%s) is waiting for the unique key %q", waiting, work, key)
}

// NotHeld says why a message for the holder of a key is refused.
func NotHeld(key string) string { return fmt.Sprintf("no run holds the unique key %q", key) }

// Hold is how a run holds its key.
type Hold struct {
	// HasTimeLeft is true if the time of UniqueFor is not over.
	HasTimeLeft   bool
	FreeOnFailure bool
}

// OutlastsRun reports whether the key stays held after the end of the run.
func (h Hold) OutlastsRun(succeeded bool) bool {
	return h.HasTimeLeft && (succeeded || !h.FreeOnFailure)
}

// NotStarted says that a run is queued behind the holder of its key.
func NotStarted(queued, holder, key string) string {
	return fmt.Sprintf("workflow %s has not started: it is waiting for the end of workflow %s, which holds the unique key %q", queued, holder, key)
}
