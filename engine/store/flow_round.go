package store

import (
	"fmt"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/internal/flows"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/uniquekey"
)

// A flush cannot write the report of a flow at once, as it does that of a job. What becomes of the flow is known only
// under its lock: the round may be outdated, what it waits for may have happened, or a cancel may have come in between.
// So the flush first reads (queueRoundReads), then decides (planRounds, with a roundPlanner for each flow), and then
// writes (queueWritesAndEnds and queueRequeues).

// flowItem is the report of a flow, with what the transaction has read for it.
type flowItem struct {
	index int // in flush.items

	// hasAwaitedMail is true if a message, or the answer of a delivery, that the round waits for has already arrived.
	hasAwaitedMail bool
	// receivesDroppedMail is true if the round receives a message that somebody has dropped or redirected since the
	// round read it.
	receivesDroppedMail bool
	// start is nil unless an unread message asks for a new run.
	start *startRequest
	// chainCode is set if the flow was submitted alone, and has returned Again.
	chainCode flows.ChainCode

	// conflicts are the stored calls against which the calls of the round are checked.
	conflicts conflictingCalls
	// callsToStandAt are stored calls among which is the one that the flow stands at. They are read only if the round does
	// not bring that call.
	callsToStandAt []*heddlev1.Call
}

// startRequest is the oldest unread message from PostOrStart. It starts a new run when this one ends, provided that
// the unique key is free then.
type startRequest struct {
	message        int64 // its number
	args           []byte
	senderSettings *flowSettings  // nil if an engine of an earlier release has stored the message
	keyHold        uniquekey.Hold // of the run that ends
}

func newStartRequest(row db.FirstStartsView) *startRequest {
	r := &startRequest{message: row.Number(), args: row.Start(), keyHold: uniquekey.Hold{HasTimeLeft: row.Held(), FreeOnFailure: row.Frees()}}
	if row.StartRoute() != 0 {
		r.senderSettings = &flowSettings{
			route:       row.StartRoute(),
			priority:    row.StartPriority(),
			maxAttempts: row.StartAttempts(),
			runAt:       row.StartAt(),
			key:         row.StartKey(),
			opts:        row.StartOpts(),
		}
	}
	return r
}

// roundsPlan is the part of a flushPlan for the reports of flows. It has the arguments of the statements that the
// roundPlanners ask for. What the rules decide, and the rows of the flows that stay open, go to the decisionWriter.
type roundsPlan struct {
	items []flowItem

	calls      db.PutCallsParams
	deliveries db.PutDeliveriesParams
	mail       mailWrites
	details    flowDetailsParams
	stuckFlows db.SetUndosAtFailureParams

	abandonedBatches    nodeList
	cancelledDeliveries db.CancelDeliveriesParams
	unreadFailures      nodeList // flows that succeed without having read a failed call
	changedTags         db.ReplaceTagsParams
	nextLaps            nextLaps

	nextRuns           nextRuns
	loneEnds, nodeEnds finishParams
	largeResults       largeResults
	requeues           requeueParams
}

// queueRoundReads queues the reads of the batches around the flows, and of their calls and mailboxes.
func (f *flush) queueRoundReads(tx *pipelinedTx, graphs *graphSet, plan *roundsPlan) {
	var batches nodeList
	var unchecked []int
	for k := range plan.items {
		found := &plan.items[k]
		item := &f.items[found.index]
		if conflicts := f.checkedByCache[found.index]; conflicts != nil {
			found.conflicts = *conflicts
		} else {
			unchecked = append(unchecked, k)
		}
		if item.Batch > 0 {
			batches.add(item.Job.Workflow, dag.ID(item.Batch))
		}
	}
	f.queueCallKeyReads(tx, graphs, plan)
	f.queueConflictReads(tx, plan, unchecked)
	f.queueCallsToStandAt(tx, plan)
	graphs.queueBatchReads(tx, batches)
	f.queueMailReads(tx, plan)
	f.queueDeliveryReads(tx, plan)
	f.queueChainCodeReads(tx, plan)
}

