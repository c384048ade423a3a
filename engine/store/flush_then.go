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

// returns tells whether an item brings a graph.
func returns(item *model.Finish) bool {
	return item.Then != nil && item.Ending == model.EndSucceeded
}

// knowThens checks returned graphs before the transaction. A faulty one is its
// item's error; the item is done with.
func (f *flush) knowThens(ctx context.Context, todo []int) (ok []int, err error) {
	ok = todo[:0:0]
	for _, i := range todo {
		item := &f.items[i]
		if returns(item) && len(item.Then.Nodes) == 0 {
			f.own()
			f.items[i].Then = nil
			item = &f.items[i]
		}
		if returns(item) || item.Round != nil || ofFlow(item) && !item.WillRetry {
			if err := f.know(ctx, item); isInput(err) {
				f.answers[i].Err = err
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
		f.now, err = f.s.clock.Now(ctx)
		if err != nil {
			return err
		}
	}
	if returns(item) {
		return f.s.knowChunk(ctx, item.Then)
	}
	for i := 0; item.Round != nil && i < len(item.Round.Nodes); i++ {
		if chunk := &item.Round.Nodes[i].Chunk; len(chunk.Nodes) > 0 {
			if err := f.s.knowChunk(ctx, chunk); err != nil {
				return err
			}
		}
	}
	if item.WillRetry {
		return nil
	}
	if item.Round != nil {
		if err := f.s.knowRoute(ctx, item.Round.ContinueOptions); err != nil {
			return err
		}
	}
	return f.s.ensureDay(ctx, tables.DayOf(f.now))
}

// queueThens queues the reads of what the returned graphs go into. Lone jobs
// are locked by their own rows, in the order of their workflows.
func (f *flush) queueThens(w *pipelinedTx, gs *graphs, p *flushPlan) {
	var nodes db.NodesByNumberParams
	var batches db.BatchesUpParams
	var repeated jobList // those that have run before
	for k := range p.thens {
		t := &p.thens[k]
		item := &f.items[t.item]
		id := item.Job.Workflow
		if item.Batch < 0 {
			queueQuery(w, db.LockLoneQuery, id).forEach(func(r db.LoneJobView) { t.adopt = gs.get(id).putLone(r) })
		} else {
			gs.get(id).readHeaders(w)
			gs.get(id).readLeftOut(w, item.Then)
			nodes.Ids, nodes.Nodes = append(nodes.Ids, id), append(nodes.Nodes, item.Job.Node)
		}
		if item.Turn > 0 {
			repeated.add(id, dag.ID(item.Job.Node))
		}
		if item.Batch > 0 {
			batches.Ids, batches.Nodes = append(batches.Ids, id), append(batches.Nodes, item.Batch)
		}
		if names := outerNames(item.Then); item.Batch >= 0 && len(names) > 0 {
			queueQuery(w, db.TakenNamesQuery, id, item.Batch, names).forEach(func(r db.TakenNamesView) { t.taken = append(t.taken, r.Name()) })
		}
	}
	gs.readEarlierGraphs(w, repeated)
	if len(nodes.Ids) > 0 {
		queueQuery(w, tables.OfOneDay(db.NodesByNumberQuery, nodes.Ids), nodes.Ids, nodes.Nodes).forEach(gs.put)
	}
	if len(batches.Ids) > 0 {
		queueQuery(w, db.BatchesUpQuery, batches.Ids, batches.Nodes).forEach(gs.put)
	}
}

// decide adds the events of the returned graphs and has the rules decide
// everything. It answers with the items whose rows are not as they say, and
// with those that must be tried apart from the others of their workflow.
func (f *flush) decide(ctx context.Context, w *pipelinedTx, gs *graphs, p *flushPlan) (left []int, err error) {
	byGraph := map[uid.Workflow][]*then{}
	for k := range p.thens {
		t := &p.thens[k]
		planned, stale := f.planThen(gs, t)
		switch {
		case stale:
			left = append(left, t.item)
		case planned:
			id := f.items[t.item].Job.Workflow
			byGraph[id] = append(byGraph[id], t)
		}
	}
	for {
		refused, err := gs.decide(ctx, w, nil)
		if err != nil {
			return nil, err
		}
		if len(refused) == 0 {
			break
		}
		for id, reason := range refused {
			thens := byGraph[id]
			if len(thens) == 0 || slices.ContainsFunc(p.rounds.list, func(r round) bool { return f.items[r.item].Job.Workflow == id }) {
				return nil, reason
			}
			// One graph alone is to blame for the refusal. Of several, the
			// last is tried again on its own, in another transaction.
			last := thens[len(thens)-1]
			byGraph[id] = thens[:len(thens)-1]
			if len(thens) == 1 {
				f.answers[last.item].Err = reason
			} else {
				left = append(left, last.item)
			}
			gs.byID[id].withdraw(last, f.items[last.item].Job.Node)
		}
	}
	for id, thens := range byGraph {
		g := gs.byID[id]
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
func (f *flush) planThen(gs *graphs, t *then) (planned, stale bool) {
	item := &f.items[t.item]
	g := gs.get(item.Job.Workflow)
	id := dag.ID(item.Job.Node)
	row, ok := g.rows[id]
	if _, twice := g.ended[id]; twice || !ok || row.kind != rowOpen || row.turn != item.Turn || row.was.State != dag.Released || (item.Batch < 0) != (t.adopt != nil) {
		return false, true
	}
	if row.was.Call {
		f.answers[t.item].Err = fmt.Errorf("%w: a job that a flow has started cannot add nodes with Then; start it inside Flow.Batch", model.ErrRefused)
		return false, false
	}
	if t.adopt != nil {
		t.taken = append(t.taken, t.adopt.name)
	}
	event, err := g.append(f.s, f.now, row.was.Batch, item.Then, t.taken)
	if err != nil {
		f.answers[t.item].Err = err
		return false, false
	}
	g.stampKeys(&event, g.thenScope(id).Nodes(keyNodes(item.Then)))
	if t.adopt != nil {
		g.added.adopt = t.adopt
	}
	// As the move will leave the flags; a change beyond them is written after.
	row.flags |= tables.FlagReleased
	if len(item.Result) > tables.PayloadThreshold {
		row.flags |= tables.FlagResultInPayloads
	}
	g.rows[id] = row
	g.ended[id] = dag.Succeeded
	t.append = len(g.events)
	g.events = append(g.events, g.addedBy(id, t.adopt != nil, true, event), dag.Event{Kind: dag.Report, Node: id, Outcome: dag.Succeeded})
	return true, false
}

// withdraw takes a returned graph and its job's end, the last of the graph's
// events, back.
func (g *graph) withdraw(t *then, node int32) {
	g.added.drop(&g.events[t.append])
	g.events = g.events[:t.append]
	delete(g.ended, dag.ID(node))
	g.decided = false
	if len(g.events) == 0 {
		g.added = nil
	}
}

// queueThenEnds queues the moves of the jobs whose graphs are added.
func (f *flush) queueThenEnds(w *pipelinedTx, p *flushPlan) {
	if len(p.thenEnds.Ids) == 0 {
		return
	}
	w.queue(db.FinishNodesSQL, p.thenEnds.args()...)
	w.queue(db.PutReturnedGraphsSQL, p.returned.Ids, p.returned.FirstNodes, p.returned.Nodes, p.returned.ByNodes)
	if p := &p.thenBig; len(p.Ids) > 0 {
		w.queue(tables.OfOneDay(db.PutResultsSQL, p.Ids), p.Ids, p.Nodes, p.Turns, p.Bodies)
	}
}
