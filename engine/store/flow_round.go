package store

import (
	"fmt"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// All items of flows come this way. What becomes of one is known only behind the lock: its round
// may be outdated, what it waits for may have happened, and a cancel may have come in between.

// flowItem is such an item within a transaction.
type flowItem struct {
	index int
	mail  bool // a message is there for which it would wait
	// dropped: the round receives a message that somebody has dropped or redirected since it read it.
	dropped bool
	// started is the run that the first unread message asks for, if any does. senderSettings is nil if an earlier release has stored that message.
	started        nextRun
	senderSettings *flowSettings
	// held: the run keeps its unique key after its end, so no other can start. frees: unless it fails.
	held, frees bool
	history     flow.History
	// replacedBytes is the size of the stored calls that the round writes anew.
	replacedBytes int
	damaged       error // one of them cannot be decoded
	// callsToStandAt are some stored calls, if the round does not bring the one at which the flow stands.
	callsToStandAt []*heddlev1.Call
}

// roundsPlan is what the rounds of a transaction write beyond the rules.
type roundsPlan struct {
	items       []flowItem
	calls       db.PutCallsParams
	taken       db.TakeMessagesParams
	replies     db.PutRepliesParams
	published   db.PublishParams
	failed      db.SetUndosAtFailureParams
	lone, nodes ends
	big         db.PutResultsParams
	requeue     requeued
	next        nextRuns
	more        []func(*pipelinedTx)
}

// isFlowItem reports whether an item comes this way.
func isFlowItem(item *model.Finish) bool {
	return item.Round != nil || item.Ending == model.EndParked || item.Flags&tables.FlagFlow != 0
}

// queueRounds queues the reads of the flows and their mailboxes.
func (f *flush) queueRounds(tx *pipelinedTx, graphs *graphSet, p *roundsPlan) {
	var flows, holders jobList
	var mail db.HaveMailParams
	var starts db.FirstStartsParams
	var received db.DroppedMessagesParams
	taken := []int64{}
	for k, r := range p.items {
		item := &f.items[r.index]
		id := item.Job.Workflow
		flows.add(id, dag.ID(item.Job.Node))
		if item.Batch > 0 {
			holders.add(id, dag.ID(item.Batch))
		}
		if !item.WillRetry && item.Flags&tables.FlagUnique != 0 && !overdueUnbegun(item) {
			starts.Ords, starts.Ids = append(starts.Ords, int32(k)), append(starts.Ids, id)
		}
		if item.Round == nil {
			continue
		}
		for _, c := range item.Round.Calls {
			if c.Message != 0 {
				taken = append(taken, c.Message)
				received.Ords, received.Ids = append(received.Ords, int32(k)), append(received.Ids, id)
				received.Nodes, received.Numbers = append(received.Nodes, item.Job.Node), append(received.Numbers, c.Message)
			}
		}
		for _, reply := range item.Round.Replies {
			taken = append(taken, reply.GetMessage())
		}
		for _, signal := range item.Round.Awaited.GetSignals() {
			mail.Ords, mail.Ids = append(mail.Ords, int32(k)), append(mail.Ids, id)
			mail.Nodes, mail.Signals = append(mail.Nodes, item.Job.Node), append(mail.Signals, signal)
		}
	}
	graphs.queueFlowReads(tx, flows)
	f.readCallFacts(tx, graphs, p)
	f.queueHistories(tx, p)
	f.queueCallsToStandAt(tx, p)
	if len(holders.ids) > 0 {
		queueQuery(tx, db.BatchesUpQuery, holders.ids, holders.nodes).forEach(graphs.putNode)
	}
	if len(mail.Ords) > 0 {
		queueQuery(tx, db.HaveMailQuery, mail.Ords, mail.Ids, mail.Nodes, mail.Signals, taken).forEach(func(r db.HaveMailView) { p.items[r.Ord()].mail = true })
	}
	if len(received.Ords) > 0 {
		queueQuery(tx, db.DroppedMessagesQuery, received.Ords, received.Ids, received.Nodes, received.Numbers).forEach(func(r db.DroppedMessagesView) { p.items[r.Ord()].dropped = true })
	}
	if len(starts.Ords) > 0 {
		queueQuery(tx, db.FirstStartsQuery, starts.Ords, starts.Ids, taken).forEach(func(r db.FirstStartsView) { p.items[r.Ord()].readFirstStart(r) })
	}
}

// readFirstStart takes a row of FirstStarts.
func (r *flowItem) readFirstStart(row db.FirstStartsView) {
	r.started = nextRun{message: row.Number(), args: row.Start()}
	r.held, r.frees = row.Held(), row.Frees()
	if route := row.StartRoute(); route != 0 {
		r.senderSettings = &flowSettings{route: route, priority: row.StartPriority(), maxAttempts: row.StartAttempts(), runAt: row.StartAt(), key: row.StartKey(), opts: row.StartOpts()}
	}
}

// planRounds adds the events of all rounds. It returns the items whose rows are not as they say.
// An error is the fault of one item.
func (f *flush) planRounds(graphs *graphSet, writer *decisionWriter, p *roundsPlan) (left []int, err error) {
	for k := range p.items {
		r := &p.items[k]
		item := &f.items[r.index]
		g, id := graphs.get(item.Job.Workflow), dag.ID(item.Job.Node)
		fr, row := g.flows[id], g.rows[id]
		switch {
		case fr == nil || row.turn != item.Turn || row.before.State != dag.Released || row.before.Parked:
			left = append(left, r.index)
		case !row.before.Flow:
			f.flushed[r.index].Err = tables.Invalid("job %s is not a flow, so it has no rounds", item.Job)
		case item.Worker == "" && !item.WillRetry && item.Round == nil && row.before.Begun: // its wait in the queue was over, but it has begun after all
			f.flushed[r.index].Stale = true
		default:
			f.flushed[r.index].Err = r.checkWrite(item.Round, fr, row.before.Life)
			if f.flushed[r.index].Err != nil {
				continue
			}
			t := roundPlanner{f: f, p: p, wr: writer, g: g, id: id, row: fr, round: r, item: *item, answer: &f.flushed[r.index]}
			if err := t.plan(); err != nil {
				return nil, fmt.Errorf("flow %s: %w", item.Job, err)
			}
		}
	}
	return left, nil
}

// queue queues what the rounds have gathered, and the ends of their flows. The rules' changes follow.
func (p *roundsPlan) queue(tx *pipelinedTx, effects *effectsBuilder) {
	if q := &p.calls; len(q.Ids) > 0 {
		tx.queue(db.PutCallsSQL, q.Ids, q.Nodes, q.Places, q.Children, q.Bodies, q.Names, q.Notes)
	}
	if q := &p.taken; len(q.Ids) > 0 {
		tx.queue(db.TakeMessagesSQL, q.Ids, q.Nodes, q.Numbers, q.Places)
	}
	if q := &p.replies; len(q.Ids) > 0 {
		tx.queue(db.PutRepliesSQL, q.Ids, q.Nodes, q.Numbers, q.Replies, q.Rejected, q.Calls)
	}
	if q := &p.published; len(q.Ids) > 0 {
		tx.queue(db.PublishSQL, q.Ids, q.Nodes, q.Bodies)
	}
	if q := &p.failed; len(q.Ids) > 0 {
		tx.queue(db.SetUndosAtFailureSQL, q.Ids, q.Nodes, q.Undos)
		tx.queue(db.DropRepeatedFailuresSQL, q.Ids, q.Nodes)
	}
	for _, queue := range p.more {
		queue(tx)
	}
	p.next.queue(tx, effects)
	if len(p.lone.Ids) > 0 {
		tx.queue(db.FinishLoneSQL, p.lone.alone(nil)...)
	}
	if len(p.nodes.Ids) > 0 {
		tx.queue(db.FinishNodesSQL, p.nodes.args()...)
	}
	if q := &p.big; len(q.Ids) > 0 {
		tx.queue(tables.OfOneDay(db.PutResultsSQL, q.Ids), q.Ids, q.Nodes, q.Turns, q.Bodies)
	}
}

// queueAgain comes after the rules' changes: it lets the flows wait whose attempts have failed.
func (p *roundsPlan) queueAgain(tx *pipelinedTx, effects *effectsBuilder) {
	if len(p.requeue.Ids) > 0 {
		queueQuery(tx, db.RequeueJobsQuery, p.requeue.args()...).forEach(func(r db.ReadyView) {
			row := takeover.ReadyRow(r)
			effects.addReady(row)
			effects.Touched = append(effects.Touched, row.Job.Workflow)
		})
	}
}
