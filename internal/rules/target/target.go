// Package target has what the engine, the SDK and sdktest agree on about waits for other runs: how their target is
// named, and when and how they end. It starts no goroutine.
package target

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
	"github.com/heddle-io/heddle/internal/uid"
)

// Kind is the kind of the job that stands for such a wait.
const Kind = builtin.EndedKind

// Grace is how long a wait without a limit gives its target to be submitted.
const Grace = time.Minute

// ShortFormName is the name of the wait that SubmitAfter puts before a job. A workflow whose node 1 is a job without a
// name, and whose node 2 is such a wait, has the result of that job.
const ShortFormName = "after"

// TimeIsOver is the error of a wait whose limit has passed.
const TimeIsOver = "the other run did not end in time"

// ParseID parses the id of a run, for which the node is 0, or "<workflow id>/<node>".
func ParseID(id string) (node uid.Job, ok bool) {
	run, number, hasNumber := strings.Cut(id, "/")
	parsed, err := uuid.Parse(run)
	if err != nil || len(run) != len(parsed.String()) || parsed == uuid.Nil {
		return uid.Job{}, false
	}
	if !hasNumber {
		return uid.Job{Workflow: uid.Workflow(parsed)}, true
	}
	n, err := strconv.ParseInt(number, 10, 32)
	return uid.Job{Workflow: uid.Workflow(parsed), Node: int32(n)}, err == nil && n > 0
}

// Describe names a target in a sentence, as in `"load" of run 0190…`.
func Describe(t *heddlev1.Target) string {
	switch {
	case t.GetPath() != "":
		return fmt.Sprintf("%q of %s", t.GetPath(), describeRun(t))
	case strings.Contains(t.GetId(), "/"):
		return "node " + t.GetId()
	}
	return describeRun(t)
}

// RunName returns what people call a run: its unique key or, if that is empty, its id.
func RunName(id, key string) string {
	if key != "" {
		return key
	}
	return "run " + id
}

// Show is Describe for a sentence that is not stored. It names the run by its key, if that is known.
func Show(t *heddlev1.Target) string {
	_, node, isNode := strings.Cut(t.GetId(), "/")
	switch {
	case t.GetId() == "" || t.GetUnique() == "":
		return Describe(t)
	case t.GetPath() != "":
		return fmt.Sprintf("%q of %s", t.GetPath(), t.GetUnique())
	case isNode:
		return "node " + node + " of " + t.GetUnique()
	}
	return t.GetUnique()
}

func describeRun(t *heddlev1.Target) string {
	if t.GetId() == "" {
		return fmt.Sprintf("the run with the unique key %q", t.GetUnique())
	}
	run, _, _ := strings.Cut(t.GetId(), "/")
	return "run " + run
}

// Missing is the error of a wait whose target was not submitted within Grace.
func Missing(t *heddlev1.Target) string {
	return describeRun(t) + " does not exist, and was not submitted within a minute; submit it, and retry this wait"
}

// OfEarlierPeriod is the error of a scheduled wait whose key leads only to a run of an earlier period, and whose target's schedule is paused.
func OfEarlierPeriod(t *heddlev1.Target) string {
	return describeRun(t) + " is from an earlier occurrence of its schedule, which is now paused; trigger that schedule to start a current run, and retry this wait"
}

// OfLostPeriod is the error of a scheduled wait whose target's schedule has let a time pass without a run.
func OfLostPeriod(t *heddlev1.Target, lost time.Time) string {
	return fmt.Sprintf("%s is not the scheduled run that this wait needs, because its schedule started no run for %s; "+
		"backfill or trigger that schedule, and retry this wait", describeRun(t), lost.UTC().Format(time.RFC3339))
}

// Deleted is the error of a wait whose target was deleted.
func Deleted(t *heddlev1.Target) string {
	return describeRun(t) + " was deleted before this wait could read its outcome"
}

// NoSuchNode is the error of a wait for a node that its run does not have.
func NoSuchNode(t *heddlev1.Target) string {
	return Describe(t) + " does not exist; the run has no such node"
}

// OwnRun is the error of a wait for the run that it is a part of.
const OwnRun = "a run cannot wait for its own completion; wait for another run, or add the path of a single job or batch"

// Unsuccessful is the error of a wait whose target has not succeeded, and has no error of its own.
func Unsuccessful(t *heddlev1.Target, outcome heddlev1.Outcome) string {
	return Describe(t) + " has ended as " + strings.ToLower(strings.TrimPrefix(outcome.String(), "OUTCOME_"))
}

// Denied is the error of a wait whose maker may not read the target. waiter is the run that has the wait.
func Denied(waiter string, t *heddlev1.Target, caller string) string {
	return errtext.DeniedWait(waiter) + fmt.Sprintf("%s, which %s is not allowed to access; use the token that submitted that run, or one with a wider scope", describeRun(t), caller)
}

// Explain begins the sentence that says why a wait has not ended. Both arguments are names for people.
func Explain(wait, target string) string { return wait + " is waiting for the end of " + target }
