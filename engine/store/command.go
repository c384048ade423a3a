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
		name: nameCancel, id: id, node: node, leases: leased, forced: force,
		prepare: func(cmd *lockedCommand) error {
			cmd.liftFlowPause()
			cmd.graph.events = []dag.Event{{Kind: dag.Cancel, Node: cmd.node, Force: force}}
			return nil
		},
	}
	effects, _, err := s.runCommand(ctx, reign, &c)
	return effects, err
}

// Retry takes the outcome of a node back: of a job that failed or was
// cancelled, or of all such jobs below a batch; node 0 is the workflow. With
// downstream also what ran after it. Fresh jobs forget their steps, as those do that run
// again because of downstream. It answers how many jobs run again.
func (s *Store) Retry(ctx context.Context, reign model.Reign, id uid.Workflow, node dag.ID, downstream, fresh bool, leased Leases) (jobs int, effects model.Effects, err error) {
	c := command{
		name: nameRetry, id: id, node: node, leases: leased, fresh: fresh,
		prepare: func(cmd *lockedCommand) error { return cmd.planRetry(downstream, fresh) },
	}
	effects, jobs, err = s.runCommand(ctx, reign, &c)
	return jobs, effects, err
}

// RetryExcept retries a batch, 0 being the workflow, and cancels some of its jobs again before they can start.
func (s *Store) RetryExcept(ctx context.Context, reign model.Reign, id uid.Workflow, node dag.ID, except []dag.ID, leased Leases) (jobs int, effects model.Effects, err error) {
	c := command{name: nameRetry, id: id, node: node, leases: leased}
	c.prepare = func(cmd *lockedCommand) error {
		if err := cmd.loadNodes(except...); err != nil {
			return err
		}
		cmd.graph.events = []dag.Event{{Kind: dag.Retry, Node: cmd.node}}
		for _, job := range except {
			if n := cmd.graph.rows[job].before; n.IsBatch || n.Call || n.Outcome&(dag.Failed|dag.Cancelled) == 0 {
				return fmt.Errorf("%w: except: node %d is not a job that has failed or was cancelled, or it is a call of a flow", model.ErrRefused, job)
			}
			cmd.graph.events = append(cmd.graph.events, dag.Event{Kind: dag.Cancel, Node: job, Force: true})
		}
		return nil
	}
	effects, jobs, err = s.runCommand(ctx, reign, &c)
	return jobs, effects, err
}

// GiveUp ends the hold of a node: the edges that its failure left open die.
func (s *Store) GiveUp(ctx context.Context, reign model.Reign, id uid.Workflow, node dag.ID) (effects model.Effects, err error) {
	c := command{
		name: "give up", id: id, node: node,
		events: func(node dag.ID) []dag.Event { return []dag.Event{{Kind: dag.GiveUp, Node: node}} },
	}
	effects, _, err = s.runCommand(ctx, reign, &c)
	return effects, err
}

// Seal closes an open batch; node 0 is the workflow.
func (s *Store) Seal(ctx context.Context, reign model.Reign, id uid.Workflow, node dag.ID) (effects model.Effects, err error) {
	c := command{
		name: "seal", id: id, node: node,
		events: func(node dag.ID) []dag.Event { return []dag.Event{{Kind: dag.Seal, Node: node}} },
	}
	effects, _, err = s.runCommand(ctx, reign, &c)
	return effects, err
}

// command is something done to one node by hand. Its name goes into the audit, with
// the caller and the note in its context.
type command struct {
	name   string
	id     uid.Workflow
	node   dag.ID
	leases Leases
	fresh  bool
	// forced: somebody has asked for a cancel with force, which the audit records.
	forced  bool
	events  func(node dag.ID) []dag.Event
	prepare func(h *lockedCommand) error // in place of events, if they depend on what is stored
	// skipAudit: the engine or a flow does it, not a person.
	skipAudit        bool
	precheck         func(tx *pipelinedTx) error        // refuses it, behind the locks
	queueExtraWrites func(tx *pipelinedTx, node dag.ID) // queues more behind the rules' changes
}