// queueMailReads queues the reads that set hasAwaitedMail, receivesDroppedMail and start of the items.
func (f *flush) queueMailReads(tx *pipelinedTx, plan *roundsPlan) {
	var awaited db.HaveMailParams
	var received db.DroppedMessagesParams
	var starts db.FirstStartsParams
	// These messages are unread in the table, but this transaction takes them. A nil slice would be sent as NULL.
	beingTaken := []int64{}
	for k := range plan.items {
		item := &f.items[plan.items[k].index]
		ord := int32(k)
		id := item.Job.Workflow
		node := item.Job.Node
		mayFreeUniqueKey := !item.WillRetry && item.Flags&tables.FlagUnique != 0
		// If the deadline of a flow has passed before it began, its messages start no other run, as after a cancel.
		if mayFreeUniqueKey && !item.OverdueInQueue {
			starts.Ords = append(starts.Ords, ord)
			starts.Ids = append(starts.Ids, id)
		}
		if item.Round == nil {
			continue
		}
		for _, call := range item.Round.Calls {
			if call.Message != 0 {
				beingTaken = append(beingTaken, call.Message)
				received.Ords = append(received.Ords, ord)
				received.Ids = append(received.Ids, id)
				received.Nodes = append(received.Nodes, node)
				received.Numbers = append(received.Numbers, call.Message)
			}
		}
		for _, reply := range item.Round.Replies {
			beingTaken = append(beingTaken, reply.GetMessage())
		}
		for _, signal := range item.Round.Awaited.GetSignals() {
			awaited.Ords = append(awaited.Ords, ord)
			awaited.Ids = append(awaited.Ids, id)
			awaited.Nodes = append(awaited.Nodes, node)
			awaited.Signals = append(awaited.Signals, signal)
		}
	}
	if p := &awaited; len(p.Ords) > 0 {
		queueQuery(tx, db.HaveMailQuery, p.Ords, p.Ids, p.Nodes, p.Signals, beingTaken).expect(tx.hop.expectedMail(p.Ids)).forEach(func(row db.HaveMailView) {
			plan.items[row.Ord()].hasAwaitedMail = true
		})
	}
	if p := &received; len(p.Ords) > 0 {
		queueQuery(tx, db.DroppedMessagesQuery, p.Ords, p.Ids, p.Nodes, p.Numbers).expect(noRows).forEach(func(row db.DroppedMessagesView) {
			plan.items[row.Ord()].receivesDroppedMail = true
		})
	}
	if p := &starts; len(p.Ords) > 0 {
		queueQuery(tx, db.FirstStartsQuery, p.Ords, p.Ids, beingTaken).forEach(func(row db.FirstStartsView) {
			plan.items[row.Ord()].start = newStartRequest(row)
		})
	}
}

// planRounds decides what becomes of each flow, and adds the events and writes for that. It returns the items whose rows
// are not as they expect. An error is the fault of one item, but it ends the transaction, because that item may have
// added a part of its writes.
func (f *flush) planRounds(graphs *graphSet, writer *decisionWriter, plan *roundsPlan) (unsettled []int, err error) {
	for k := range plan.items {
		found := &plan.items[k]
		item := &f.items[found.index]
		flushed := &f.flushed[found.index]
		g := graphs.get(item.Job.Workflow)
		id := dag.ID(item.Job.Node)
		flowRow := g.flows[id]
		row := g.rows[id]

		isAsGranted := flowRow != nil && row.turn == item.Turn && row.before.State == dag.Released && !row.before.Parked
		expiredInQueue := item.Worker == "" && !item.WillRetry && item.Round == nil
		switch {
		case !isAsGranted:
			unsettled = append(unsettled, found.index)
			continue
		case !row.before.Flow:
			flushed.Err = tables.Invalid("job %s is not a flow, so its report cannot contain a flow replay (round)", item.Job)
			continue
		case expiredInQueue && row.before.Begun: // a round has stored something since the expiry was noticed
			flushed.Stale = true
			continue
		}
		if found.conflicts.cached == nil {
			flushed.Err = found.conflicts.checkRound(item.Round, flowRow.version, row.before.Life)
		}
		if flushed.Err != nil {
			continue
		}
		planner := roundPlanner{
			flush: f, rounds: plan, writer: writer, graph: g, id: id, flowRow: flowRow, found: found, item: *item, flushed: flushed,
		}
		if err := planner.plan(); err != nil {
			return nil, fmt.Errorf("flow %s: %w", item.Job, err)
		}
		plan.details.add(item.Job, &planner.details)
		planner.addChangedTags(row.opts)
	}
	return unsettled, nil
}

