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

// FirstSignal is a signal with a value. The sender expects that it is the first one for its wait.
type FirstSignal struct {
	Job   uid.Job // the wait
	Name  string  // if not empty, the wait must be for a signal of this name
	By    string  // the sender, for the audit
	Value []byte
}

// FirstSignals delivers many signals in one transaction. A wait that has been reached succeeds. For one that is still
// blocked, the signal is stored. It returns the state of each wait afterwards.
//
// It handles only this common case. For anything else, such as a second signal, it changes nothing and returns
// STATE_UNSPECIFIED. Package waits then handles those signals one by one.
func (s *Store) FirstSignals(ctx context.Context, reign model.Reign, signals []FirstSignal) ([]heddlev1.State, model.Effects, error) {
	tx, err := s.begin(ctx, &reign)
	if err != nil {
		return nil, model.Effects{}, err
	}
	defer tx.close()
	graphs := s.newGraphSet()
	states := make([]heddlev1.State, len(signals))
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
		id := sent.Job.Workflow
		node := sent.Job.Node
		switch {
		case refused[id] != nil: // the rules refuse, such as if two signals lead to a join that needs only one
			states[i] = heddlev1.State_STATE_UNSPECIFIED
		case states[i] == heddlev1.State_STATE_BLOCKED:
			const rejected = false
			tx.queue(db.KeepSignalSQL, id, node, rejected, sent.Value, sent.By)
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

// queueWaitLocks queues the locks of the signals' workflows, and a read that sets states[i] to the state that the wait
// will have after signal i. Of several signals for one wait, only the first gets a state.
func (graphs *graphSet) queueWaitLocks(tx *pipelinedTx, signals []FirstSignal, states []heddlev1.State) {
	var p db.UnsignalledNodesParams
	seen := make(map[uid.Job]bool, len(signals))
	for i, sent := range signals {
		if !seen[sent.Job] {
			seen[sent.Job] = true
			p.Ords = append(p.Ords, int32(i))
			p.Ids = append(p.Ids, sent.Job.Workflow)
			p.Nodes = append(p.Nodes, sent.Job.Node)
		}
	}
	graphs.queueLocks(tx, slices.Compact(slices.SortedFunc(slices.Values(p.Ids), uid.Compare)))
	queueQuery(tx, db.UnsignalledNodesQuery, p.Ords, p.Ids, p.Nodes).forEach(func(r db.UnsignalledNodesView) {
		i := r.Ord()
		var awaitedName string // the arguments of a wait for a signal are its name
		if json.Unmarshal(r.Args(), &awaitedName) != nil {
			return
		}
		switch {
		case signals[i].Name != "" && signals[i].Name != awaitedName: // the wait is for another signal
		case r.State() == tables.StateBlocked:
			states[i] = heddlev1.State_STATE_BLOCKED
		default:
			states[i] = heddlev1.State_STATE_SUCCEEDED
		}
	})
}

// queueSetResult queues the write of the result of a node that has succeeded without running.
func (tx *pipelinedTx) queueSetResult(job uid.Job, result []byte) {
	flags := int32(0)
	if len(result) > tables.PayloadThreshold {
		tx.queue(db.PutResultSQL, job.Workflow, job.Node, result)
		result = nil
		flags = tables.FlagResultInPayloads
	}
	tx.queue(db.SetResultSQL, result, flags, job.Workflow, job.Node)
}
