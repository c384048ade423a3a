package store

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// FirstSignal is a signal with a value, which is probably the first one for its node.
type FirstSignal struct {
	Job uid.Job
	// Name of the signal; empty: any.
	Name, By string
	Value    []byte
}

// FirstSignals ends the nodes that wait for these signals, and keeps the signals of those that have not been reached, in
// one transaction. It answers with the state of each node. It leaves out whatever needs an explanation, such as a second
// signal, and gives no state for it: package waits takes those one by one.
func (s *Store) FirstSignals(ctx context.Context, reign model.Reign, signals []FirstSignal) ([]heddlev1.State, model.Effects, error) {
	tx, err := s.begin(ctx, &reign)
	if err != nil {
		return nil, model.Effects{}, err
	}
	defer tx.close()
	graphs, states := s.newGraphSet(), make([]heddlev1.State, len(signals))
	graphs.queueWaitLocks(tx, signals, states)
	if err := tx.send(ctx); err != nil {
		return nil, model.Effects{}, err
	}
	for i, sent := range signals {
		if states[i] == heddlev1.State_STATE_SUCCEEDED {
			g := graphs.get(sent.Job.Workflow)
			g.events = append(g.events, dag.Event{Kind: dag.Report, Node: dag.ID(sent.Job.Node), Outcome: dag.Succeeded})
		}
	}
	refused, err := graphs.decide(ctx, tx, nil)
	if err != nil {
		return nil, model.Effects{}, err
	}
	writer := &decisionWriter{}
	for _, g := range graphs.sorted() {
		if refused[g.id] == nil {
			writer.addDecision(g)
		}
	}
	writer.queue(tx)
	for i, sent := range signals {
		id, node := sent.Job.Workflow, sent.Job.Node
		switch {
		case refused[id] != nil: // as when two signals race for a join that needs one
			states[i] = heddlev1.State_STATE_UNSPECIFIED
		case states[i] == heddlev1.State_STATE_BLOCKED:
			tx.queue(db.KeepSignalSQL, id, node, false, sent.Value, sent.By)
		case states[i] == heddlev1.State_STATE_SUCCEEDED:
			tx.queueSetResult(sent.Job, sent.Value)
			tx.queue(db.AddAuditSQL, id, node, "signal", "", sent.By)
		}
	}
	if err := tx.commit(ctx); err != nil {
		return nil, model.Effects{}, err
	}
	return states, writer.effects.build(), nil
}

// queueWaitLocks queues the locks, and a read that fills in the state which each node will have after its first signal.
func (graphs *graphSet) queueWaitLocks(tx *pipelinedTx, signals []FirstSignal, states []heddlev1.State) {
	var p db.UnsignalledNodesParams
	seen := make(map[uid.Job]bool, len(signals))
	for i, sent := range signals {
		if !seen[sent.Job] {
			seen[sent.Job] = true
			p.Ords, p.Ids, p.Nodes = append(p.Ords, int32(i)), append(p.Ids, sent.Job.Workflow), append(p.Nodes, sent.Job.Node)
		}
	}
	graphs.queueLocks(tx, slices.Compact(slices.SortedFunc(slices.Values(p.Ids), uid.Compare)))
	queueQuery(tx, db.UnsignalledNodesQuery, p.Ords, p.Ids, p.Nodes).forEach(func(r db.UnsignalledNodesView) {
		i, name := r.Ord(), ""
		switch {
		case json.Unmarshal(r.Args(), &name) != nil, signals[i].Name != "" && signals[i].Name != name:
		case r.State() == tables.StateBlocked:
			states[i] = heddlev1.State_STATE_BLOCKED
		default:
			states[i] = heddlev1.State_STATE_SUCCEEDED
		}
	})
}

// queueSetResult queues the result of a node that has succeeded without running.
func (tx *pipelinedTx) queueSetResult(job uid.Job, result []byte) {
	flags := int32(0)
	if len(result) > tables.PayloadThreshold {
		tx.queue(db.PutResultSQL, job.Workflow, job.Node, result)
		result, flags = nil, tables.FlagResultInPayloads
	}
	tx.queue(db.SetResultSQL, result, flags, job.Workflow, job.Node)
}