// queueWritesAndEnds queues what the rounds store, and the ends of flows. It must come before the statements of the
// decisionWriter, which may change the same rows further.
func (plan *roundsPlan) queueWritesAndEnds(tx *pipelinedTx, effects *effectsBuilder) {
	if p := &plan.calls; len(p.Ids) > 0 {
		tx.queue(db.PutCallsSQL, p.Ids, p.Nodes, p.Places, p.Children, p.Bodies, p.Names, p.Notes, p.AreNew)
	}
	if p := &plan.deliveries; len(p.Ids) > 0 {
		tx.queue(db.PutDeliveriesSQL, p.Ids, p.Nodes, p.Places, p.Lanes, p.ToParents, p.Undos, p.Authors, p.Restrictions, p.Bodies)
	}
	plan.mail.queue(tx, effects)
	plan.details.queue(tx)
	if p := &plan.stuckFlows; len(p.Ids) > 0 {
		tx.queue(db.SetUndosAtFailureSQL, p.Ids, p.Nodes, p.Undos)
		tx.queue(db.DropRepeatedFailuresSQL, p.Ids, p.Nodes)
	}
	plan.abandonedBatches.queue(tx, db.AbandonBatchesSQL)
	if p := &plan.cancelledDeliveries; len(p.Ids) > 0 {
		tx.queue(db.CancelDeliveriesSQL, p.Ids, p.Nodes, p.Places)
	}
	if flows := plan.unreadFailures; len(flows.ids) > 0 {
		tx.queue(db.AddUnreadFailuresSQL, flows.ids, flows.nodes, tables.TimeParam(time.Now()))
	}
	if p := &plan.changedTags; len(p.Ids) > 0 {
		tx.queue(db.ReplaceTagsSQL, p.Ids, p.Nodes, p.Opts, p.Removed, p.Added)
	}
	plan.nextLaps.queue(tx)
	plan.nextRuns.queue(tx, effects)
	if len(plan.loneEnds.Ids) > 0 {
		tx.queue(db.FinishLoneSQL, plan.loneEnds.args()...)
	}
	if len(plan.nodeEnds.Ids) > 0 {
		tx.queue(db.FinishNodesSQL, plan.nodeEnds.args()...)
	}
	plan.largeResults.queue(tx)
}

// queueRequeues lets the flows whose attempts are to be repeated wait again. It must come after the statements of the
// decisionWriter, so that the rows which it returns for the dispatcher are the final ones.
func (plan *roundsPlan) queueRequeues(tx *pipelinedTx, effects *effectsBuilder) {
	if len(plan.requeues.Ids) == 0 {
		return
	}
	queueQuery(tx, db.RequeueJobsQuery, plan.requeues.args()...).forEach(func(row db.ReadyView) {
		effects.addReadyView(row)
		effects.Touched = append(effects.Touched, row.WorkflowID())
	})
}

// cacheReports caches what a committed transaction has stored for the flows that stay open.
func (f *flush) cacheReports(graphs *graphSet, plan *roundsPlan) {
	for k := range plan.items {
		job := f.items[plan.items[k].index].Job
		g := graphs.get(job.Workflow)
		_, hasEnded := g.reportedEnds[dag.ID(job.Node)]
		if row := g.flows[dag.ID(job.Node)]; row != nil && row.report != nil && !hasEnded {
			f.store.lastReports.put(f.reign.Epoch, job, row.report)
		}
	}
}
