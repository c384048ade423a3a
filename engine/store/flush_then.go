package store

import (
	"context"
	"fmt"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// A handler can return a graph with Then, which is added to its job's batch when the job succeeds. Such a job is not
// moved to the history in the first round trip, as the others are. Whether its graph can be added is known only once the
// rules have decided, and a refused graph must leave the job as it was.

// thensPlan is the part of a flushPlan for the successes that return graphs.
type thensPlan struct {
	items []thenItem

	// These are the arguments of the statements for the items whose graphs are accepted.
	ends           finishParams
	largeResults   largeResults
	returnedGraphs db.PutReturnedGraphsParams
	parts          []db.AcceptPartsParams
}

// thenItem is a success that returns a graph, with what the transaction has found out about it.
type thenItem struct {
	index int // in flush.items
	// appendEvent is the index, in graph.events, of the event that adds its graph. The job's end is the next event.
	appendEvent int
}

// checkReturnedParts checks the parts of the graph that an item returns, if it has any.
func (f *flush) checkReturnedParts(ctx context.Context, index int) (err error) {
	item := &f.items[index]
	if !returnsGraph(item) || item.Then.Parts == nil {
		return nil
	}
	if f.uploads == nil {
		f.uploads = map[int]*checkedUpload{}
	}
	f.uploads[index], err = f.store.checkUpload(ctx, item.Job.Workflow, dag.ID(max(item.Batch, 0)), item.Then)
	return err
}

// queueThenReads queues the reads of the jobs that return graphs, and of the batches that those go into. It also locks
// the jobs that are lone, in the order of their ids.
func (f *flush) queueThenReads(tx *pipelinedTx, graphs *graphSet, plan *thensPlan) {
	var jobsInGraphs, batches nodeList
	var ranBefore nodeList // they may have returned graphs in an earlier life
	var loneJobs []uid.Workflow
	var reads additionReads
	for _, then := range plan.items {
		item := &f.items[then.index]
		id := item.Job.Workflow
		if isOfLoneJob(item) {
			loneJobs = append(loneJobs, id)
		} else {
			reads.add(id, dag.ID(item.Batch), item.Then)
			jobsInGraphs.add(id, dag.ID(item.Job.Node))
		}
		if item.Turn > 0 {
			ranBefore.add(id, dag.ID(item.Job.Node))
		}
		if item.Batch > 0 {
			batches.add(id, dag.ID(item.Batch))
		}
	}
	if len(loneJobs) > 0 {
		queueQuery(tx, db.LockLoneQuery, loneJobs).forEach(func(row db.LoneJobView) { graphs.get(row.WorkflowID()).putLone(row) })
	}
	reads.queue(tx, graphs)
	graphs.queueEarlierGraphsRead(tx, ranBefore)
	graphs.queueNodeReads(tx, jobsInGraphs)
	graphs.queueBatchReads(tx, batches)
}

// decideWithThens adds the events of the returned graphs, and has the rules decide all events of the transaction.
// It returns the items whose rows are not as they expect, and those that must be tried in another transaction.
func (f *flush) decideWithThens(ctx context.Context, tx *pipelinedTx, graphs *graphSet, plan *flushPlan) (unsettled []int, err error) {
	planned := map[uid.Workflow][]*thenItem{}
	for k := range plan.thens.items {
		then := &plan.thens.items[k]
		item := &f.items[then.index]
		g := graphs.get(item.Job.Workflow)
		if !g.isAsGranted(item) {
			unsettled = append(unsettled, then.index)
			continue
		}
		if err := f.planThen(g, then); err != nil {
			f.flushed[then.index].Err = err
			continue
		}
		planned[g.id] = append(planned[g.id], then)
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
			thens := planned[id]
			if len(thens) == 0 || f.hasFlowItemIn(&plan.rounds, id) {
				return nil, reason // a returned graph may not be the cause
			}
			// If the workflow has one returned graph, that is the cause. Of several, the last is left to a later
			// transaction, and the rules decide again without it.
			last := thens[len(thens)-1]
			planned[id] = thens[:len(thens)-1]
			if len(thens) == 1 {
				f.flushed[last.index].Err = withPaths(ctx, tx.queries(), id, reason)
			} else {
				unsettled = append(unsettled, last.index)
			}
			graphs.byID[id].dropReturnedGraph(last, dag.ID(f.items[last.index].Job.Node))
		}
	}

	for id, thens := range planned {
		for _, then := range thens {
			g, item := graphs.byID[id], &f.items[then.index]
			event := &g.events[then.appendEvent]
			plan.thens.addAccepted(item, event.New)
			if upload := f.uploads[then.index]; upload != nil {
				job := dag.ID(item.Job.Node)
				plan.thens.parts = append(plan.thens.parts, upload.acceptance(g, event, g.thenScope(job), job))
			}
		}
	}
	return unsettled, nil
}

