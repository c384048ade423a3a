package store

import (
	"context"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/create"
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

// writer turns decisions into statements over sets of rows, whatever number of
// workflows they are about, and sums up their effects.
type writer struct {
	release   db.ReleaseJobsParams
	set       db.SetJobsParams
	end       db.EndJobsParams
	keep      db.KeepEndsParams
	revive    db.ReviveJobsParams
	finished  db.SetFinishedParams
	batches   db.SetBatchesParams
	workflows db.SetWorkflowsParams
	cascades  db.PutCascadesParams
	over      db.DropCascadesParams
	keys      unique.Ends
	anew      retryCleanup
	flows     flowWrites

	fresh   bool // jobs that are taken back forget their steps
	revived int  // jobs that were taken back
	eff     effects
}

// effects collects model.Effects within their bounds.
type effects struct {
	model.Effects
	lanes create.Lanes
}

func (e *effects) ready(row dispatch.Row) {
	if len(e.Ready) < model.ReadyLimit {
		e.Ready = append(e.Ready, row)
		return
	}
	e.lanes.Add(&row)
}

func (e *effects) list() model.Effects {
	if len(e.lanes) > 0 {
		e.Lanes = append(e.Lanes, e.lanes.List()...)
		e.lanes = nil
	}
	return e.Effects
}

// add takes the decision of one graph.
func (wr *writer) add(g *graph) {
	defer wr.flows.unchanged(wr, g)
	if !g.decided {
		return
	}
	if len(g.events) > 0 {
		wr.eff.Touched = append(wr.eff.Touched, g.id)
	}
	for _, i := range g.decision.Dropped {
		g.added.drop(&g.events[i])
	}
	for i := range g.decision.Changes {
		c := &g.decision.Changes[i]
		row, known := g.rows[c.Node.ID]
		switch {
		case c.New || !known:
			// The row is written by the append, in its last state but for the
			// end of a job.
			g.added.settle(wr, g, c)
		case row.kind == rowBatch:
			wr.batch(g, c, &row)
		case row.kind == rowFinished:
			wr.finishedJob(g, c, &row)
		default:
			wr.openJob(g, c, &row)
		}
	}
}

func (wr *writer) batch(g *graph, c *dag.Change, row *nodeRow) {
	n := &c.Node
	flags := flagsOf(n, row.flags)
	if n.ID == dag.Root && c.Ended {
		wr.eff.Ended = append(wr.eff.Ended, g.id)
		if n.Outcome == dag.Succeeded && (g.result != nil || row.flags&tables.FlagFlow == 0) {
			wr.eff.Succeeded = append(wr.eff.Succeeded, model.Success{Run: g.id, HasResult: g.result != nil, Result: g.result})
		}
	}
	if n.ID == dag.Root {
		switch ended := n.State == dag.Ended; {
		case ended && (c.Ended || row.was.State != dag.Ended):
			wr.keys.Ended(g.id, row.flags)
		case !ended && row.was.State == dag.Ended:
			wr.keys.Again(g.id, row.flags)
		}
	}
	if n.ID == dag.Root && g.rootImplied {
		return
	}
	if n.ID == dag.Root {
		p := &wr.workflows
		if n.Cancelled && !row.was.Cancelled && flags&tables.FlagPaused != 0 {
			flags &^= tables.FlagPaused // a cancel lifts the pause
			wr.eff.Resumed = append(wr.eff.Resumed, g.id)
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
		p := &wr.batches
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
	case n.Cascade != dag.NoCascade && (c.Cascade || n.Cascade != row.was.Cascade):
		wr.cascade(g.id, n)
	case n.Cascade == dag.NoCascade && row.was.Cascade != dag.NoCascade:
		wr.over.Ids = append(wr.over.Ids, g.id)
		wr.over.Nodes = append(wr.over.Nodes, int32(n.ID))
	}
}

// cascade writes down that an event goes on down the members of a batch.
func (wr *writer) cascade(id uid.Workflow, n *dag.Node) {
	p := &wr.cascades
	p.Ids = append(p.Ids, id)
	p.Nodes = append(p.Nodes, int32(n.ID))
	p.Kinds = append(p.Kinds, int16(n.Cascade))
	p.Cursors = append(p.Cursors, int32(n.Lo))
	wr.eff.Cascades = true
}

// openJob writes a change of a job that has not ended, or that the event's own
// report has moved to the history.
func (wr *writer) openJob(g *graph, c *dag.Change, row *nodeRow) {
	n := &c.Node
	flags := flagsOf(n, row.flags)
	if outcome, moved := g.ended[n.ID]; moved {
		if n.Outcome != outcome || flags != row.flags {
			wr.finishedRow(g.id, n, flags, 0)
		}
		return
	}
	if c.Told {
		wr.eff.CancelRequests = append(wr.eff.CancelRequests, uid.Job{Workflow: g.id, Node: int32(n.ID)})
	}
	was := row.was.State
	switch {
	case n.State == dag.Ended:
		if n.Flow && n.Begun {
			wr.flows.marks.add(g.id, n.ID, flow.Remains{CutOff: flags&tables.FlagCutOff != 0})
		}
		p := &wr.end
		p.Ids = append(p.Ids, g.id)
		p.Nodes = append(p.Nodes, int32(n.ID))
		p.Outcomes = append(p.Outcomes, int16(n.Outcome))
		p.Flags = append(p.Flags, flags)
		p.Lives = append(p.Lives, n.Life)
		p.ReleasedBys = append(p.ReleasedBys, int32(n.ReleasedBy))
	case n.Flow && n.State == dag.Released && was == dag.Released:
		wr.flows.add(wr, g, c, row)
	case n.State == dag.Released && was != dag.Released:
		o := jobOptions(row.opts)
		p := &wr.release
		p.Ids = append(p.Ids, g.id)
		p.Nodes = append(p.Nodes, int32(n.ID))
		p.ReleasedBys = append(p.ReleasedBys, int32(n.ReleasedBy))
		p.Flags = append(p.Flags, flags)
		p.Lives = append(p.Lives, n.Life)
		p.Delays = append(p.Delays, micros(o.GetDelay()))
		p.Waits = append(p.Waits, waitOf(n, o))
		p.Deadlines = append(p.Deadlines, micros(o.GetDeadline()))
	default:
		wr.setJob(g.id, n, flags)
	}
	if was == dag.Released && n.State != dag.Released {
		wr.eff.Gone = append(wr.eff.Gone, dispatch.JobTurn{Job: uid.Job{Workflow: g.id, Node: int32(n.ID)}, Turn: row.turn})
	}
}

func (wr *writer) setJob(id uid.Workflow, n *dag.Node, flags int32) {
	need, slack := counters(n)
	p := &wr.set
	p.Ids = append(p.Ids, id)
	p.Nodes = append(p.Nodes, int32(n.ID))
	p.States = append(p.States, int16(n.State))
	p.Needs = append(p.Needs, need)
	p.Slacks = append(p.Slacks, slack)
	p.Flags = append(p.Flags, flags)
	p.Lives = append(p.Lives, n.Life)
	p.ReleasedBys = append(p.ReleasedBys, int32(n.ReleasedBy))
}

// counters of a node that is not blocked mean nothing and are not kept.
func counters(n *dag.Node) (need, slack int32) {
	if n.State != dag.Blocked {
		return 0, 0
	}
	return n.Need, n.Slack
}

// finishedJob writes a change of a job that has ended before.
func (wr *writer) finishedJob(g *graph, c *dag.Change, row *nodeRow) {
	n := &c.Node
	flags := flagsOf(n, row.flags)
	if c.Reset && row.was.Outcome != dag.Skipped {
		wr.anew.add(g.id, c, row, wr.fresh)
		if n.Begun && n.Total == 0 && n.Outcome != dag.Succeeded && (wr.fresh || c.OtherInputs(&row.was) && !g.rewinds(n.ID)) {
			wr.flows.forgetCalls(g.id, n.ID, -1, false)
		}
		wr.keep.Ids = append(wr.keep.Ids, g.id)
		wr.keep.Nodes = append(wr.keep.Nodes, int32(n.ID))
	}
	if n.State == dag.Ended {
		ended := int32(0)
		if c.Reset {
			ended = 1
		}
		wr.finishedRow(g.id, n, flags, ended)
		return
	}
	o := jobOptions(row.opts)
	need, slack := counters(n)
	p := &wr.revive
	p.Ids = append(p.Ids, g.id)
	p.Nodes = append(p.Nodes, int32(n.ID))
	p.States = append(p.States, int16(n.State))
	p.Needs = append(p.Needs, need)
	p.Slacks = append(p.Slacks, slack)
	p.Flags = append(p.Flags, flags&^tables.FlagResultInPayloads)
	p.Lives = append(p.Lives, n.Life)
	p.ReleasedBys = append(p.ReleasedBys, int32(n.ReleasedBy))
	p.Budgets = append(p.Budgets, int32(retry.Attempts(o.GetRetry())))
	p.Delays = append(p.Delays, micros(o.GetDelay()))
	p.Waits = append(p.Waits, waitOf(n, o))
	p.Deadlines = append(p.Deadlines, micros(o.GetDeadline()))
	if n.Flow && n.Begun {
		wr.flows.marks.revived.add(g.id, n.ID)
	}
	if n.Total > 0 { // a flow whose calls run again
		wr.flows.put(g.id, n, flags&^tables.FlagResultInPayloads, roundMark{}, flowStays, 0)
	}
	if row.was.Outcome != dag.Skipped { // what never ran waits again, no more
		wr.revived++
	}
}

func (wr *writer) finishedRow(id uid.Workflow, n *dag.Node, flags, ended int32) {
	p := &wr.finished
	p.Ids = append(p.Ids, id)
	p.Nodes = append(p.Nodes, int32(n.ID))
	p.Outcomes = append(p.Outcomes, int16(n.Outcome))
	p.Flags = append(p.Flags, flags)
	p.Lives = append(p.Lives, n.Life)
	p.Ended = append(p.Ended, ended)
}

// waitOf returns the wait timeout of a job in microseconds. A flow that has begun has none.
func waitOf(n *dag.Node, o *heddlev1.JobOptions) int64 {
	if n.Begun {
		return 0
	}
	return micros(o.GetWaitTimeout())
}

// micros gives a duration in microseconds; none, or a negative one, is 0.
func micros(d *durationpb.Duration) int64 {
	return max(0, d.AsDuration().Microseconds())
}

// queue queues the statements for all that was added.
func (wr *writer) queue(w *pipelinedTx) {
	ready := func(r db.ReadyView) { wr.eff.ready(takeover.ReadyRow(r)) }
	if p := &wr.keep; len(p.Ids) > 0 {
		w.queue(db.KeepEndsSQL, p.Ids, p.Nodes)
	}
	if p := &wr.revive; len(p.Ids) > 0 {
		queueQuery(w, db.ReviveJobsQuery, p.Ids, p.Nodes, p.States, p.Needs, p.Slacks, p.Flags, p.Lives, p.ReleasedBys, p.Budgets, p.Delays, p.Waits, p.Deadlines).forEach(ready)
	}
	if p := &wr.set; len(p.Ids) > 0 {
		w.queue(db.SetJobsSQL, p.Ids, p.Nodes, p.States, p.Needs, p.Slacks, p.Flags, p.Lives, p.ReleasedBys)
	}
	if p := &wr.release; len(p.Ids) > 0 {
		queueQuery(w, db.ReleaseJobsQuery, p.Ids, p.Nodes, p.ReleasedBys, p.Flags, p.Lives, p.Delays, p.Waits, p.Deadlines).forEach(ready)
	}
	if p := &wr.end; len(p.Ids) > 0 {
		w.queue(db.EndJobsSQL, p.Ids, p.Nodes, p.Outcomes, p.Flags, p.Lives, p.ReleasedBys)
	}
	if p := &wr.finished; len(p.Ids) > 0 {
		w.queue(db.SetFinishedSQL, p.Ids, p.Nodes, p.Outcomes, p.Flags, p.Lives, p.Ended)
	}
	if p := &wr.batches; len(p.Ids) > 0 {
		w.queue(db.SetBatchesSQL, p.Ids, p.Nodes, p.States, p.Outcomes, p.Flags, p.Needs, p.Slacks, p.Lives, p.ReleasedBys, p.Los, p.His,
			p.Totals, p.Succeeded, p.Failed, p.Cancelled, p.Skipped)
	}
	if p := &wr.workflows; len(p.Ids) > 0 {
		w.queue(db.SetWorkflowsSQL, p.Ids, p.States, p.Outcomes, p.Flags, p.Lives, p.Totals, p.Succeeded, p.Failed, p.Cancelled, p.Skipped)
	}
	if p := &wr.over; len(p.Ids) > 0 {
		w.queue(db.DropCascadesSQL, p.Ids, p.Nodes)
	}
	if p := &wr.cascades; len(p.Ids) > 0 {
		w.queue(db.PutCascadesSQL, p.Ids, p.Nodes, p.Kinds, p.Cursors)
	}
	wr.flows.queue(w, &wr.eff)
	wr.anew.queue(w)
	wr.keys.Queue(w.batch)
	if wr.keys.Uncertain() {
		w.checks = append(w.checks, wr.keys.Lost)
	}
}

// Decide has the rules decide events of one workflow inside a transaction that
// holds it, and writes what they answer.
func (s *Store) Decide(ctx context.Context, tx pgx.Tx, id uid.Workflow, events ...dag.Event) (model.Effects, error) {
	w := inside(tx)
	defer w.bring()
	gs := s.newGraphs()
	gs.lock(w, []uid.Workflow{id})
	if err := w.send(ctx); err != nil {
		return model.Effects{}, err
	}
	g := gs.get(id)
	g.events = events
	refused, err := gs.decide(ctx, w, nil)
	if err == nil {
		err = refused[id]
	}
	if err != nil {
		return model.Effects{}, err
	}
	wr := &writer{}
	wr.add(g)
	wr.queue(w)
	if err := w.runLastSteps(ctx); err != nil {
		return model.Effects{}, err
	}
	if err := w.send(ctx); err != nil {
		return model.Effects{}, err
	}
	return wr.eff.list(), nil
}
