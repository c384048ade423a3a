package store

import (
	"context"
	"fmt"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// Successes that return a graph are not moved with the others: whether the
// graph can be added is known only when its surroundings are loaded, and a
// refused graph leaves its job as it was.

// then is such a success within a transaction.
type then struct {
	item   int
	taken  []string // names of its graph that its batch has already
	adopt  *promotedJob
	append int // positions of its events
}

// returnsGraph tells whether an item brings a graph.
func returnsGraph(item *model.Finish) bool {
	return item.Then != nil && item.Ending == model.EndSucceeded
}

// knowThens checks returned graphs before the transaction. A faulty one is its
// item's error; the item is done with.
func (f *flush) knowThens(ctx context.Context, todo []int) (ok []int, err error) {
	ok = todo[:0:0]
	for _, i := range todo {
		item := &f.items[i]
		if returnsGraph(item) && len(item.Then.Nodes) == 0 {
			f.own()
			f.items[i].Then = nil
			item = &f.items[i]
		}
		if returnsGraph(item) || item.Round != nil || isFlowItem(item) && !item.WillRetry {
			if err := f.know(ctx, item); isCallersFault(err) {
				f.flushed[i].Err = err
				continue
			} else if err != nil {
				return nil, err
			}
		}
		ok = append(ok, i)
	}
	return ok, nil
}

// know prepares for the nodes that an item adds, and for the run that may follow a flow.
func (f *flush) know(ctx context.Context, item *model.Finish) (err error) {
	if f.now.IsZero() {
		f.now, err = f.store.clock.Now(ctx)
		if err != nil {
			return err
		}
	}
	if returnsGraph(item) {
		return f.store.knowChunk(ctx, item.Then)
	}
	for i := 0; item.Round != nil && i < len(item.Round.Nodes); i++ {
		if chunk := &item.Round.Nodes[i].Chunk; len(chunk.Nodes) > 0 {
			if err := f.store.knowChunk(ctx, chunk); err != nil {
				return err
			}
		}
	}
	if item.WillRetry {
		return nil
	}
	if item.Round != nil {
		if err := f.store.ensureRoute(ctx, item.Round.ContinueOptions); err != nil {
			return err
		}
	}
	return f.store.ensureDay(ctx, tables.DayOf(f.now))
}

// queueThens queues the reads of what the returned graphs go into. Lone jobs
// are locked by their own rows, in the order of their workflows.
func (f *flush) queueThens(tx *pipelinedTx, graphs *graphSet, p *flushPlan) {
	var nodes db.NodesByNumberParams
	var batches db.BatchesUpParams
	var repeated jobList // those that have run before
	for k := range p.thens {
		t := &p.thens[k]
		item := &f.items[t.item]
		id := item.Job.Workflow
		if item.Batch < 0 {
			queueQuery(tx, db.LockLoneQuery, id).forEach(func(r db.LoneJobView) { t.adopt = graphs.get(id).putLone(r) })
		} else {
			graphs.get(id).readHeaders(tx)
			graphs.get(id).readLeftOut(tx, item.Then)
			nodes.Ids, nodes.Nodes = append(nodes.Ids, id), append(nodes.Nodes, item.Job.Node)
		}
		if item.Turn > 0 {
			repeated.add(id, dag.ID(item.Job.Node))
		}
		if item.Batch > 0 {
			batches.Ids, batches.Nodes = append(batches.Ids, id), append(batches.Nodes, item.Batch)
		}
		if names := outerNames(item.Then); item.Batch >= 0 && len(names) > 0 {
			queueQuery(tx, db.TakenNamesQuery, id, item.Batch, names).forEach(func(r db.TakenNamesView) { t.taken = append(t.taken, r.Name()) })
		}
	}
	graphs.readEarlierGraphs(tx, repeated)
	if len(nodes.Ids) > 0 {
		queueQuery(tx, tables.OfOneDay(db.NodesByNumberQuery, nodes.Ids), nodes.Ids, nodes.Nodes).forEach(graphs.putNode)
	}
	if len(batches.Ids) > 0 {
		queueQuery(tx, db.BatchesUpQuery, batches.Ids, batches.Nodes).forEach(graphs.putNode)
	}
}

// decide adds the events of the returned graphs and has the rules decide
// everything. It answers with the items whose rows are not as they say, and
// with those that must be tried apart from the others of their workflow.
func (f *flush) decide(ctx context.Context, tx *pipelinedTx, graphs *graphSet, p *flushPlan) (left []int, err error) {
	byGraph := map[uid.Workflow][]*then{}
	for k := range p.thens {
		t := &p.thens[k]
		planned, stale := f.planThen(graphs, t)
		switch {
		case stale:
			left = append(left, t.item)
		case planned:
			id := f.items[t.item].Job.Workflow
			byGraph[id] = append(byGraph[id], t)
		}
	}
	for {
		refused, err := graphs.decide(ctx, tx, nil)
		if err != nil {
			return nil, err
		}
		if len(refused) == 0 {
			break
		}
		for id, reason := range refused {
			thens := byGraph[id]
			if len(thens) == 0 || slices.ContainsFunc(p.rounds.items, func(r flowItem) bool { return f.items[r.index].Job.Workflow == id }) {
				return nil, reason
			}
			// One graph alone is to blame for the refusal. Of several, the
			// last is tried again on its own, in another transaction.
			last := thens[len(thens)-1]
			byGraph[id] = thens[:len(thens)-1]
			if len(thens) == 1 {
				f.flushed[last.item].Err = reason
			} else {
				left = append(left, last.item)
			}
			graphs.byID[id].dropReturnedGraph(last, f.items[last.item].Job.Node)
		}
	}
	for id, thens := range byGraph {
		g := graphs.byID[id]
		for _, t := range thens {
			p.thenEnds.add(&f.items[t.item], &p.thenBig)
			added, r := g.events[t.append].New, &p.returned
			r.Ids, r.ByNodes = append(r.Ids, id), append(r.ByNodes, f.items[t.item].Job.Node)
			r.FirstNodes, r.Nodes = append(r.FirstNodes, int32(added[0].ID)), append(r.Nodes, int32(len(added)))
		}
	}
	return left, nil
}

// planThen plans one returned graph. stale: its row is not as the item says.
func (f *flush) planThen(graphs *graphSet, t *then) (planned, stale bool) {
	item := &f.items[t.item]
	g := graphs.get(item.Job.Workflow)
	id := dag.ID(item.Job.Node)
	row, ok := g.rows[id]
	if _, twice := g.reportedEnds[id]; twice || !ok || row.kind != kindOpenJob || row.turn != item.Turn || row.before.State != dag.Released || (item.Batch < 0) != (t.adopt != nil) {
		return false, true
	}
	if row.before.Call {
		f.flushed[t.item].Err = fmt.Errorf("%w: a job that a flow has started cannot add nodes with Then; start it inside Flow.Batch", model.ErrRefused)
		return false, false
	}
	if t.adopt != nil {
		t.taken = append(t.taken, t.adopt.name)
	}
	event, err := g.append(f.store, f.now, row.before.Batch, item.Then, t.taken)
	if err != nil {
		f.flushed[t.item].Err = err
		return false, false
	}
	g.stampKeys(&event, g.thenScope(id).Nodes(keyNodes(item.Then)))
	if t.adopt != nil {
		g.addition.adopt = t.adopt
	}
	// As the move will leave the flags; a change beyond them is written after.
	row.flags |= tables.FlagReleased
	if len(item.Result) > tables.PayloadThreshold {
		row.flags |= tables.FlagResultInPayloads
	}
	g.rows[id] = row
	g.reportedEnds[id] = dag.Succeeded
	t.append = len(g.events)
	g.events = append(g.events, g.addedBy(id, t.adopt != nil, true, event), dag.Event{Kind: dag.Report, Node: id, Outcome: dag.Succeeded})
	return true, false
}

// dropReturnedGraph takes a returned graph and its job's end, the last of the graph's
// events, back.
func (g *graph) dropReturnedGraph(t *then, node int32) {
	g.addition.drop(&g.events[t.append])
	g.events = g.events[:t.append]
	delete(g.reportedEnds, dag.ID(node))
	g.decided = false
	if len(g.events) == 0 {
		g.addition = nil
	}
}

// queueThenEnds queues the moves of the jobs whose graphs are added.
func (f *flush) queueThenEnds(tx *pipelinedTx, p *flushPlan) {
	if len(p.thenEnds.Ids) == 0 {
		return
	}
	tx.queue(db.FinishNodesSQL, p.thenEnds.args()...)
	tx.queue(db.PutReturnedGraphsSQL, p.returned.Ids, p.returned.FirstNodes, p.returned.Nodes, p.returned.ByNodes)
	if p := &p.thenBig; len(p.Ids) > 0 {
		tx.queue(tables.OfOneDay(db.PutResultsSQL, p.Ids), p.Ids, p.Nodes, p.Turns, p.Bodies)
	}
}
