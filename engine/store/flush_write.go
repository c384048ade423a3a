package store

import (
	"context"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/engine/unique"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// plan is what a transaction of a flush writes, and what came of it.
type flushPlan struct {
	lone, nodes   ends
	requeue       requeued
	big           db.PutResultsParams
	loneItems     []int
	alone         []uid.Workflow // all lone jobs, ascending
	nodeItems     jobItems
	requeueItems  jobItems
	thens         []then
	thenEnds      ends
	returned      db.PutReturnedGraphsParams
	thenBig       db.PutResultsParams
	loneMoved     int64
	ready         effectsBuilder
	workflows     []uid.Workflow // to lock, ascending
	batches       db.BatchesUpParams
	parents       db.EdgesOfEndsParams
	finishedNodes []finishedNode
	keys          unique.Ends // of lone jobs
	steps         db.DropStepResultsParams
	rounds        roundsPlan
	flows         jobList // whose calls end
}

// jobItems are the items whose rows have not come back as written, by job.
type jobItems map[uid.Job][]int

func (l jobItems) add(job uid.Job, item int) { l[job] = append(l[job], item) }

// written strikes the item of a row that came back. Which of several items of
// one job it was cannot be told from the row: they stay.
func (l jobItems) written(job uid.Job) {
	if len(l[job]) == 1 {
		delete(l, job)
	}
}

// finishedNode is a graph node that the flush has moved to the history.
type finishedNode struct {
	job         uid.Job
	batch       int32
	outcome     dag.Outcome
	flags, turn int32
	join, life  int32
	releasedBy  int32
}

func (f *flush) plan(todo []int) *flushPlan {
	p := &flushPlan{nodeItems: jobItems{}, requeueItems: jobItems{}}
	perBatch := map[uid.Job]int{} // ends of this flush in a workflow, and which batches
	ended := map[uid.Workflow]int32{}
	for _, i := range todo {
		item := &f.items[i]
		if item.Batch >= 0 || returnsGraph(item) || isFlowItem(item) {
			p.workflows = append(p.workflows, item.Job.Workflow)
		}
		if item.Batch < 0 {
			p.alone = append(p.alone, item.Job.Workflow)
		}
		if item.Steps && item.Ending == model.EndSucceeded {
			p.steps.Ids = append(p.steps.Ids, item.Job.Workflow)
			p.steps.Nodes = append(p.steps.Nodes, item.Job.Node)
			p.steps.Turns = append(p.steps.Turns, item.Turn)
		}
		if item.Flags&tables.FlagCall != 0 && !item.WillRetry {
			p.flows.add(item.Job.Workflow, dag.ID(item.Batch))
		}
		switch {
		case isFlowItem(item):
			p.rounds.items = append(p.rounds.items, flowItem{index: i})
		case item.WillRetry:
			p.requeue.add(item)
			p.requeueItems.add(item.Job, i)
		case returnsGraph(item):
			p.thens = append(p.thens, then{item: i})
		case item.Batch < 0:
			p.lone.room(len(todo))
			p.lone.add(item, &p.big)
			p.loneItems = append(p.loneItems, i)
			p.keys.Ended(item.Job.Workflow, item.Flags)
		default:
			p.nodes.room(len(todo))
			p.nodes.add(item, &p.big)
			p.nodeItems.add(item.Job, i)
			ended[item.Job.Workflow]++
			if item.Flags&tables.FlagChildren != 0 {
				p.parents.Ids = append(p.parents.Ids, item.Job.Workflow)
				p.parents.Nodes = append(p.parents.Nodes, item.Job.Node)
			}
			if item.Batch > 0 && item.Flags&tables.FlagCall == 0 {
				perBatch[uid.Job{Workflow: item.Job.Workflow, Node: item.Batch}]++
			}
		}
	}
	slices.SortFunc(p.workflows, uid.Compare)
	p.workflows = slices.Compact(p.workflows)
	for batch := range perBatch {
		p.batches.Ids = append(p.batches.Ids, batch.Workflow)
		p.batches.Nodes = append(p.batches.Nodes, batch.Node)
		p.parents.BatchIds = append(p.parents.BatchIds, batch.Workflow)
		p.parents.Batches = append(p.parents.Batches, batch.Node)
		p.parents.Lims = append(p.parents.Lims, ended[batch.Workflow])
	}
	return p
}

// write runs one transaction over the items todo, and answers with those whose
// rows were not as the items say.
func (f *flush) write(ctx context.Context, todo []int) (left []int, err error) {
	p := f.plan(todo)
	tx, err := f.store.begin(ctx, &f.reign)
	if err != nil {
		return nil, err
	}
	defer tx.close()
	graphs := f.store.newGraphSet()
	if len(p.workflows) > 0 {
		graphs.queueLocks(tx, p.workflows)
	}
	f.queueEnds(tx, p)
	writer := &decisionWriter{}
	var stale []int
	if len(p.workflows) > 0 {
		// Later statements than the lock and the move: their snapshots follow
		// both (C8).
		var edges endEdges
		if len(p.batches.Ids) > 0 {
			queueQuery(tx, db.BatchesUpQuery, p.batches.Ids, p.batches.Nodes).forEach(graphs.putNode)
		}
		if len(p.parents.Ids)+len(p.parents.BatchIds) > 0 {
			queueQuery(tx, tables.OfOneDay(db.EdgesOfEndsQuery, p.parents.BatchIds, p.parents.Ids), p.parents.BatchIds, p.parents.Batches, p.parents.Lims, p.parents.Ids, p.parents.Nodes).forEach(edges.read(graphs))
		}
		if len(p.rounds.items) > 0 {
			f.queueRounds(tx, graphs, &p.rounds)
		}
		if len(p.flows.ids) > 0 {
			graphs.queueFlowReads(tx, p.flows)
		}
		if len(p.thens) > 0 {
			f.queueThens(tx, graphs, p)
		}
		if err := tx.send(ctx); err != nil {
			return nil, err
		}
		for _, n := range p.finishedNodes {
			graphs.get(n.job.Workflow).putReportedEnd(n)
		}
		edges.put(graphs, p)
		stale, err = f.planRounds(graphs, writer, &p.rounds)
		if err != nil {
			return nil, err
		}
		left, err := f.decide(ctx, tx, graphs, p)
		if err != nil {
			return nil, err
		}
		stale = append(stale, left...)
		for _, g := range graphs.sorted() {
			writer.addDecision(g)
			if err := g.addition.queue(tx, g); err != nil {
				return nil, err
			}
		}
		f.queueThenEnds(tx, p)
		p.rounds.queue(tx, &writer.effects)
		writer.queue(tx)
		p.rounds.queueAgain(tx, &writer.effects)
	}
	if len(p.steps.Ids) > 0 {
		tx.queue(tables.OfOneDay(db.DropStepResultsSQL, p.steps.Ids), p.steps.Ids, p.steps.Nodes, p.steps.Turns)
	}
	p.keys.Queue(tx.batch)
	if err := tx.commit(ctx); err != nil {
		return nil, err
	}
	f.committed = true
	f.collect(graphs, writer, p)
	return append(stale, f.missed(p)...), nil
}

// queueEnds queues the moves to the history and the updates of what waits
// again.
func (f *flush) queueEnds(tx *pipelinedTx, p *flushPlan) {
	again := 0
	for _, lone := range p.requeue.Lone {
		if lone {
			again++
		}
	}
	if n := len(p.alone); len(p.lone.Ids) < n && again < n && len(p.lone.Ids)+again+len(p.rounds.items) > 0 {
		tx.queue(db.LockLoneJobsSQL, p.alone) // else statements of one kind lock them
	}
	if len(p.lone.Ids) > 0 {
		tx.queue(db.FinishLoneSQL, p.lone.alone(nil)...).Exec(func(tag commandTag) error {
			p.loneMoved = tag.RowsAffected()
			return nil
		})
	}
	if len(p.nodes.Ids) > 0 {
		queueQuery(tx, db.FinishNodesQuery, p.nodes.args()...).forEach(p.moved)
	}
	if len(p.requeue.Ids) > 0 {
		queueQuery(tx, db.RequeueJobsQuery, p.requeue.args()...).forEach(func(r db.ReadyView) {
			row := takeover.ReadyRow(r)
			p.requeueItems.written(row.Job)
			p.ready.addReady(row)
			if row.Batch >= 0 {
				p.ready.Touched = append(p.ready.Touched, row.Job.Workflow)
			}
		})
	}
	if len(p.big.Ids) > 0 {
		tx.queue(tables.OfOneDay(db.PutResultsSQL, p.big.Ids), p.big.Ids, p.big.Nodes, p.big.Turns, p.big.Bodies)
	}
}

// moved takes a row of FinishNodes.
func (p *flushPlan) moved(r db.FinishNodesView) {
	n := finishedNode{
		job: uid.Job{Workflow: r.WorkflowID(), Node: r.Node()}, batch: r.Batch(), outcome: dag.Outcome(r.Outcome()), flags: r.Flags(),
		join: r.JoinK(), life: r.Life(), releasedBy: r.ReleasedBy(), turn: r.Turn(),
	}
	p.finishedNodes = append(p.finishedNodes, n)
	p.nodeItems.written(n.job)
}

// putReportedEnd puts a moved node as it was before, and reports its end.
func (g *graph) putReportedEnd(n finishedNode) {
	id := dag.ID(n.job.Node)
	node := dag.Node{
		ID: id, Batch: dag.ID(n.batch), State: dag.Released, Join: n.join, Life: n.life, ReleasedBy: dag.ID(n.releasedBy), Hi: -1,
	}
	applyRuleFlags(&node, n.flags)
	node.Released = true
	g.region.Put(node)
	g.rows[id] = nodeRow{kind: kindOpenJob, flags: n.flags, turn: n.turn, before: node}
	g.reportedEnds[id] = n.outcome
	g.events = append(g.events, dag.Event{Kind: dag.Report, Node: id, Outcome: n.outcome})
}

// endEdges collects the rows of EdgesOfEnds.
type endEdges struct {
	out map[uid.Job][]dag.Edge
}

func (e *endEdges) read(graphs *graphSet) func(db.EdgesOfEndsView) {
	e.out = map[uid.Job][]dag.Edge{}
	return func(r db.EdgesOfEndsView) {
		parent := uid.Job{Workflow: r.WorkflowID(), Node: r.Parent()}
		e.out[parent] = append(e.out[parent], dag.Edge{Parent: dag.ID(parent.Node), Child: dag.ID(r.Node()), On: dag.Outcome(r.OnSet())})
		if r.Kind() >= 0 {
			graphs.putNode(r.NodeView())
		}
	}
}

func (e *endEdges) put(graphs *graphSet, p *flushPlan) {
	for parent, edges := range e.out {
		graphs.get(parent.Workflow).region.PutOut(dag.ID(parent.Node), edges)
	}
	// Parents that were asked for and have no edges.
	for i, id := range p.parents.Ids {
		parent := uid.Job{Workflow: id, Node: p.parents.Nodes[i]}
		if _, some := e.out[parent]; !some {
			graphs.get(id).region.PutOut(dag.ID(parent.Node), nil)
		}
	}
}

// endedAlone notes the ends of lone jobs that are committed.
func (f *flush) endedAlone(items []int) {
	f.effects.Ended, f.effects.Succeeded = slices.Grow(f.effects.Ended, len(items)), slices.Grow(f.effects.Succeeded, len(items))
	for _, i := range items {
		item := &f.items[i]
		f.effects.Ended = append(f.effects.Ended, item.Job.Workflow)
		if item.Ending == model.EndSucceeded {
			f.effects.Succeeded = append(f.effects.Succeeded, model.Success{Run: item.Job.Workflow, HasResult: true, Result: item.Result})
		}
	}
}

// collect sums up what the committed transaction changed.
func (f *flush) collect(graphs *graphSet, writer *decisionWriter, p *flushPlan) {
	if p.loneMoved == int64(len(p.loneItems)) {
		f.endedAlone(p.loneItems)
	}
	for _, e := range []*effectsBuilder{&p.ready, &writer.effects} {
		effects := e.build()
		for _, row := range effects.Ready {
			f.effects.addReady(row)
		}
		f.effects.Lanes = append(f.effects.Lanes, effects.Lanes...)
		f.effects.Gone = append(f.effects.Gone, effects.Gone...)
		f.effects.CancelRequests = append(f.effects.CancelRequests, effects.CancelRequests...)
		f.effects.Ended = append(f.effects.Ended, effects.Ended...)
		f.effects.Succeeded = append(f.effects.Succeeded, effects.Succeeded...)
		f.effects.Touched = append(f.effects.Touched, effects.Touched...)
		f.effects.Resumed = append(f.effects.Resumed, effects.Resumed...)
		f.effects.Cascades = f.effects.Cascades || effects.Cascades
		f.effects.Expect(effects.Expires)
	}
}

// missed lists the items whose rows were not found as they say. Of lone ends
// only the number is known.
func (f *flush) missed(p *flushPlan) []int {
	var left []int
	if p.loneMoved < int64(len(p.loneItems)) {
		left = append(left, p.loneItems...)
	}
	for _, items := range []jobItems{p.nodeItems, p.requeueItems} {
		for _, list := range items {
			left = append(left, list...)
		}
	}
	return left
}
