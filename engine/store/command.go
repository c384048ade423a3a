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

// Cancel cancels a node and everything inside it; node 0 is the workflow. A cancel of the workflow lifts its pause.
//
// leases are those that sessions have, or may have, on the jobs of the workflow. Such jobs do not end yet. They are
// returned in Effects.CancelRequests, so that their workers can be asked to stop.
//
// With force, cleanup jobs are cancelled too, and flows end without their undo functions.
func (s *Store) Cancel(ctx context.Context, reign model.Reign, id uid.Workflow, node dag.ID, force bool, leases Leases) (model.Effects, error) {
	c := command{
		name: nameCancel, id: id, node: node, leases: leases, forced: force,
		prepare: func(cmd *lockedCommand) error {
			cmd.liftFlowPause()
			cmd.graph.events = []dag.Event{{Kind: dag.Cancel, Node: cmd.node, Force: force}}
			return nil
		},
	}
	effects, _, err := s.runCommand(ctx, reign, &c)
	return effects, err
}

// Retry runs a job again that has failed or was cancelled, or all such jobs in a batch; node 0 is the workflow.
// With downstream, the jobs that ran after them run again too, and forget their steps. With fresh, all retried jobs
// forget their steps. It returns how many jobs run again.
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

// GiveUp ends the hold of a node with HoldOnFailure. The edges that its failure has left open can then never fire.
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

// The names of the commands whose dry runs are described in a way of their own.
const (
	nameCancel      = "cancel"
	nameRetry       = "retry"
	nameDismissMark = "dismiss mark"
)

// command says what runCommand is to do to one node. Either events or prepare must be set.
type command struct {
	// name goes into errors and into the audit. The author and the note of the audit come from the context.
	name   string
	id     uid.Workflow
	node   dag.ID
	leases Leases // of the jobs of the workflow

	fresh     bool // retried jobs forget their steps
	forced    bool // somebody has asked for a cancel with force, and the audit says so
	skipAudit bool // no person has asked for the command, or it writes its own entry

	// precheck, if set, runs right after the workflow is locked. An error refuses the command.
	precheck func(tx *pipelinedTx) error
	// events returns the events for the rules, if they do not depend on what is stored.
	events func(node dag.ID) []dag.Event
	// prepare reads what it needs, and sets the events of cmd.graph itself.
	prepare func(cmd *lockedCommand) error
	// queueExtraWrites, if set, queues statements that follow those of the rules' decision.
	queueExtraWrites func(tx *pipelinedTx, node dag.ID)
}

// maxLockTries is how often a transaction tries to lock a run. A try finds nothing if the run is a lone job that
// becomes a graph at that moment.
const maxLockTries = 3

// beginWithLock begins a transaction, and locks the row of a workflow or lone job. The returned set has its graph,
// and the promotedJob is nil unless it is a lone job. If there is no such run, the error is a bare model.ErrNotFound.
func (s *Store) beginWithLock(ctx context.Context, reign *model.Reign, id uid.Workflow) (*pipelinedTx, *graphSet, *promotedJob, error) {
	for range maxLockTries {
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
		var lone *promotedJob
		put := func(row db.LoneJobView) { lone = g.putLone(row) }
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
		// An append may have made the job a graph while this transaction waited for its row. The query then returns
		// nothing, but the row stays locked. Workflows are locked before jobs, so the next try needs a new transaction.
		tx.close()
	}
	return nil, nil, nil, model.ErrNotFound
}

// runCommand carries out a command in one transaction, and returns how many jobs run again because of it.
// In a dry run, it fills in the plan and writes nothing.
func (s *Store) runCommand(ctx context.Context, reign model.Reign, c *command) (model.Effects, int, error) {
	fail := func(err error) (model.Effects, int, error) {
		target := "workflow " + c.id.String()
		if c.node != dag.Root {
			target = fmt.Sprintf("node %s/%d", c.id, c.node)
		}
		return model.Effects{}, 0, fmt.Errorf("%s %s: %w", c.name, target, err)
	}
	tx, graphs, lone, err := s.beginWithLock(ctx, &reign, c.id)
	if err != nil {
		return fail(err)
	}
	defer tx.close()
	g := graphs.get(c.id)
	node := c.node
	if lone != nil && node > 1 {
		return fail(fmt.Errorf("%w: node %d of a lone job", model.ErrNotFound, node))
	}
	// A command for a run that is one job or one flow means that job or flow.
	if lone != nil || (node == dag.Root && g.isTopLevelFlow(1)) {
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
		err = cmd.dryRun(c)
	} else {
		err = cmd.decideAndCommit(c)
	}
	switch {
	case err != nil:
		return fail(err)
	case tx.plan != nil:
		return model.Effects{}, 0, nil
	}
	return writer.effects.build(), writer.revivedJobs, nil
}

// dryRun decides a command, and describes the decision in the plan of the transaction.
func (cmd *lockedCommand) dryRun(c *command) error {
	*cmd.tx.plan = model.Plan{} // what it says so far may be about an earlier run of the chain
	err := cmd.decide(c)
	if err == nil {
		err = cmd.describeCommand(c)
	}
	if tooLargeToPlan(err) {
		cmd.describeTooLarge(c)
		return nil
	}
	return err
}

