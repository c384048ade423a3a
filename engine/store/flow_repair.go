package store

import (
	"cmp"
	"fmt"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/internal/flows"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// A retry may repair a batch of a flow that has gone on; see dag.Node.Answer. Rounds read the answer of a batch from its rows,
// so the retry first copies that answer into the call.

// checkRepairs calls checkRepair for each batch that the decision repairs.
func (cmd *lockedCommand) checkRepairs() error {
	for _, batch := range cmd.graph.decision.Repairs {
		if err := cmd.checkRepair(batch); err != nil {
			return err
		}
	}
	return nil
}

// checkRepair refuses the repair of a batch if a flow around it has begun to undo its work, has forgotten the call,
// or has begun anew.
func (cmd *lockedCommand) checkRepair(batch dag.ID) error {
	g := cmd.graph
	liveRun, err := cmd.tx.queries().LastRun(cmd.ctx, g.id)
	if err != nil {
		return err
	}
	if liveRun != g.id {
		return fmt.Errorf("%w: the flow continued as new in run %s, so nothing in this run can be repeated", model.ErrRefused, liveRun)
	}
	for id := batch; id > dag.Root; id = g.rows[id].before.Batch {
		if err := cmd.checkRepairIn(g.rows[id].before); err != nil {
			return err
		}
	}
	return nil
}

// checkRepairIn returns a refusal if a node is a call, and its flow allows no repair in it. Otherwise it records
// how the flow has reacted to a failure of that call.
func (cmd *lockedCommand) checkRepairIn(node dag.Node) error {
	if !node.Call {
		return nil
	}
	calls, err := cmd.readCalls(node.Batch)
	if err != nil {
		return err
	}
	if why := flow.CheckRepair(calls, int32(node.ID)); why != nil {
		return fmt.Errorf("%w: node %d is a call of flow %d, which has already continued past that call; %w", model.ErrRefused, node.ID, node.Batch, why)
	}
	if cmp.Or(node.Answer, node.Outcome)&(dag.Failed|dag.Cancelled) != 0 {
		cmd.graph.callsAfterFailure = append(cmd.graph.callsAfterFailure, flow.WorkAfter(calls, int32(node.ID))...)
	}
	return nil
}

// checkArgsAreNotInAnswer refuses other arguments for a job of a Map that the decision repairs. Rounds compare them with those
// that the flow passes, and would be stuck.
func (cmd *lockedCommand) checkArgsAreNotInAnswer() error {
	g := cmd.graph
	batch := g.rows[g.rows[cmd.node].before.Batch].before
	if len(g.decision.Repairs) == 0 || !batch.Call || !batch.IsBatch {
		return nil
	}
	calls, err := cmd.readCalls(batch.Batch)
	if i := indexOfCallWithNode(calls, batch.ID); i >= 0 && calls[i].GetType() == heddlev1.CallType_CALL_TYPE_MAP {
		return fmt.Errorf("%w: the job is part of a Map, so the code of its flow decides its arguments; retry it with the same arguments, or submit a new job", model.ErrRefused)
	}
	return err
}

// storeAnswers stores the answers of the batches that the decision repairs for the first time. It must come before the
// statements of the decisionWriter.
func (cmd *lockedCommand) storeAnswers() error {
	g := cmd.graph
	for _, id := range g.decision.Repairs {
		batch := g.rows[id].before
		if batch.Answer != dag.None {
			continue
		}
		calls, err := cmd.readCalls(batch.Batch)
		if err != nil {
			return err
		}
		answer, err := flows.EncodeAnswer(cmd.ctx, cmd.tx.queries(), g.id, calls[indexOfCallWithNode(calls, id)])
		if err != nil {
			return fmt.Errorf("store the result of batch %d: %w", id, err)
		}
		cmd.tx.queue(db.SetAnswerSQL, answer, g.id, int32(batch.Batch), int32(id))
	}
	return nil
}

// stopRepairs cancels the repairs inside a flow whose round begins to undo its work, or forgets its calls.
func (p *roundPlanner) stopRepairs() {
	if g := p.graph; g.rows[dag.Root].before.NumRepairs > 0 {
		g.events = append(g.events, dag.Event{Kind: dag.StopRepairs, Node: p.id})
	}
}