// maxLockTries bounds how often a lone job that an append makes a graph meanwhile
// is looked for again.
const maxLockTries = 3

// beginWithLock begins a transaction and locks a workflow in it: the row of a graph, or
// that of a lone job, which is then put as node 1 of a graph that is only
// implied.
func (s *Store) beginWithLock(ctx context.Context, reign *model.Reign, id uid.Workflow) (*pipelinedTx, *graphSet, *promotedJob, error) {
	for try := 1; ; try++ {
		tx, err := s.begin(ctx, reign)
		if err != nil {
			return nil, nil, nil, err
		}
		graphs := s.newGraphSet()
		graphs.queueLocks(tx, []uid.Workflow{id})
		if err := tx.send(ctx); err != nil {
			tx.close()
			return nil, nil, nil, err
		}
		g := graphs.get(id)
		if _, locked := g.region.Node(dag.Root); locked {
			return tx, graphs, nil, nil
		}
		// No graph. A lone job's row that an append changes while it is waited
		// for comes back as nothing, yet stays locked: then this transaction
		// must be given up before the workflow's row is asked for.
		var lone *promotedJob
		put := func(r db.LoneJobView) { lone = g.putLone(r) }
		queueQuery(tx, db.LockLoneQuery, id).forEach(put)
		queueQuery(tx, db.LockFinishedLoneQuery, id).forEach(put)
		if err := tx.send(ctx); err != nil {
			tx.close()
			return nil, nil, nil, err
		}
		if lone != nil {
			g.rootImplied = true
			return tx, graphs, lone, nil
		}
		tx.close()
		if try == maxLockTries {
			return nil, nil, nil, model.ErrNotFound // of what, the caller says
		}
	}
}

// runCommand carries a command out and answers with the number of revived jobs.
func (s *Store) runCommand(ctx context.Context, reign model.Reign, c *command) (model.Effects, int, error) {
	fail := func(err error) (model.Effects, int, error) {
		what := "workflow " + c.id.String()
		if c.node != dag.Root {
			what = fmt.Sprintf("node %s/%d", c.id, c.node)
		}
		return model.Effects{}, 0, fmt.Errorf("%s %s: %w", c.name, what, err)
	}
	tx, graphs, lone, err := s.beginWithLock(ctx, &reign, c.id)
	if err != nil {
		return fail(err)
	}
	defer tx.close()
	node := c.node
	if lone != nil {
		if node > 1 {
			return fail(fmt.Errorf("%w: node %d of a lone job", model.ErrNotFound, node))
		}
		node = 1
	}
	g := graphs.get(c.id)
	if node == dag.Root && g.isTopLevelFlow(1) {
		node = 1
	}
	if c.precheck != nil {
		if err := c.precheck(tx); err != nil {
			return fail(err)
		}
	}
	writer := &decisionWriter{forgetSteps: c.fresh}
	cmd := &lockedCommand{ctx: ctx, tx: tx, graphs: graphs, graph: g, writer: writer, node: node, lone: lone, leases: c.leases}
	if tx.plan != nil {
		*tx.plan = model.Plan{} // it may be about an earlier run of a chain
	}
	err = cmd.decide(c)
	if err == nil && tx.plan != nil {
		err = cmd.describeCommand(c)
	}
	if tx.plan != nil && tooLargeToPlan(err) {
		cmd.describeTooLarge(c)
		err = nil
	}
	if err != nil {
		return fail(err)
	}
	if tx.plan != nil {
		return model.Effects{}, 0, nil
	}
	writer.queue(tx)
	g.queueWaitCleanup(tx)
	if c.queueExtraWrites != nil {
		c.queueExtraWrites(tx, node)
	}
	action := c.name
	if c.forced && len(g.decision.Changes) > 0 {
		action = tables.ActionForceCancel
	}
	if !c.skipAudit {
		tx.queue(db.AddAuditSQL, c.id, int32(node), action, access.Note(ctx), access.From(ctx).Name)
	}
	if err := tx.commit(ctx); err != nil {
		return fail(err)
	}
	return writer.effects.build(), writer.revivedJobs, nil
}

