package store

import (
	"context"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// A retry with downstream starts all members of a batch again. A job among them then adds its nodes once more, so the
// nodes that it has added before must not run again as well. If those have succeeded, they are hidden from the rules.

// retriesDownstream reports whether one of the events is a retry with downstream.
func (g *graph) retriesDownstream() bool {
	return slices.ContainsFunc(g.events, func(e dag.Event) bool { return e.Downstream })
}

// isRerun reports whether the event is a rerun, which never comes with others.
func (g *graph) isRerun() bool { return len(g.events) == 1 && g.events[0].Kind == dag.Rerun }

// mayReplaceNodes reports whether the decision may start jobs over that have added nodes.
func (g *graph) mayReplaceNodes() bool { return g.decided && (g.retriesDownstream() || g.isRerun()) }

// queueAdditionsRead queues the read of which job has added which nodes. Only a retry with downstream needs that.
func (g *graph) queueAdditionsRead(tx *pipelinedTx) {
	if g.additionsReadQueued || !g.retriesDownstream() {
		return
	}
	g.additionsReadQueued = true
	const onlyReplaced = false
	queueQuery(tx, db.AdditionsQuery, g.id, onlyReplaced).forEach(func(r db.AdditionsView) {
		g.storedAdditions = append(g.storedAdditions, db.AdditionsRow{FirstNode: r.FirstNode(), Nodes: r.Nodes(), ByNode: r.ByNode()})
	})
}

// isHiddenMember reports whether the rules do not get a node among the members of its batch: another member has added
// it, nothing in it has failed or was cancelled, and the retry does not reopen it.
func (g *graph) isHiddenMember(id dag.ID) bool {
	stored, wasAdded := db.AdditionOf(g.storedAdditions, int32(id))
	if !wasAdded || g.reopened[id] {
		return false
	}
	member := g.rows[id].before
	adder, loaded := g.rows[dag.ID(stored.ByNode)]
	addedBySibling := loaded && adder.before.Batch == member.Batch
	isDone := member.Outcome == dag.Succeeded || member.SelfSkipped
	return addedBySibling && isDone && member.NumFailed+member.NumCancelled == 0
}

// revealReopenedMembers stops hiding the nodes that the decision reopens and does not replace, such as a retried wait or
// the batches around it. Their batch could not start them otherwise. It reports whether the decision has missed any.
func (g *graph) revealReopenedMembers() (missed bool) {
	g.reopened = map[dag.ID]bool{}
	for i := range g.decision.Changes {
		node := &g.decision.Changes[i].Node
		if node.State == dag.Ended || g.replaced.ranges.has(node.ID) {
			continue
		}
		if members, loaded := g.region.Members(node.Batch); loaded && g.isHiddenMember(node.ID) {
			g.region.PutMembers(node.Batch, append(members, node.ID))
			missed = true
		}
		g.reopened[node.ID] = true
	}
	return missed
}

// replacedNodes are the nodes that a decision drops, because the jobs that added them start over.
type replacedNodes struct {
	ranges nodeRanges // with those that earlier commands have dropped
	// listed are those that the event names. If there are many, ResetStep events bring the independent ones.
	listed []dag.ID
	// unmarked counts the jobs in ranges that are not marked as replaced yet. It is only read if there are many.
	unmarked []db.CountReplaceableRow
}

// dropReplacedNodes decides reruns and retries with downstream a second time, now with the nodes that the affected jobs had
// added. Those jobs will add their nodes again, and otherwise the old ones would run beside the new. It returns the
// runs that are refused after all.
func (graphs *graphSet) dropReplacedNodes(ctx context.Context, tx *pipelinedTx, leasesOf func(uid.Workflow) (Leases, error)) (map[uid.Workflow]error, error) {
	originalEvents := map[*graph][]dag.Event{}
	for _, g := range graphs.sorted() {
		if !g.mayReplaceNodes() {
			continue
		}
		if err := g.findReplacedNodes(ctx, tx); err != nil {
			return nil, err
		}
		if g.revealReopenedMembers() {
			g.forgetDecision()
		}
		if len(g.replaced.ranges) > 0 {
			originalEvents[g] = g.events
			g.events = g.eventsWithReplaced()
			g.forgetDecision()
		}
	}
	refused, err := graphs.decide(ctx, tx, leasesOf)
	for g, events := range originalEvents {
		g.events = events // callers count one changed job for each event
	}
	return refused, err
}

// findReplacedNodes sets g.replaced from the decision.
func (g *graph) findReplacedNodes(ctx context.Context, tx *pipelinedTx) error {
	var startsOver []int32
	for i := range g.decision.Changes {
		change := &g.decision.Changes[i]
		if row := g.rows[change.Node.ID]; !change.Node.IsBatch && change.OtherInputs(&row.before) {
			startsOver = append(startsOver, int32(change.Node.ID))
		}
	}
	g.replaced = replacedNodes{}
	found := &g.replaced
	queueQuery(tx, db.AdditionsToReplaceQuery, startsOver, g.id).forEach(func(row db.NodeRangeView) {
		found.ranges.add(dag.ID(row.FirstNode()), dag.ID(row.FirstNode()+row.Nodes()-1))
	})
	if err := tx.send(ctx); err != nil {
		return err
	}
	found.ranges.merge()
	if found.ranges.size() <= int64(g.region.ResetLimit) {
		found.listed = found.ranges.ids()
		return nil
	}
	tx.allowLongPlan()
	queueQuery(tx, db.ConnectedNodesQuery, found.ranges.los(), found.ranges.his(), g.id).forEach(func(row db.ConnectedNodesView) {
		found.listed = append(found.listed, dag.ID(row.Node()))
	})
	hasJobUnderWay := false
	queueQuery(tx, db.CountReplaceableQuery, found.ranges.los(), found.ranges.his(), g.id).forEach(func(row db.CountReplaceableView) {
		found.unmarked = append(found.unmarked, db.CountReplaceableRow{Batch: row.Batch(), Outcome: row.Outcome(), Jobs: row.Jobs()})
		if row.UnderWay() != 0 { // the rules refuse a rerun because of it
			hasJobUnderWay = true
			found.listed = append(found.listed, dag.ID(row.UnderWay()))
		}
	})
	err := tx.send(ctx)
	isRunning := slices.ContainsFunc(g.leases, func(l fsm.Lease) bool { return found.ranges.has(dag.ID(l.Job.Node)) })
	if g.isRerun() && hasJobUnderWay && !isRunning && found.ranges.size() <= dag.WaitingResetLimit { // the rules must see each waiting job
		found.listed, found.unmarked = found.ranges.ids(), nil
	}
	found.listed = slices.Compact(slices.Sorted(slices.Values(found.listed)))
	return err
}

// eventsWithReplaced returns the events of the graph, completed with g.replaced.
func (g *graph) eventsWithReplaced() []dag.Event {
	var batches []dag.ID
	for _, count := range g.replaced.unmarked {
		batches = append(batches, dag.ID(count.Batch))
	}
	batches = slices.Compact(batches)
	events := slices.Clone(g.events)
	for i := range events {
		events[i].WithReplaced = batches
	}
	if g.isRerun() {
		rerun := &events[0]
		rerun.Replaced = g.replaced.listed
		// A node need not be rerun if another start of the same rerun replaces it.
		if starts := slices.DeleteFunc(append([]dag.ID{rerun.Node}, rerun.Members...), g.replaced.ranges.has); len(starts) > 0 {
			rerun.Node, rerun.Members = starts[0], starts[1:]
		}
		return events
	}
	return append(events, dag.Event{Kind: dag.Drop, Members: g.replaced.listed, WithReplaced: batches})
}
