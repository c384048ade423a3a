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
		if refused[sent.Job.Workflow] != nil { // such as if two signals lead to a join that needs only one
			states[i] = heddlev1.State_STATE_UNSPECIFIED
		}
	}
	queueSignalValues(tx, signals, states)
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

// queueSignalValues stores the signals for blocked waits, and makes the others the results of their waits.
func queueSignalValues(tx *pipelinedTx, signals []FirstSignal, states []heddlev1.State) {
	var blocked db.KeepSignalsParams
	var audit db.AuditSignalsParams
	var results Results
	for i, sent := range signals {
		switch states[i] {
		case heddlev1.State_STATE_BLOCKED:
			blocked.Ids = append(blocked.Ids, sent.Job.Workflow)
			blocked.Nodes = append(blocked.Nodes, sent.Job.Node)
			blocked.Bodies = append(blocked.Bodies, sent.Value)
			blocked.Senders = append(blocked.Senders, sent.By)
		case heddlev1.State_STATE_SUCCEEDED:
			results.Add(sent.Job, sent.Value)
			audit.Ids = append(audit.Ids, sent.Job.Workflow)
			audit.Nodes = append(audit.Nodes, sent.Job.Node)
			audit.Senders = append(audit.Senders, sent.By)
		}
	}
	if len(blocked.Ids) > 0 {
		tx.queue(db.KeepSignalsSQL, blocked.Rejected, blocked.Ids, blocked.Nodes, blocked.Bodies, blocked.Senders)
	}
	if len(audit.Ids) > 0 {
		queueGenerated(tx, results.Write)
		tx.queue(db.AuditSignalsSQL, audit.Ids, audit.Nodes, audit.Senders)
	}
}