// decide has the rules decide about a command, and gives their decision to the writer.
func (cmd *lockedCommand) decide(c *command) error {
	if c.prepare == nil {
		cmd.graph.events = c.events(cmd.node)
	} else if err := c.prepare(cmd); err != nil {
		return err
	}
	leased := func(uid.Workflow) (Leases, error) { return c.leases, nil }
	refused, err := cmd.graphs.decide(cmd.ctx, cmd.tx, leased)
	if err == nil {
		err = cmd.correctAdvice(refused[c.id])
	}
	if err == nil && cmd.checkDecision != nil {
		err = cmd.checkDecision()
	}
	if err == nil {
		refused, err = cmd.graphs.completeRetries(cmd.ctx, cmd.tx, leased)
		err = cmp.Or(err, refused[c.id])
	}
	if err == nil {
		cmd.writer.addDecision(cmd.graph)
	}
	return err
}

// completeRetries completes the decisions of retries, and returns the runs that must not go on again.
func (graphs *graphSet) completeRetries(ctx context.Context, tx *pipelinedTx, leased func(uid.Workflow) (Leases, error)) (refused map[uid.Workflow]error, err error) {
	if err := graphs.dropReplacedNodes(ctx, tx, leased); err != nil {
		return nil, err
	}
	refused, err = rejoinSchedules(ctx, tx, graphs.sorted()...)
	if err != nil || tx.plan == nil {
		return refused, err
	}
	taken, err := runsWithTakenKeys(ctx, tx, graphs.sorted()...)
	maps.Copy(taken, refused)
	return taken, err
}

// SetPaused pauses a workflow, or resumes it: then the waits of its jobs in
// their queues begin anew. A lone job gets a row in workflows for it.
func (s *Store) SetPaused(ctx context.Context, reign model.Reign, id uid.Workflow, paused bool) (effects model.Effects, err error) {
	name := "resume"
	if paused {
		name = "pause"
	}
	fail := func(err error) (model.Effects, error) {
		return model.Effects{}, fmt.Errorf("%s workflow %s: %w", name, id, err)
	}
	tx, graphs, lone, err := s.beginWithLock(ctx, &reign, id)
	if err != nil {
		return fail(err)
	}
	defer tx.close()
	root := graphs.get(id).rows[dag.Root]
	switch {
	case root.before.State == dag.Ended:
		return fail(fmt.Errorf("%w: the workflow has ended", model.ErrRefused))
	case (root.flags&tables.FlagPaused != 0) == paused:
		return model.Effects{}, nil
	}
	if lone != nil {
		lone.queuePromotion(tx, id)
	}
	tx.queue(db.SetWorkflowFlagsSQL, root.flags^tables.FlagPaused, id)
	tx.queue(db.AddAuditSQL, id, int32(dag.Root), name, "", access.From(ctx).Name)
	if !paused {
		if err := s.restartWaitTimeouts(ctx, tx, id); err != nil {
			return fail(err)
		}
	}
	if err := tx.commit(ctx); err != nil {
		return fail(err)
	}
	return model.Effects{Touched: []uid.Workflow{id}}, nil
}

// restartWaitTimeouts lets the waits in the queue begin at the later of run_at and now.
func (s *Store) restartWaitTimeouts(ctx context.Context, tx *pipelinedTx, id uid.Workflow) error {
	var nodes []int32
	var waits []int64
	queueQuery(tx, db.WaitingJobsQuery, id).forEach(func(r db.WaitingJobsView) {
		if wait := durationMicros(decodeJobOptions(r.Opts()).GetWaitTimeout()); wait > 0 {
			nodes, waits = append(nodes, r.Node()), append(waits, wait)
		}
	})
	if err := tx.send(ctx); err != nil || len(nodes) == 0 {
		return err
	}
	tx.queue(db.SetWaitsSQL, id, nodes, waits)
	return nil
}
