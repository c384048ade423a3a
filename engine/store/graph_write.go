package store

import (
	"context"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/engine/unique"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/retry"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// decisionWriter turns decisions into statements over sets of rows, whatever number of
// workflows they are about, and sums up their effects.
type decisionWriter struct {
	releaseJobs  db.ReleaseJobsParams
	setJobs      db.SetJobsParams
	endJobs      db.EndJobsParams
	keepEnds     db.KeepEndsParams
	reviveJobs   db.ReviveJobsParams
	setFinished  db.SetFinishedParams
	setBatches   db.SetBatchesParams
	setWorkflows db.SetWorkflowsParams
	putCascades  db.PutCascadesParams
	dropCascades db.DropCascadesParams
	uniqueKeys   unique.Ends
	retryCleanup retryCleanup
	flows        flowWrites

	forgetSteps bool // jobs that are taken back forget their steps
	revivedJobs int  // jobs that were taken back
	effects     effectsBuilder
}

// addDecision takes the decision of one graph.
func (writer *decisionWriter) addDecision(g *graph) {
	defer writer.flows.addRoundsWithoutChange(writer, g)
	if !g.decided {
		return
	}
	if len(g.events) > 0 {
		writer.effects.Touched = append(writer.effects.Touched, g.id)
	}
	for _, i := range g.decision.Dropped {
		g.addition.drop(&g.events[i])
	}
	for i := range g.decision.Changes {
		c := &g.decision.Changes[i]
		row, known := g.rows[c.Node.ID]
		switch {
		case c.New || !known:
			// The row is written by the append, in its last state but for the
			// end of a job.
			g.addition.settle(writer, g, c)
		case row.kind == kindBatch:
			writer.addBatchChange(g, c, &row)
		case row.kind == kindFinishedJob:
			writer.addFinishedJobChange(g, c, &row)
		default:
			writer.addOpenJobChange(g, c, &row)
		}
	}
}

func (writer *decisionWriter) addBatchChange(g *graph, c *dag.Change, row *nodeRow) {
	n := &c.Node
	flags := withRuleFlags(n, row.flags)
	if n.ID == dag.Root && c.Ended {
		writer.effects.Ended = append(writer.effects.Ended, g.id)
		if n.Outcome == dag.Succeeded && (g.flowResult != nil || row.flags&tables.FlagFlow == 0) {
			writer.effects.Succeeded = append(writer.effects.Succeeded, model.Success{Run: g.id, HasResult: g.flowResult != nil, Result: g.flowResult})
		}
	}
	if n.ID == dag.Root {
		switch ended := n.State == dag.Ended; {
		case ended && (c.Ended || row.before.State != dag.Ended):
			writer.uniqueKeys.Ended(g.id, row.flags)
		case !ended && row.before.State == dag.Ended:
			writer.uniqueKeys.Again(g.id, row.flags)
		}
	}
	if n.ID == dag.Root && g.rootImplied {
		return
	}
	if n.ID == dag.Root {
		p := &writer.setWorkflows
		if n.Cancelled && !row.before.Cancelled && flags&tables.FlagPaused != 0 {
			flags &^= tables.FlagPaused // a cancel lifts the pause
			writer.effects.Resumed = append(writer.effects.Resumed, g.id)
		}
		p.Ids = append(p.Ids, g.id)
		p.States = append(p.States, int16(n.State))
		p.Outcomes = append(p.Outcomes, int16(n.Outcome))
		p.Flags = append(p.Flags, flags)
		p.Lives = append(p.Lives, n.Life)
		p.Totals = append(p.Totals, n.Total)
		p.Succeeded = append(p.Succeeded, n.NumSucceeded)
		p.Failed = append(p.Failed, n.NumFailed)
		p.Cancelled = append(p.Cancelled, n.NumCancelled)
		p.Skipped = append(p.Skipped, n.NumSkipped)
	} else {
		p := &writer.setBatches
		p.Ids = append(p.Ids, g.id)
		p.Nodes = append(p.Nodes, int32(n.ID))
		p.States = append(p.States, int16(n.State))
		p.Outcomes = append(p.Outcomes, int16(n.Outcome))
		p.Flags = append(p.Flags, flags)
		p.Needs = append(p.Needs, n.Need)
		p.Slacks = append(p.Slacks, n.Slack)
		p.Lives = append(p.Lives, n.Life)
		p.ReleasedBys = append(p.ReleasedBys, int32(n.ReleasedBy))
		p.Los = append(p.Los, int32(n.Lo))
		p.His = append(p.His, int32(n.Hi))
		p.Totals = append(p.Totals, n.Total)
		p.Succeeded = append(p.Succeeded, n.NumSucceeded)
		p.Failed = append(p.Failed, n.NumFailed)
		p.Cancelled = append(p.Cancelled, n.NumCancelled)
		p.Skipped = append(p.Skipped, n.NumSkipped)
	}
	switch {
	case n.Cascade != dag.NoCascade && (c.Cascade || n.Cascade != row.before.Cascade):
		writer.addCascade(g.id, n)
	case n.Cascade == dag.NoCascade && row.before.Cascade != dag.NoCascade:
		writer.dropCascades.Ids = append(writer.dropCascades.Ids, g.id)
		writer.dropCascades.Nodes = append(writer.dropCascades.Nodes, int32(n.ID))
	}
}

// addCascade writes down that an event goes on down the members of a batch.
func (writer *decisionWriter) addCascade(id uid.Workflow, n *dag.Node) {
	p := &writer.putCascades
	p.Ids = append(p.Ids, id)
	p.Nodes = append(p.Nodes, int32(n.ID))
	p.Kinds = append(p.Kinds, int16(n.Cascade))
	p.Cursors = append(p.Cursors, int32(n.Lo))
	writer.effects.Cascades = true
}

// addOpenJobChange writes a change of a job that has not ended, or that the event's own
// report has moved to the history.
func (writer *decisionWriter) addOpenJobChange(g *graph, c *dag.Change, row *nodeRow) {
	n := &c.Node
	flags := withRuleFlags(n, row.flags)
	if outcome, moved := g.reportedEnds[n.ID]; moved {
		if n.Outcome != outcome || flags != row.flags {
			writer.addFinishedJobUpdate(g.id, n, flags, 0)
		}
		return
	}
	if c.Told {
		writer.effects.CancelRequests = append(writer.effects.CancelRequests, uid.Job{Workflow: g.id, Node: int32(n.ID)})
	}
	was := row.before.State
	switch {
	case n.State == dag.Ended:
		if n.Flow && n.Begun {
			writer.flows.marks.addEnded(g.id, n.ID, flow.Remains{CutOff: flags&tables.FlagCutOff != 0})
		}
		p := &writer.endJobs
		p.Ids = append(p.Ids, g.id)
		p.Nodes = append(p.Nodes, int32(n.ID))
		p.Outcomes = append(p.Outcomes, int16(n.Outcome))
		p.Flags = append(p.Flags, flags)
		p.Lives = append(p.Lives, n.Life)
		p.ReleasedBys = append(p.ReleasedBys, int32(n.ReleasedBy))
	case n.Flow && n.State == dag.Released && was == dag.Released:
		writer.flows.addChange(writer, g, c, row)
	case n.State == dag.Released && was != dag.Released:
		o := decodeJobOptions(row.opts)
		p := &writer.releaseJobs
		p.Ids = append(p.Ids, g.id)
		p.Nodes = append(p.Nodes, int32(n.ID))
		p.ReleasedBys = append(p.ReleasedBys, int32(n.ReleasedBy))
		p.Flags = append(p.Flags, flags)
		p.Lives = append(p.Lives, n.Life)
		p.Delays = append(p.Delays, durationMicros(o.GetDelay()))
		p.Waits = append(p.Waits, waitTimeoutMicros(n, o))
		p.Deadlines = append(p.Deadlines, durationMicros(o.GetDeadline()))
	default:
		writer.addOpenJobUpdate(g.id, n, flags)
	}
	if was == dag.Released && n.State != dag.Released {
		writer.effects.Gone = append(writer.effects.Gone, dispatch.JobTurn{Job: uid.Job{Workflow: g.id, Node: int32(n.ID)}, Turn: row.turn})
	}
}

func (writer *decisionWriter) addOpenJobUpdate(id uid.Workflow, n *dag.Node, flags int32) {
	need, slack := blockedCounters(n)
	p := &writer.setJobs
	p.Ids = append(p.Ids, id)
	p.Nodes = append(p.Nodes, int32(n.ID))
	p.States = append(p.States, int16(n.State))
	p.Needs = append(p.Needs, need)
	p.Slacks = append(p.Slacks, slack)
	p.Flags = append(p.Flags, flags)
	p.Lives = append(p.Lives, n.Life)
	p.ReleasedBys = append(p.ReleasedBys, int32(n.ReleasedBy))
}

// blockedCounters of a node that is not blocked mean nothing and are not kept.
func blockedCounters(n *dag.Node) (need, slack int32) {
	if n.State != dag.Blocked {
		return 0, 0
	}
	return n.Need, n.Slack
}

// addFinishedJobChange writes a change of a job that has ended before.
func (writer *decisionWriter) addFinishedJobChange(g *graph, c *dag.Change, row *nodeRow) {
	n := &c.Node
	flags := withRuleFlags(n, row.flags)
	if c.Reset && row.before.Outcome != dag.Skipped {
		writer.retryCleanup.add(g.id, c, row, writer.forgetSteps)
		if n.Begun && n.Total == 0 && n.Outcome != dag.Succeeded && (writer.forgetSteps || c.OtherInputs(&row.before) && !g.retriesFromCall(n.ID)) {
			writer.flows.forgetCalls(g.id, n.ID, -1, false)
		}
		writer.keepEnds.Ids = append(writer.keepEnds.Ids, g.id)
		writer.keepEnds.Nodes = append(writer.keepEnds.Nodes, int32(n.ID))
	}
	if n.State == dag.Ended {
		ended := int32(0)
		if c.Reset {
			ended = 1
		}
		writer.addFinishedJobUpdate(g.id, n, flags, ended)
		return
	}
	o := decodeJobOptions(row.opts)
	need, slack := blockedCounters(n)
	p := &writer.reviveJobs
	p.Ids = append(p.Ids, g.id)
	p.Nodes = append(p.Nodes, int32(n.ID))
	p.States = append(p.States, int16(n.State))
	p.Needs = append(p.Needs, need)
	p.Slacks = append(p.Slacks, slack)
	p.Flags = append(p.Flags, flags&^tables.FlagResultInPayloads)
	p.Lives = append(p.Lives, n.Life)
	p.ReleasedBys = append(p.ReleasedBys, int32(n.ReleasedBy))
	p.Budgets = append(p.Budgets, int32(retry.Attempts(o.GetRetry())))
	p.Delays = append(p.Delays, durationMicros(o.GetDelay()))
	p.Waits = append(p.Waits, waitTimeoutMicros(n, o))
	p.Deadlines = append(p.Deadlines, durationMicros(o.GetDeadline()))
	if n.Flow && n.Begun {
		writer.flows.marks.revived.add(g.id, n.ID)
	}
	if n.Total > 0 { // a flow whose calls run again
		writer.flows.addUpdate(g.id, n, flags&^tables.FlagResultInPayloads, roundMark{}, flowStays, 0)
	}
	if row.before.Outcome != dag.Skipped { // what never ran waits again, no more
		writer.revivedJobs++
	}
}

func (writer *decisionWriter) addFinishedJobUpdate(id uid.Workflow, n *dag.Node, flags, ended int32) {
	p := &writer.setFinished
	p.Ids = append(p.Ids, id)
	p.Nodes = append(p.Nodes, int32(n.ID))
	p.Outcomes = append(p.Outcomes, int16(n.Outcome))
	p.Flags = append(p.Flags, flags)
	p.Lives = append(p.Lives, n.Life)
	p.Ended = append(p.Ended, ended)
}

// waitTimeoutMicros returns the wait timeout of a job in microseconds. A flow that has begun has none.
func waitTimeoutMicros(n *dag.Node, o *heddlev1.JobOptions) int64 {
	if n.Begun {
		return 0
	}
	return durationMicros(o.GetWaitTimeout())
}

// durationMicros gives a duration in microseconds; none, or a negative one, is 0.
func durationMicros(d *durationpb.Duration) int64 {
	return max(0, d.AsDuration().Microseconds())
}

// queue queues the statements for all that was added.
func (writer *decisionWriter) queue(w *pipelinedTx) {
	ready := func(r db.ReadyView) { writer.effects.addReady(takeover.ReadyRow(r)) }
	if p := &writer.keepEnds; len(p.Ids) > 0 {
		w.queue(db.KeepEndsSQL, p.Ids, p.Nodes)
	}
	if p := &writer.reviveJobs; len(p.Ids) > 0 {
		queueQuery(w, db.ReviveJobsQuery, p.Ids, p.Nodes, p.States, p.Needs, p.Slacks, p.Flags, p.Lives, p.ReleasedBys, p.Budgets, p.Delays, p.Waits, p.Deadlines).forEach(ready)
	}
	if p := &writer.setJobs; len(p.Ids) > 0 {
		w.queue(db.SetJobsSQL, p.Ids, p.Nodes, p.States, p.Needs, p.Slacks, p.Flags, p.Lives, p.ReleasedBys)
	}
	if p := &writer.releaseJobs; len(p.Ids) > 0 {
		queueQuery(w, db.ReleaseJobsQuery, p.Ids, p.Nodes, p.ReleasedBys, p.Flags, p.Lives, p.Delays, p.Waits, p.Deadlines).forEach(ready)
	}
	if p := &writer.endJobs; len(p.Ids) > 0 {
		w.queue(db.EndJobsSQL, p.Ids, p.Nodes, p.Outcomes, p.Flags, p.Lives, p.ReleasedBys)
	}
	if p := &writer.setFinished; len(p.Ids) > 0 {
		w.queue(db.SetFinishedSQL, p.Ids, p.Nodes, p.Outcomes, p.Flags, p.Lives, p.Ended)
	}
	if p := &writer.setBatches; len(p.Ids) > 0 {
		w.queue(db.SetBatchesSQL, p.Ids, p.Nodes, p.States, p.Outcomes, p.Flags, p.Needs, p.Slacks, p.Lives, p.ReleasedBys, p.Los, p.His,
			p.Totals, p.Succeeded, p.Failed, p.Cancelled, p.Skipped)
	}
	if p := &writer.setWorkflows; len(p.Ids) > 0 {
		w.queue(db.SetWorkflowsSQL, p.Ids, p.States, p.Outcomes, p.Flags, p.Lives, p.Totals, p.Succeeded, p.Failed, p.Cancelled, p.Skipped)
	}
	if p := &writer.dropCascades; len(p.Ids) > 0 {
		w.queue(db.DropCascadesSQL, p.Ids, p.Nodes)
	}
	if p := &writer.putCascades; len(p.Ids) > 0 {
		w.queue(db.PutCascadesSQL, p.Ids, p.Nodes, p.Kinds, p.Cursors)
	}
	writer.flows.queue(w, &writer.effects)
	writer.retryCleanup.queue(w)
	writer.uniqueKeys.Queue(w.batch)
	if writer.uniqueKeys.Uncertain() {
		w.commitChecks = append(w.commitChecks, writer.uniqueKeys.Lost)
	}
}

// Decide has the rules decide events of one workflow inside a transaction that
// holds it, and writes what they answer.
func (s *Store) Decide(ctx context.Context, tx pgx.Tx, id uid.Workflow, events ...dag.Event) (model.Effects, error) {
	w := joinTx(tx)
	defer w.endKeepAlive()
	graphs := s.newGraphSet()
	graphs.queueLocks(w, []uid.Workflow{id})
	if err := w.send(ctx); err != nil {
		return model.Effects{}, err
	}
	g := graphs.get(id)
	g.events = events
	refused, err := graphs.decide(ctx, w, nil)
	if err == nil {
		err = refused[id]
	}
	if err != nil {
		return model.Effects{}, err
	}
	writer := &decisionWriter{}
	writer.addDecision(g)
	writer.queue(w)
	if err := w.runBeforeCommit(ctx); err != nil {
		return model.Effects{}, err
	}
	if err := w.send(ctx); err != nil {
		return model.Effects{}, err
	}
	return writer.effects.build(), nil
}
