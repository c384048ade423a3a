package sdk

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

// waitSender sends to the node "wait" of a run, through a client.
type waitSender struct {
	ctx context.Context
	run *heddle.Run
}

// newWaitSender submits a job and a wait after it. The wait is reached at the first call of end.
func newWaitSender(s stage, a *actor, wait heddle.Job) (waitSender, staged) {
	ctx, client := s.client()
	wf := heddle.NewWorkflow(a.kind.Name(), heddle.WorkflowOptions{Unique: a.kind.Name()})
	wf.Add(wait).After(wf.Add(a.job("a", thrice)))
	run, _ := client.Submit(ctx, wf) // find ends the test if this has failed
	return waitSender{ctx, run}, s.find(a.kind.Name())
}

// offer returns whether a value counts, or why it is refused.
func offer[T any](to waitSender, signal heddle.Signal[T], value T) string {
	counts, err := signal.Offer(to.ctx, to.run, "wait", value)
	if err == nil {
		return fmt.Sprint(counts)
	}
	for _, why := range []string{"already ended as failed: no", "already received a different value", `not for "knock"`, "waits for a decision"} {
		if errors.Is(err, heddle.ErrRefused) && strings.Contains(err.Error(), why) {
			return why
		}
	}
	return err.Error()
}

func (to waitSender) reject() string { return accepted(to.run.Reject(to.ctx, "wait", "no")) }

var anyRunID = regexp.MustCompile(`[0-9a-f-]{36}`)

// awaiting is a case of a wait for a run in which "b" follows "a". do is what the test does with that run first.
func awaiting(o heddle.EndedOptions, does string, do func(staged)) func(stage, *actor) []string {
	return func(s stage, a *actor) []string {
		other := heddle.NewWorkflow("other", heddle.WorkflowOptions{Unique: a.kind.Name()})
		other.Add(a.job("b", thrice)).After(other.Add(a.job("a", thrice, does)))
		target := s.put(other)
		if do != nil {
			do(target)
		}
		o.Name = "wait"
		wf := heddle.NewWorkflow("waiter")
		wf.Add(heddle.EndedKey(a.kind.Name(), o))
		return []string{anyRunID.ReplaceAllString(s.put(wf).end("wait"), "ID")}
	}
}

// awaitingKey is a case of a wait in a run that has the actor's key. suffix is added to that key to name the target.
func awaitingKey(suffix string, within time.Duration) func(stage, *actor) []string {
	return func(s stage, a *actor) []string {
		wf := heddle.NewWorkflow("waiter", heddle.WorkflowOptions{Unique: a.kind.Name()})
		wf.Add(heddle.EndedKey(a.kind.Name()+suffix, heddle.EndedOptions{Name: "wait", Within: within}))
		return []string{s.put(wf).end("wait")}
	}
}

var twiceWaitCases = []twiceCase{
	{"a second signal", func(s stage, a *actor) []string {
		to, r := newWaitSender(s, a, bell.Wait(0, theWait))
		return []string{offer(to, bell, 1), offer(to, bell, 1), offer(to, bell, 2), offer(to, knock, 1), to.reject(), r.end(""), offer(to, bell, 1), offer(to, bell, 2), to.reject()}
	}, `true, true, false, not for "knock", ok, succeeded, true, already received a different value, refused | a#1/3`},
	{"a signal after a rejection", func(s stage, a *actor) []string {
		ping := heddle.NewSignal[heddle.None]("ping")
		to, r := newWaitSender(s, a, ping.Wait(0, theWait))
		return []string{to.reject(), offer(to, ping, heddle.None{}), r.end("wait"), offer(to, ping, heddle.None{}), to.reject()}
	}, "ok, false, failed: no, already ended as failed: no, ok | a#1/3"},
	{"a signal for an approval", func(s stage, a *actor) []string {
		to, r := newWaitSender(s, a, question.Wait(0, theWait))
		return []string{offer(to, bell, 1), to.reject(), r.end("wait")}
	}, "waits for a decision, ok, failed: rejected: no | a#1/3"},

	{"a wait for a run", awaiting(heddle.EndedOptions{}, "ok", nil), "succeeded | a#1/3 b#1/3"},
	{"a wait for a run that fails", awaiting(heddle.EndedOptions{}, "final", nil), "failed: never | a#1/3"},
	{"a wait for a run that is cancelled", awaiting(heddle.EndedOptions{}, "ok", staged.cancel), "cancelled | "},
	{"a wait for a node that is skipped", awaiting(heddle.EndedOptions{Path: "b"}, "final", nil), "cancelled | a#1/3"},
	{"a wait for a node that does not exist", awaiting(heddle.EndedOptions{Path: "c"}, "ok", nil), `failed: "c" of run ID does not exist; the run has no such node | a#1/3 b#1/3`},
	{"a wait for its own run", awaitingKey("", 0), "failed: a run cannot wait for its own completion; wait for another run, or add the path of a single job or batch | "},
	{"a wait with a limit", awaitingKey("/missing", 50*time.Millisecond), "failed: the other run did not end in time | "},
}