func (cmd *lockedCommand) decideAndCommit(c *command) error {
	if err := cmd.decide(c); err != nil {
		return err
	}
	tx := cmd.tx
	cmd.writer.queue(tx)
	cmd.graph.queueWaitCleanup(tx)
	if c.queueExtraWrites != nil {
		c.queueExtraWrites(tx, cmd.node)
	}
	action := c.name
	if c.forced && len(cmd.graph.decision.Changes) > 0 {
		action = tables.ActionForceCancel
	}
	if !c.skipAudit {
		tx.queue(db.AddAuditSQL, c.id, int32(cmd.node), action, access.Note(cmd.ctx), access.From(cmd.ctx).Name)
	}
	return tx.commit(cmd.ctx)
}

// decide lets the rules decide about a command, and passes their decision to the writer.
func (cmd *lockedCommand) decide(c *command) error {
	if c.prepare == nil {
		cmd.graph.events = c.events(cmd.node)
	} else if err := c.prepare(cmd); err != nil {
		return err
	}
	leasesOf := func(uid.Workflow) (Leases, error) { return c.leases, nil }
	refused, err := cmd.graphs.decide(cmd.ctx, cmd.tx, leasesOf)
	if err != nil {
		return err
	}
	if err := cmd.correctAdvice(refused[c.id]); err != nil {
		return err
	}
	if cmd.checkDecision != nil {
		if err := cmd.checkDecision(); err != nil {
			return err
		}
	}
	refused, err = cmd.graphs.completeRetries(cmd.ctx, cmd.tx, leasesOf)
	if err := cmp.Or(err, refused[c.id]); err != nil {
		return err
	}
	cmd.writer.addDecision(cmd.graph)
	return nil
}

// completeRetries does what remains after the rules have decided retries: it drops the nodes that retried jobs will
// add again, and returns revived runs to their schedules. It returns the runs that must not be revived, with the reasons.
func (graphs *graphSet) completeRetries(ctx context.Context, tx *pipelinedTx, leasesOf func(uid.Workflow) (Leases, error)) (refused map[uid.Workflow]error, err error) {
	if err := graphs.dropReplacedNodes(ctx, tx, leasesOf); err != nil {
		return nil, err
	}
	overlapping, err := rejoinSchedules(ctx, tx, graphs.sorted()...)
	if err != nil || tx.plan == nil {
		return overlapping, err
	}
	// A dry run does not try to take the unique keys, so it has to ask whether they are free.
	refused, err = runsWithTakenKeys(ctx, tx, graphs.sorted()...)
	maps.Copy(refused, overlapping)
	return refused, err
}

// SetPaused pauses or resumes a workflow. After a resume, the limits on how long its jobs may wait in their queues
// count from the start again. A lone job becomes a graph, because the pause is a flag of the row of workflows.
func (s *Store) SetPaused(ctx context.Context, reign model.Reign, id uid.Workflow, paused bool) (effects model.Effects, err error) {
	action := "resume"
	if paused {
		action = "pause"
	}
	fail := func(err error) (model.Effects, error) {
		return model.Effects{}, fmt.Errorf("%s workflow %s: %w", action, id, err)
	}
	tx, graphs, lone, err := s.beginWithLock(ctx, &reign, id)
	if err != nil {
		return fail(err)
	}
	defer tx.close()
	root := graphs.get(id).rows[dag.Root]
	wasPaused := root.flags&tables.FlagPaused != 0
	switch {
	case root.before.State == dag.Ended:
		return fail(fmt.Errorf("%w: the workflow has ended", model.ErrRefused))
	case wasPaused == paused:
		return model.Effects{}, nil
	}
	if lone != nil {
		lone.queuePromotion(tx, id)
	}
	tx.queue(db.SetWorkflowFlagsSQL, root.flags^tables.FlagPaused, id)
	tx.queue(db.AddAuditSQL, id, int32(dag.Root), action, "", access.From(ctx).Name)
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

// restartWaitTimeouts lets the wait timeouts of a workflow's jobs count from now, or from run_at if that is later.
// Otherwise the time of the pause would count, and jobs could fail as soon as it ends.
func (s *Store) restartWaitTimeouts(ctx context.Context, tx *pipelinedTx, id uid.Workflow) error {
	var nodes []int32
	var timeoutsMicros []int64
	queueQuery(tx, db.WaitingJobsQuery, id).forEach(func(row db.WaitingJobsView) {
		if timeout := durationMicros(decodeJobOptions(row.Opts()).GetWaitTimeout()); timeout > 0 {
			nodes = append(nodes, row.Node())
			timeoutsMicros = append(timeoutsMicros, timeout)
		}
	})
	if err := tx.send(ctx); err != nil || len(nodes) == 0 {
		return err
	}
	tx.queue(db.SetWaitsSQL, id, nodes, timeoutsMicros)
	return nil
}