// isAsGranted reports whether the job of an item is still as it was at its grant, and no other item has ended it.
func (g *graph) isAsGranted(item *model.Finish) bool {
	id := dag.ID(item.Job.Node)
	row, loaded := g.rows[id]
	_, endedByOtherItem := g.reportedEnds[id]
	isReleased := loaded && row.rowKind == kindOpenJob && row.before.State == dag.Released
	isLoneNow := g.lone != nil
	return isReleased && row.turn == item.Turn && !endedByOtherItem && isLoneNow == isOfLoneJob(item) && !row.before.Replaced
}

// planThen adds two events to g: the append of the returned graph, and the success of its job. An error is the item's own.
func (f *flush) planThen(g *graph, then *thenItem) error {
	item := &f.items[then.index]
	id := dag.ID(item.Job.Node)
	row := g.rows[id]
	if row.before.Call {
		return fmt.Errorf("%w: %w", model.ErrRefused, flow.ErrThenInChild)
	}
	isLone := g.lone != nil
	if isLone {
		g.markNameTaken(dag.Root, g.lone.name)
	}
	upload := f.uploads[then.index]
	if err := upload.refusal(f.store, g); err != nil {
		return err
	}
	event, err := g.planAppend(f.store, f.now, row.before.Batch, item.Then)
	if err != nil {
		return err
	}
	upload.announceIn(&event)
	g.stampKeys(&event, g.thenScope(id).Nodes(keyNodes(item.Then)))
	if isLone {
		g.addition.promoted = g.lone
	}

	// The row gets the flags that FinishNodes will store, so that the writer updates it only if the rules change more.
	row.flags |= tables.FlagReleased
	if len(item.Result) > tables.PayloadThreshold {
		row.flags |= tables.FlagResultInPayloads
	}
	g.rows[id] = row
	g.reportedEnds[id] = dag.Succeeded

	const returned = true // the job does not add the nodes while it runs
	then.appendEvent = len(g.events)
	g.events = append(g.events, g.asAddedByJob(id, isLone, returned, event), dag.Event{Kind: dag.Report, Node: id, Outcome: dag.Succeeded})
	return nil
}

// hasFlowItemIn reports whether the transaction also has the report of a flow of a workflow.
func (f *flush) hasFlowItemIn(rounds *roundsPlan, id uid.Workflow) bool {
	return slices.ContainsFunc(rounds.items, func(fi flowItem) bool { return f.items[fi.index].Job.Workflow == id })
}

// dropReturnedGraph takes back what planThen has done. The item's events must be the last ones of the graph.
func (g *graph) dropReturnedGraph(then *thenItem, job dag.ID) {
	g.addition.drop(&g.events[then.appendEvent])
	g.events = g.events[:then.appendEvent]
	delete(g.reportedEnds, job)
	g.decided = false
	if len(g.events) == 0 {
		g.addition = nil
	}
}

// addAccepted ends a job whose graph the rules have accepted, and records which nodes it has added.
func (plan *thensPlan) addAccepted(item *model.Finish, newNodes []dag.Node) {
	plan.ends.add(item, &plan.largeResults)
	p := &plan.returnedGraphs
	p.Ids = append(p.Ids, item.Job.Workflow)
	p.ByNodes = append(p.ByNodes, item.Job.Node)
	p.FirstNodes = append(p.FirstNodes, int32(newNodes[0].ID))
	p.Nodes = append(p.Nodes, int32(len(newNodes)))
}

// queueEnds queues the statements for the accepted items.
func (plan *thensPlan) queueEnds(tx *pipelinedTx, effects *effectsBuilder) {
	if len(plan.ends.Ids) == 0 {
		return
	}
	tx.queue(db.FinishNodesSQL, plan.ends.args()...)
	p := &plan.returnedGraphs
	tx.queue(db.PutReturnedGraphsSQL, p.Ids, p.FirstNodes, p.Nodes, p.ByNodes)
	plan.largeResults.queue(tx)
	for i := range plan.parts {
		queueAcceptance(tx, &plan.parts[i], effects)
	}
}
