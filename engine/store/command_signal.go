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
	w, err := s.begin(ctx, &reign)
	if err != nil {
		return nil, model.Effects{}, err
	}
	defer w.end()
	gs, states := s.newGraphs(), make([]heddlev1.State, len(signals))
	gs.lockWaits(w, signals, states)
	if err := w.send(ctx); err != nil {
		return nil, model.Effects{}, err
	}
	for i, sent := range signals {
		if states[i] == heddlev1.State_STATE_SUCCEEDED {
			g := gs.get(sent.Job.Workflow)
			g.events = append(g.events, dag.Event{Kind: dag.Report, Node: dag.ID(sent.Job.Node), Outcome: dag.Succeeded})
		}
	}
	refused, err := gs.decide(ctx, w, nil)
	if err != nil {
		return nil, model.Effects{}, err
	}
	wr := &writer{}
	for _, g := range gs.sorted() {
		if refused[g.id] == nil {
			wr.add(g)
		}
	}
	wr.queue(w)
	for i, sent := range signals {
		id, node := sent.Job.Workflow, sent.Job.Node
		switch {
		case refused[id] != nil: // as when two signals race for a join that needs one
			states[i] = heddlev1.State_STATE_UNSPECIFIED
		case states[i] == heddlev1.State_STATE_BLOCKED:
			w.queue(db.KeepSignalSQL, id, node, false, sent.Value, sent.By)
		case states[i] == heddlev1.State_STATE_SUCCEEDED:
			w.setResult(sent.Job, sent.Value)
			w.queue(db.AddAuditSQL, id, node, "signal", "", sent.By)
		}
	}
	if err := w.commit(ctx); err != nil {
		return nil, model.Effects{}, err
	}
	return states, wr.eff.list(), nil
}

// lockWaits queues the locks, and a read that fills in the state which each node will have after its first signal.
func (gs *graphs) lockWaits(w *pipelinedTx, signals []FirstSignal, states []heddlev1.State) {
	var p db.UnsignalledNodesParams
	seen := make(map[uid.Job]bool, len(signals))
	for i, sent := range signals {
		if !seen[sent.Job] {
			seen[sent.Job] = true
			p.Ords, p.Ids, p.Nodes = append(p.Ords, int32(i)), append(p.Ids, sent.Job.Workflow), append(p.Nodes, sent.Job.Node)
		}
	}
	gs.lock(w, slices.Compact(slices.SortedFunc(slices.Values(p.Ids), uid.Compare)))
	queueQuery(w, db.UnsignalledNodesQuery, p.Ords, p.Ids, p.Nodes).forEach(func(r db.UnsignalledNodesView) {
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

// setResult queues the result of a node that has succeeded without running.
func (w *pipelinedTx) setResult(job uid.Job, result []byte) {
	flags := int32(0)
	if len(result) > tables.PayloadThreshold {
		w.queue(db.PutResultSQL, job.Workflow, job.Node, result)
		result, flags = nil, tables.FlagResultInPayloads
	}
	w.queue(db.SetResultSQL, result, flags, job.Workflow, job.Node)
}
