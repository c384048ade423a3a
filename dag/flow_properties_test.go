package dag_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/dag/dagtest"
)

// TestFlows plays random rounds and commands, also between the steps of cascades. Sim.Check has what holds
// after each: a flow never ends before its calls, Total counts the open ones, and a parked flow awaits
// one of those. Besides, no used call is reset, and everything can come to an end.
func TestFlows(t *testing.T) { checkSeeds(t, flowsHold) }

// TestFlowsAndCascades is TestCascades for flows.
func TestFlowsAndCascades(t *testing.T) { checkSeeds(t, flowCascadesAgree) }

// checkSeeds is check, and also tries fixed seeds: rapid prefers small numbers, and so seldom gets far into a flow.
func checkSeeds(t *testing.T, property func(intn) error) {
	t.Helper()
	check(t, property)
	for seed := range uint64(500) {
		if err := property(rand.New(rand.NewPCG(seed, 0)).IntN); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

// withFlows draws a graph in which half of the jobs are flows.
func withFlows(intn intn, nodes int) dag.Graph {
	return withFlowsIn(intn, dagtest.Shape{Nodes: nodes, Edges: nodes})
}

func withFlowsIn(intn intn, shape dagtest.Shape) dag.Graph {
	g := dagtest.Random(intn, shape)
	for i := range g.Nodes {
		g.Nodes[i].Flow = !g.Nodes[i].IsBatch && intn(2) == 0
	}
	return g
}

// randomCall draws a job, a flow, or a batch with a graph inside.
func randomCall(intn intn, into dag.ID) dag.Graph {
	g := dag.Graph{Nodes: []dag.Def{{Batch: into, Cleanup: intn(4) == 0, IsBatch: intn(3) == 0}}}
	if !g.Nodes[0].IsBatch {
		g.Nodes[0].Flow = intn(3) == 0
		return g
	}
	inner := withFlows(intn, 4)
	for _, def := range inner.Nodes {
		def.Batch = -def.Batch - 1
		g.Nodes = append(g.Nodes, def)
	}
	for _, e := range inner.Edges {
		g.Edges = append(g.Edges, dag.Edge{Parent: -e.Parent - 1, Child: -e.Child - 1, On: e.On})
	}
	return g
}

// flowEvent draws an event, or a node to start.
func flowEvent(intn intn, sim *dagtest.Sim) (e dag.Event, start dag.ID, err error) {
	node := dag.ID(intn(len(sim.Nodes())))
	switch intn(20) {
	case 0:
		return dag.Event{Kind: dag.Cancel, Node: node, Force: intn(3) == 0}, 0, nil
	case 1:
		return dag.Event{Kind: dag.Dismiss, Node: node}, 0, nil
	case 2, 3:
		return dag.Event{Kind: dag.Wake, Node: node, Force: intn(4) == 0}, 0, nil
	case 4, 5:
	default:
		if could := append(sim.Ready(), sim.Running()...); len(could) > 0 {
			switch n := sim.Node(could[intn(len(could))]); {
			case !n.Running:
				return e, n.ID, nil
			case n.Flow:
				e, err = roundEvent(intn, sim, n)
				return e, 0, err
			default:
				return dag.Event{Kind: dag.Report, Node: n.ID, Outcome: anyEnd(intn)}, 0, nil
			}
		}
	}
	return dag.Event{Kind: dag.Retry, Node: node, Downstream: intn(3) == 0, Fresh: intn(6) == 0, Force: intn(6) == 0}, 0, nil
}

// roundEvent draws what a round of a flow does next.
func roundEvent(intn intn, sim *dagtest.Sim, flow dag.Node) (dag.Event, error) {
	calls := sim.Members(flow.ID)
	if len(calls) == 0 && intn(4) > 0 || intn(6) == 0 {
		g := randomCall(intn, flow.ID)
		return callEvent(sim, flow.ID, &g, g.Nodes[0].IsBatch && intn(3) == 0)
	}
	if flow.Total == 0 && intn(3) > 0 {
		return dag.Event{Kind: dag.Report, Node: flow.ID, Outcome: [...]dag.Outcome{dag.Succeeded, dag.Failed, dag.Failed, dag.Cancelled}[intn(4)]}, nil
	}
	park := dag.Event{Kind: dag.Park, Node: flow.ID, Force: intn(8) == 0}
	if len(calls) == 0 {
		return park, nil
	}
	call := sim.Node(calls[intn(len(calls))])
	switch n := intn(8); {
	case call.Filling && n < 2:
		g := randomCall(intn, call.ID)
		return callEvent(sim, call.ID, &g, false)
	case call.Filling && n < 6:
		return dag.Event{Kind: dag.Filled, Node: call.ID}, nil
	case n < 2:
		return dag.Event{Kind: dag.Use, Node: flow.ID, Members: []dag.ID{call.ID}}, nil
	case n == 2:
		return dag.Event{Kind: dag.Cancel, Node: call.ID}, nil
	case n == 3:
		park.Members = []dag.ID{dag.AnyCall}
	case n == 4:
		park.Members = []dag.ID{call.ID, calls[intn(len(calls))]}
	case n > 5:
		park.Members = []dag.ID{call.ID}
	}
	return park, nil
}

func flowsHold(intn intn) error {
	g := withFlowsIn(intn, dagtest.Shape{Nodes: 5, Edges: 5, FailFast: intn(2) == 0, Concurrency: intn(2) == 0})
	sim, err := dagtest.New(&g, int32(intn(2)))
	if err != nil {
		return err
	}
	var log []string
	for range 10 + intn(70) {
		if err := flowMove(intn, sim, &log); err != nil {
			return fmt.Errorf("%w\n%v\n%+v", err, log, g)
		}
	}
	if err := finishFlows(sim); err != nil {
		return fmt.Errorf("%w\n%v\n%+v", err, log, g)
	}
	return nil
}

// repairedFlowsHold is flowsHold for runs in which flows often wait, become obsolete or are replaced.
func repairedFlowsHold(intn intn) error {
	g := withFlowsIn(intn, dagtest.Shape{Nodes: 6, Edges: 10, FailFast: intn(2) == 0, Concurrency: intn(2) == 0})
	for i := range g.Edges {
		g.Edges[i].On = oneOf(intn, dag.Always, dag.NotSucceeded)
	}
	sim, err := dagtest.New(&g, int32(intn(2)))
	var log []string
	for moves := 10 + intn(90); moves > 0 && err == nil; moves-- {
		e := dag.Event{Kind: dag.Retry}
		switch job := sim.Node(dag.ID(1 + intn(len(g.Nodes)))); {
		case intn(10) < 9:
			err = flowMove(intn, sim, &log)
			continue
		case intn(5) == 4 && !job.IsBatch:
			e = dag.Event{Kind: dag.Drop, Members: []dag.ID{job.ID}}
		}
		log = append(log, logged(e, 0))
		_, err = sim.Apply(e)
		if err == nil || errors.Is(err, dag.ErrRefused) {
			err = sim.Check()
		}
	}
	if err == nil {
		err = finishFlows(sim)
	}
	if err != nil {
		return (&story{graph: &g, sim: sim, moves: log}).explain(err)
	}
	return nil
}

// flowMove makes one random move, and checks what it has done.
func flowMove(intn intn, sim *dagtest.Sim, log *[]string) error {
	if n := len(sim.Cascades()); n > 0 && intn(2) == 0 {
		i := intn(n)
		*log = append(*log, fmt.Sprint("step ", sim.Cascades()[i]))
		return errors.Join(sim.Step(i, 1), sim.Check())
	}
	e, start, err := flowEvent(intn, sim)
	if err != nil {
		return err
	}
	*log = append(*log, logged(e, start))
	if start != 0 {
		return sim.Start(start)
	}
	was := slices.Clone(sim.Nodes())
	if _, err := applyRound(sim, e); errors.Is(err, dag.ErrRefused) || errors.Is(err, dag.ErrInvalid) {
		*log = (*log)[:len(*log)-1]
	} else if err != nil {
		return err
	}
	for _, old := range was {
		n := sim.Node(old.ID)
		if old.Used && (!n.Used || old.State == dag.Ended && (n.Life != old.Life || n.Outcome != old.Outcome)) {
			return fmt.Errorf("the used call %d was reset", n.ID)
		}
		flowRestarts := e.Kind == dag.Report && e.Node == old.Batch && was[e.Node].RetryOwed // its report ends one life and begins the next
		if old.Call && old.State == dag.Ended && n.Life != old.Life && was[old.Batch].State != dag.Ended && !flowRestarts {
			return fmt.Errorf("call %d was reset while its flow was running", n.ID)
		}
	}
	return sim.Check()
}

func logged(e dag.Event, start dag.ID) string {
	if start != 0 {
		return fmt.Sprint("\nstart ", start)
	}
	kinds := map[dag.Kind]string{
		dag.Report: "report", dag.Cancel: "cancel", dag.Retry: "retry", dag.Dismiss: "dismiss", dag.Call: "call", dag.Filled: "filled", dag.Use: "use", dag.Park: "park", dag.Wake: "wake",
		dag.Drop: "drop",
	}
	text := fmt.Sprintf("\n%s %d %v force=%t downstream=%t fresh=%t %v", kinds[e.Kind], e.Node, e.Outcome, e.Force, e.Downstream, e.Fresh, e.Members)
	for _, n := range e.New {
		text += fmt.Sprintf(" (%d in %d batch=%t flow=%t cleanup=%t filling=%t)", n.ID, n.Batch, n.IsBatch, n.Flow, n.Cleanup, n.Filling)
	}
	return text + fmt.Sprint(e.Edges)
}

// finishFlows lets every job succeed, and every flow once its calls have ended. Only flows that
// await no call are woken from outside.
func finishFlows(sim *dagtest.Sim) error {
	for moved := true; moved; {
		moved = false
		for id := range dag.ID(len(sim.Nodes())) {
			if err := errors.Join(sim.Drain(2), sim.Check()); err != nil {
				return err
			}
			n := sim.Node(id)
			e := dag.Event{Kind: dag.Report, Node: id, Outcome: dag.Succeeded}
			switch {
			case n.Filling && n.State != dag.Ended && !n.Cancelled:
				e.Kind = dag.Filled
			case n.IsBatch || n.State != dag.Released || n.Queued || n.Parked && (n.Awaits != 0 || n.Cancelled):
				continue
			case n.Parked:
				e.Kind = dag.Wake
			case n.Total > 0:
				e.Kind, e.Members = dag.Park, []dag.ID{dag.AnyCall}
			}
			if _, err := sim.Apply(e); err != nil {
				return err
			}
			moved = true
		}
	}
	return ended(sim, nil)
}

func flowCascadesAgree(intn intn) error {
	g := withFlows(intn, 6)
	whole, err := dagtest.New(&g, 0)
	if err != nil {
		return err
	}
	slow, err := dagtest.New(&g, 1)
	if err != nil {
		return err
	}
	var log []string
	for range 10 + intn(70) {
		if err := moveBoth(intn, slow, whole, &log); err != nil {
			return fmt.Errorf("%w\n%v\n%+v", err, log, g)
		}
	}
	if err := errors.Join(finishFlows(slow), finishFlows(whole), sameEnd(slow, whole)); err != nil {
		return fmt.Errorf("%w\n%v\n%+v", err, log, g)
	}
	return nil
}

// moveBoth makes one random move with and without cascades, and compares the two when none is pending.
func moveBoth(intn intn, slow, whole *dagtest.Sim, log *[]string) error {
	if n := len(slow.Cascades()); n > 0 && intn(2) == 0 {
		return slow.Step(intn(n), 1)
	}
	e, start, err := flowEvent(intn, slow)
	if err != nil {
		return err
	}
	// Only the reports of running jobs fall between the steps. Commands and rounds see how far a cascade is.
	if len(slow.Cascades()) > 0 && (start != 0 || e.Kind != dag.Report || slow.Node(e.Node).Flow) {
		return drain(slow, log)
	}
	*log = append(*log, logged(e, start))
	if start != 0 {
		return errors.Join(slow.Start(start), whole.Start(start))
	}
	_, err = applyRound(slow, e)
	if _, want := applyRound(whole, e); (err == nil) != (want == nil) {
		return fmt.Errorf("in steps: %w; whole: %w", err, want)
	}
	if err := whole.Drain(len(whole.Nodes())); err != nil { // the rest of a failure branch is always held back by a cascade
		return err
	}
	for _, a := range slow.Nodes() {
		b := whole.Node(a.ID)
		open := a.State != dag.Ended && (a.Cancelled != b.Cancelled || a.Stopping != b.Stopping || a.Parked != b.Parked)
		if len(slow.Cascades()) == 0 && (a.State != b.State || a.Outcome != b.Outcome || open) {
			return fmt.Errorf("in steps: %+v\nwhole: %+v", a, b)
		}
	}
	return errors.Join(slow.Check(), whole.Check())
}
