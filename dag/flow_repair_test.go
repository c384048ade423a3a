package dag_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/dag/dagtest"
)

// TestFlowRepairs plays random rounds, commands and repairs, and compares each move with the contract of a repair, which
// checkRepair and checkAnswersStay state. In the end, everything can come to an end.
func TestFlowRepairs(t *testing.T) { checkSeeds(t, flowRepairsHold) }

func flowRepairsHold(intn intn) error {
	g := withFlowsIn(intn, dagtest.Shape{Nodes: 3, Edges: 2, Concurrency: intn(4) == 0})
	g.Nodes[0].Flow = !g.Nodes[0].IsBatch
	sim, err := dagtest.New(&g, int32(intn(2)))
	if err != nil {
		return err
	}
	var log []string
	for range 20 + intn(100) {
		if err := repairMove(intn, sim, &log); err != nil {
			return fmt.Errorf("%w\n%v\n%+v", err, log, g)
		}
	}
	if err := finishFlows(sim); err != nil {
		return fmt.Errorf("%w\n%v\n%+v", err, log, g)
	}
	return nil
}

// repairEvent draws an event, or a node to start. Its flows mostly call batches.
func repairEvent(intn intn, sim *dagtest.Sim) (e dag.Event, start dag.ID, err error) {
	node := sim.Node(dag.ID(intn(len(sim.Nodes()))))
	switch n := intn(20); {
	case n < 4:
		return dag.Event{Kind: dag.Retry, Node: node.ID, Repair: true, Downstream: !node.Call && intn(4) == 0}, 0, nil
	case n == 4:
		return dag.Event{Kind: oneOf(intn, dag.StopRepairs, dag.Rerun), Node: node.ID}, 0, nil
	case n == 5:
		continuations := slices.DeleteFunc(slices.Clone(sim.Nodes()), func(c dag.Node) bool { return len(sim.In(c.ID)) == 0 })
		others := []dag.ID{node.ID}[:intn(2)]
		return dag.Event{Kind: dag.Rerun, Node: oneOf(intn, append(continuations, node)...).ID, Members: others}, 0, nil
	case n < 11 && node.Flow && node.Running && len(sim.Members(node.ID)) < 2:
		batch := dag.Graph{Nodes: []dag.Def{{Batch: node.ID, IsBatch: true, Tolerance: dag.Tolerance{Count: int32(intn(3))}}, {Batch: -1}, {Batch: -1}}}
		if intn(2) == 0 {
			batch.Edges = []dag.Edge{{Parent: -2, Child: -3, On: dag.Always}}
		}
		e, err = callEvent(sim, node.ID, &batch, false)
		return e, 0, err
	}
	return flowEvent(intn, sim)
}

func repairMove(intn intn, sim *dagtest.Sim, log *[]string) error {
	if n := len(sim.Cascades()); n > 0 && intn(2) == 0 {
		*log = append(*log, "\nstep")
		return errors.Join(sim.Step(intn(n), 1), sim.Check())
	}
	e, start, err := repairEvent(intn, sim)
	if err != nil {
		return err
	}
	if start != 0 {
		*log = append(*log, logged(e, start))
		return sim.Start(start)
	}
	if repairsForgottenCall(sim, e) {
		return nil
	}
	was := slices.Clone(sim.Nodes())
	decision, err := applyRound(sim, e)
	if errors.Is(err, dag.ErrRefused) || errors.Is(err, dag.ErrInvalid) {
		return nil
	}
	*log = append(*log, logged(e, start), fmt.Sprint(e.Kind, e.Repair))
	if len(decision.Repairs) > 0 && (e.Kind != dag.Rerun || len(e.Members) == 0) {
		err = errors.Join(err, checkRepair(sim, was, &e, decision.Repairs[0]))
	}
	return errors.Join(err, checkAnswersStay(sim, was, &e), sim.Check())
}

// repairsForgottenCall reports whether an event repairs a batch of a flow that was sent back to wait for its parents.
// Such a flow has forgotten its calls, so the caller must refuse the event; see dag.Decision.Repairs.
func repairsForgottenCall(sim *dagtest.Sim, e dag.Event) bool {
	if !e.Repair && e.Kind != dag.Rerun {
		return false
	}
	decision, _ := sim.Decide(e) // a refused event has no repairs
	return slices.ContainsFunc(decision.Repairs, func(batch dag.ID) bool { return !sim.Node(sim.Node(batch).Batch).Released })
}

// checkRepair checks that a repair has changed nothing outside its batch but the root, and has repeated no success.
func checkRepair(sim *dagtest.Sim, was []dag.Node, e *dag.Event, batch dag.ID) error {
	for _, old := range was[1:] {
		n := sim.Node(old.ID)
		switch {
		case n.ID != batch && !lies(sim, n.ID, batch) && n != old:
			return fmt.Errorf("the repair of batch %d has changed node %d", batch, n.ID)
		case !n.IsBatch && old.Outcome == dag.Succeeded && n.Life != old.Life && !e.Downstream && e.Kind != dag.Rerun:
			return fmt.Errorf("the repair of batch %d repeats job %d, which has succeeded", batch, n.ID)
		}
	}
	return nil
}

// checkAnswersStay checks that a flow reads what it has read before, unless it was retried itself, and that no repair
// goes on in a flow that has to forget its calls.
func checkAnswersStay(sim *dagtest.Sim, was []dag.Node, e *dag.Event) error {
	answerOf := func(call dag.Node) dag.Outcome {
		if call.Answer != dag.None {
			return call.Answer
		}
		return call.Outcome
	}
	for _, old := range was {
		if !old.Call || answerOf(old) == dag.None {
			continue
		}
		call, flow := sim.Node(old.ID), sim.Node(old.Batch)
		isRetried := flow.Life != was[flow.ID].Life
		if answerOf(call) != answerOf(old) && (!isRetried || old.Used || answerOf(old) == dag.Succeeded) {
			return fmt.Errorf("flow %d had the answer %s from call %d, and now gets %s", flow.ID, answerOf(old), call.ID, answerOf(call))
		}
		forgetsCalls := isRetried && (e.Fresh || !flow.Released) || e.Kind == dag.StopRepairs && e.Node == flow.ID
		if forgetsCalls && call.Answer != dag.None && call.State != dag.Ended && !call.Cancelled {
			return fmt.Errorf("the repair of batch %d goes on, although flow %d has given up the call", call.ID, flow.ID)
		}
	}
	return nil
}
