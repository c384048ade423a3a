package dag_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/dag/dagtest"
)

// bulkRetry retries the failed jobs of a finished run as an engine does, at once or after a trial.
type bulkRetry struct {
	story
	selected []dag.ID
}

// newBulkRetry plays a graph to its end, and selects the jobs with some outcomes.
func newBulkRetry(g *dag.Graph, fate func(dag.ID) dag.Outcome, selected dag.Outcome) (*bulkRetry, error) {
	sim, err := playToEnd(func(int) int { return 0 }, *g, fate)
	if err != nil {
		return nil, err
	}
	r := &bulkRetry{story: story{graph: g, sim: sim}}
	for _, n := range sim.Nodes() {
		r.moves = append(r.moves, fmt.Sprintf("[%d=%s]", n.ID, dagtest.Letter(n)))
		if !n.IsBatch && n.Outcome&selected != 0 {
			r.selected = append(r.selected, n.ID)
		}
	}
	return r, nil
}

// decide returns the retries of some jobs that the rules accept, and their decision.
func (r *bulkRetry) decide(jobs []dag.ID, isTrial bool) ([]dag.Event, dag.Decision) {
	var events []dag.Event
	for _, id := range jobs {
		events = append(events, dag.Event{Kind: dag.Retry, Node: id, Optional: true, Trial: isTrial})
	}
	for {
		decision, err := r.sim.Decide(events...)
		refusal, isRefused := errors.AsType[*dag.RefusedEventsError](err)
		if !isRefused {
			return events, decision
		}
		var accepted []dag.Event
		for i, e := range events {
			if refusal.ByEvent[i] == nil {
				accepted = append(accepted, e)
			}
		}
		events = accepted
	}
}

// firstToTry returns the first selected job that would wait for nothing but a worker or a place, or the root.
func (r *bulkRetry) firstToTry() dag.ID {
	events, decision := r.decide(r.selected, false)
	for _, e := range events {
		waits := func(c dag.Change) bool {
			n := &c.Node
			isReady := n.State == dag.Released || (n.State == dag.Blocked && n.Need <= 0)
			return r.isWithin(e.Node, n.ID) && (!isReady || n.AwaitsUpstream || (n.Queued && n.ID != e.Node))
		}
		if len(events) > 1 && !slices.ContainsFunc(decision.Changes, waits) {
			return e.Node
		}
	}
	return dag.Root
}

func (r *bulkRetry) isWithin(id, outer dag.ID) bool {
	return id == outer || (id != dag.Root && r.isWithin(r.sim.Node(id).Batch, outer))
}

// retry retries some jobs, applies further events in the same decision, and lets all jobs succeed that can then run.
func (r *bulkRetry) retry(jobs []dag.ID, isTrial bool, then ...dag.Event) error {
	events, _ := r.decide(jobs, isTrial)
	for _, e := range events {
		r.note(e, 0)
	}
	if _, err := r.sim.Apply(append(events, then...)...); err != nil {
		return err
	}
	return play(func(int) int { return 0 }, r.sim, func(dag.ID) dag.Outcome { return dag.Succeeded })
}

func (r *bulkRetry) outcomes() (letters string) {
	for _, n := range r.sim.Nodes() {
		letters += dagtest.Letter(n)
	}
	return letters
}

// trialChangesNoOutcome checks that a successful trial leads to the same outcomes as a retry without one, and that no
// stopped job runs during the trial. The graphs have no failure branches, because a half-done chain stops at a job on trial.
func trialChangesNoOutcome(intn intn) error {
	g := withDefs(dagtest.Random(intn, stopping), func(def *dag.Def) { def.FailFast = def.IsBatch })
	for i := range g.Edges {
		g.Edges[i].On = oneOf(intn, dag.Succeeded, dag.Finished)
	}
	fate, selected := drawFates(intn, &g), oneOf(intn, dag.Failed, dag.Failed|dag.Cancelled)
	plain, plainErr := newBulkRetry(&g, fate, selected)
	tried, err := newBulkRetry(&g, fate, selected)
	if err := errors.Join(plainErr, err); err != nil {
		return err
	}
	first := tried.firstToTry()
	if first == dag.Root {
		return nil
	}
	before := slices.Clone(tried.sim.Nodes())
	err = errors.Join(plain.retry(plain.selected, false), tried.retry([]dag.ID{first}, true))
	for _, was := range before {
		if was.Stopped && !was.IsBatch && was.ID != first && tried.sim.Node(was.ID).Outcome == dag.Succeeded {
			err = errors.Join(err, fmt.Errorf("the stopped job %d has run during the trial", was.ID))
		}
	}
	rest := slices.DeleteFunc(tried.selected, func(id dag.ID) bool { return id == first })
	err = errors.Join(err, tried.retry(rest, false, dag.Event{Kind: dag.EndTrial, Node: first}))
	if got, want := tried.outcomes(), plain.outcomes(); got != want {
		err = errors.Join(err, fmt.Errorf("the outcomes are %s after a trial, and %s without one", got, want))
	}
	return tried.explain(err)
}

func TestATriedJobMayAddJobsToItsStoppedBatch(t *testing.T) {
	for _, isReturned := range []bool{false, true} {
		p := played(t, "B&@1(a b)", "a-")
		_, retryErr := p.sim.Apply(dag.Event{Kind: dag.Retry, Node: p.id("a"), Trial: true})
		startErr := errors.Join(p.sim.Drain(1), p.play("a>"))
		added := dag.Node{ID: dag.ID(len(p.sim.Nodes())), Batch: p.id("B")}
		_, err := p.sim.Apply(dag.AddedBy(p.sim.Node(p.id("a")), isReturned, []dag.Node{added}, nil))
		if err := errors.Join(retryErr, startErr, err, p.play("a+"), p.expect("b=X")); err != nil {
			t.Fatal(err)
		}
		if ready := p.sim.Ready(); !slices.Equal(ready, []dag.ID{added.ID}) {
			t.Errorf("returned: %t: the jobs %v are ready, want only the added one", isReturned, ready)
		}
	}
}
