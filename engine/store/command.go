package store

import (
	"cmp"
	"context"
	"fmt"
	"maps"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// Cancel ends or marks a node and what is inside it; node 0 is the workflow.
// leased are the jobs of the workflow that a session holds, or may hold: they
// are told instead of ended, and come back in Effects.Tell. With force nodes
// that clean up are cancelled too, and flows end without their undo functions. A cancel of the workflow lifts its pause.
func (s *Store) Cancel(ctx context.Context, reign model.Reign, id uid.Workflow, node dag.ID, force bool, leased Leases) (model.Effects, error) {
	c := command{
		name: nameCancel, id: id, node: node, leased: leased, forced: force,
		plan: func(h *lockedCommand) error {
			h.resume()
			h.g.events = []dag.Event{{Kind: dag.Cancel, Node: h.node, Force: force}}
			return nil
		},
	}
	eff, _, err := s.run(ctx, reign, &c)
	return eff, err
}

// Retry takes the outcome of a node back: of a job that failed or was
// cancelled, or of all such jobs below a batch; node 0 is the workflow. With
// downstream also what ran after it. Fresh jobs forget their steps, as those do that run
// again because of downstream. It answers how many jobs run again.
func (s *Store) Retry(ctx context.Context, reign model.Reign, id uid.Workflow, node dag.ID, downstream, fresh bool, leased Leases) (jobs int, eff model.Effects, err error) {
	c := command{
		name: nameRetry, id: id, node: node, leased: leased, fresh: fresh,
		plan: func(h *lockedCommand) error { return h.retry(downstream, fresh) },
	}
	eff, jobs, err = s.run(ctx, reign, &c)
	return jobs, eff, err
}

// RetryExcept retries a batch, 0 being the workflow, and cancels some of its jobs again before they can start.
func (s *Store) RetryExcept(ctx context.Context, reign model.Reign, id uid.Workflow, node dag.ID, except []dag.ID, leased Leases) (jobs int, eff model.Effects, err error) {
	c := command{name: nameRetry, id: id, node: node, leased: leased}
	c.plan = func(h *lockedCommand) error {
		if err := h.load(except...); err != nil {
			return err
		}
		h.g.events = []dag.Event{{Kind: dag.Retry, Node: h.node}}
		for _, job := range except {
			if n := h.g.rows[job].was; n.IsBatch || n.Call || n.Outcome&(dag.Failed|dag.Cancelled) == 0 {
				return fmt.Errorf("%w: except: node %d is not a job that has failed or was cancelled, or it is a call of a flow", model.ErrRefused, job)
			}
			h.g.events = append(h.g.events, dag.Event{Kind: dag.Cancel, Node: job, Force: true})
		}
		return nil
	}
	eff, jobs, err = s.run(ctx, reign, &c)
	return jobs, eff, err
}

// GiveUp ends the hold of a node: the edges that its failure left open die.
func (s *Store) GiveUp(ctx context.Context, reign model.Reign, id uid.Workflow, node dag.ID) (eff model.Effects, err error) {
	c := command{
		name: "give up", id: id, node: node,
		events: func(node dag.ID) []dag.Event { return []dag.Event{{Kind: dag.GiveUp, Node: node}} },
	}
	eff, _, err = s.run(ctx, reign, &c)
	return eff, err
}

// Seal closes an open batch; node 0 is the workflow.
func (s *Store) Seal(ctx context.Context, reign model.Reign, id uid.Workflow, node dag.ID) (eff model.Effects, err error) {
	c := command{
		name: "seal", id: id, node: node,
		events: func(node dag.ID) []dag.Event { return []dag.Event{{Kind: dag.Seal, Node: node}} },
	}
	eff, _, err = s.run(ctx, reign, &c)
	return eff, err
}

// command is something done to one node by hand. Its name goes into the audit, with
// the caller and the note in its context.
type command struct {
	name   string
	id     uid.Workflow
	node   dag.ID
	leased Leases
	fresh  bool
	// forced: somebody has asked for a cancel with force, which the audit records.
	forced bool
	events func(node dag.ID) []dag.Event
	plan   func(h *lockedCommand) error // in place of events, if they depend on what is stored
	// unaudited: the engine or a flow does it, not a person.
	unaudited bool
	before    func(w *pipelinedTx) error        // refuses it, behind the locks
	after     func(w *pipelinedTx, node dag.ID) // queues more behind the rules' changes
}

// lockTries bounds how often a lone job that an append makes a graph meanwhile
// is looked for again.
const lockTries = 3

// hold begins a transaction and locks a workflow in it: the row of a graph, or
// that of a lone job, which is then put as node 1 of a graph that is only
// implied.
func (s *Store) hold(ctx context.Context, reign *model.Reign, id uid.Workflow) (*pipelinedTx, *graphs, *promotedJob, error) {
	for try := 1; ; try++ {
		w, err := s.begin(ctx, reign)
		if err != nil {
			return nil, nil, nil, err
		}
		gs := s.newGraphs()
		gs.lock(w, []uid.Workflow{id})
		if err := w.send(ctx); err != nil {
			w.end()
			return nil, nil, nil, err
		}
		g := gs.get(id)
		if _, locked := g.region.Node(dag.Root); locked {
			return w, gs, nil, nil
		}
		// No graph. A lone job's row that an append changes while it is waited
		// for comes back as nothing, yet stays locked: then this transaction
		// must be given up before the workflow's row is asked for.
		var lone *promotedJob
		put := func(r db.LoneJobView) { lone = g.putLone(r) }
		queueQuery(w, db.LockLoneQuery, id).forEach(put)
		queueQuery(w, db.LockFinishedLoneQuery, id).forEach(put)
		if err := w.send(ctx); err != nil {
			w.end()
			return nil, nil, nil, err
		}
		if lone != nil {
			g.rootImplied = true
			return w, gs, lone, nil
		}
		w.end()
		if try == lockTries {
			return nil, nil, nil, model.ErrNotFound // of what, the caller says
		}
	}
}

// run carries a command out and answers with the number of revived jobs.
func (s *Store) run(ctx context.Context, reign model.Reign, c *command) (model.Effects, int, error) {
	fail := func(err error) (model.Effects, int, error) {
		what := "workflow " + c.id.String()
		if c.node != dag.Root {
			what = fmt.Sprintf("node %s/%d", c.id, c.node)
		}
		return model.Effects{}, 0, fmt.Errorf("%s %s: %w", c.name, what, err)
	}
	w, gs, lone, err := s.hold(ctx, &reign, c.id)
	if err != nil {
		return fail(err)
	}
	defer w.end()
	node := c.node
	if lone != nil {
		if node > 1 {
			return fail(fmt.Errorf("%w: node %d of a lone job", model.ErrNotFound, node))
		}
		node = 1
	}
	g := gs.get(c.id)
	if node == dag.Root && g.isTopLevelFlow(1) {
		node = 1
	}
	if c.before != nil {
		if err := c.before(w); err != nil {
			return fail(err)
		}
	}
	wr := &writer{fresh: c.fresh}
	h := &lockedCommand{ctx: ctx, w: w, gs: gs, g: g, wr: wr, node: node, lone: lone, leased: c.leased}
	if w.plan != nil {
		*w.plan = model.Plan{} // it may be about an earlier run of a chain
	}
	err = h.decide(c)
	if err == nil && w.plan != nil {
		err = h.describeCommand(c)
	}
	if w.plan != nil && tooLargeToPlan(err) {
		h.describeTooLarge(c)
		err = nil
	}
	if err != nil {
		return fail(err)
	}
	if w.plan != nil {
		return model.Effects{}, 0, nil
	}
	wr.queue(w)
	g.dropKept(w)
	if c.after != nil {
		c.after(w, node)
	}
	action := c.name
	if c.forced && len(g.decision.Changes) > 0 {
		action = tables.ActionForceCancel
	}
	if !c.unaudited {
		w.queue(db.AddAuditSQL, c.id, int32(node), action, access.Note(ctx), access.From(ctx).Name)
	}
	if err := w.commit(ctx); err != nil {
		return fail(err)
	}
	return wr.eff.list(), wr.revived, nil
}

// decide has the rules decide about a command, and gives their decision to the writer.
func (h *lockedCommand) decide(c *command) error {
	if c.plan == nil {
		h.g.events = c.events(h.node)
	} else if err := c.plan(h); err != nil {
		return err
	}
	leased := func(uid.Workflow) (Leases, error) { return c.leased, nil }
	refused, err := h.gs.decide(h.ctx, h.w, leased)
	if err == nil {
		err = h.advise(refused[c.id])
	}
	if err == nil && h.verify != nil {
		err = h.verify()
	}
	if err == nil {
		refused, err = h.gs.mayGoOn(h.ctx, h.w, leased)
		err = cmp.Or(err, refused[c.id])
	}
	if err == nil {
		h.wr.add(h.g)
	}
	return err
}

// mayGoOn completes the decisions of retries, and returns the runs that must not go on again.
func (gs *graphs) mayGoOn(ctx context.Context, w *pipelinedTx, leased func(uid.Workflow) (Leases, error)) (refused map[uid.Workflow]error, err error) {
	if err := gs.dropReplacedNodes(ctx, w, leased); err != nil {
		return nil, err
	}
	refused, err = rejoinSchedules(ctx, w, gs.sorted()...)
	if err != nil || w.plan == nil {
		return refused, err
	}
	taken, err := takenKeys(ctx, w, gs.sorted()...)
	maps.Copy(taken, refused)
	return taken, err
}

// SetPaused pauses a workflow, or resumes it: then the waits of its jobs in
// their queues begin anew. A lone job gets a row in workflows for it.
func (s *Store) SetPaused(ctx context.Context, reign model.Reign, id uid.Workflow, paused bool) (eff model.Effects, err error) {
	name := "resume"
	if paused {
		name = "pause"
	}
	fail := func(err error) (model.Effects, error) {
		return model.Effects{}, fmt.Errorf("%s workflow %s: %w", name, id, err)
	}
	w, gs, lone, err := s.hold(ctx, &reign, id)
	if err != nil {
		return fail(err)
	}
	defer w.end()
	root := gs.get(id).rows[dag.Root]
	switch {
	case root.was.State == dag.Ended:
		return fail(fmt.Errorf("%w: the workflow has ended", model.ErrRefused))
	case (root.flags&tables.FlagPaused != 0) == paused:
		return model.Effects{}, nil
	}
	if lone != nil {
		lone.queue(w, id)
	}
	w.queue(db.SetWorkflowFlagsSQL, root.flags^tables.FlagPaused, id)
	w.queue(db.AddAuditSQL, id, int32(dag.Root), name, "", access.From(ctx).Name)
	if !paused {
		if err := s.restartWaits(ctx, w, id); err != nil {
			return fail(err)
		}
	}
	if err := w.commit(ctx); err != nil {
		return fail(err)
	}
	return model.Effects{Touched: []uid.Workflow{id}}, nil
}

// restartWaits lets the waits in the queue begin at the later of run_at and now.
func (s *Store) restartWaits(ctx context.Context, w *pipelinedTx, id uid.Workflow) error {
	var nodes []int32
	var waits []int64
	queueQuery(w, db.WaitingJobsQuery, id).forEach(func(r db.WaitingJobsView) {
		if wait := micros(jobOptions(r.Opts()).GetWaitTimeout()); wait > 0 {
			nodes, waits = append(nodes, r.Node()), append(waits, wait)
		}
	})
	if err := w.send(ctx); err != nil || len(nodes) == 0 {
		return err
	}
	w.queue(db.SetWaitsSQL, id, nodes, waits)
	return nil
}
