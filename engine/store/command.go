package store

import (
	"cmp"
	"context"
	"fmt"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/internal/audit"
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
func (cs Commands) Cancel(ctx context.Context, reign model.Reign, id uid.Workflow, node dag.ID, force bool, leases Leases) (model.Effects, error) {
	c := command{
		name: nameCancel, id: id, node: node, leases: leases, forced: force, isImmediate: true,
		prepare: func(cmd *lockedCommand) error {
			if err := cmd.includeWait(); err != nil {
				return err
			}
			if err := cmd.checkJobNotBeingUpdated(); err != nil {
				return err
			}
			cmd.liftFlowPause()
			cmd.graph.events = []dag.Event{{Kind: dag.Cancel, Node: cmd.node, Force: force}}
			return nil
		},
	}
	c.review = func(cmd *lockedCommand) {
		var resolves bool
		c.tooLate, resolves = cmd.whyCancelIsTooLate()
		c.skipAudit = c.tooLate != "" && !resolves
	}
	effects, _, err := cs.runCommand(ctx, reign, &c)
	effects.TooLate = c.tooLate
	return effects, err
}

// GiveUp ends the hold of a node with HoldOnFailure. The edges that its failure has left open can then never fire.
// Its entry of the audit also takes the failures in the node off the overview, whether or not they have held anything.
func (cs Commands) GiveUp(ctx context.Context, reign model.Reign, id uid.Workflow, node dag.ID) (effects model.Effects, err error) {
	c := command{
		name: nameGiveUp, id: id, node: node,
		prepare: func(cmd *lockedCommand) error {
			if err := cmd.loadNodes(cmd.node); err != nil {
				return err
			}
			if !cmd.graph.rows[cmd.node].before.HasFailuresWithoutHold() {
				cmd.graph.events = []dag.Event{{Kind: dag.GiveUp, Node: cmd.node}}
			}
			return nil
		},
	}
	effects, _, err = cs.runCommand(ctx, reign, &c)
	return effects, err
}

// Seal declares that an open batch gets no further members, so that it can end; node 0 is the workflow.
func (s *Store) Seal(ctx context.Context, reign model.Reign, id uid.Workflow, node dag.ID) (effects model.Effects, err error) {
	c := command{
		name: "seal", id: id, node: node, isImmediate: true,
		events: func(node dag.ID) []dag.Event { return []dag.Event{{Kind: dag.Seal, Node: node}} },
	}
	c.review = func(cmd *lockedCommand) { c.skipAudit = len(cmd.graph.decision.Changes) == 0 }
	effects, _, err = s.runCommand(ctx, reign, &c)
	return effects, err
}

// The names of the commands whose dry runs are described in a way of their own.
const (
	nameCancel      = "cancel"
	nameRetry       = "retry"
	nameRerun       = "rerun"
	nameDismiss     = "dismiss"
	nameSkip        = "skip"
	nameDismissMark = "dismiss mark"
)

const nameGiveUp = "give up"

// command says what runCommand is to do to one node. Either events or prepare must be set.
type command struct {
	// name goes into errors and into the audit. The author and the note of the audit come from the context.
	name   string
	id     uid.Workflow
	node   dag.ID
	leases Leases // of the jobs of the workflow

	fresh       bool // retried jobs forget their steps
	forced      bool // somebody has asked for a cancel with force, and the audit says so
	givesResult bool // a dismissal stores a result
	skipAudit   bool // no person has asked for the command, it changes nothing, or it writes its own entry

	// requestID is as in model.Retry. The command must store it with its entries of the audit.
	requestID uid.Workflow
	// tooLate says why the command has come too late. It is added to the note of the audit.
	tooLate string

	// isImmediate is set for a command that does not wait for the unfinished chunks of its run. The rules must be able to
	// combine it with any of them.
	isImmediate bool

	// precheck, if set, runs right after the workflow is locked. An error refuses the command.
	precheck func(tx *pipelinedTx) error
	// events returns the events for the rules, if they do not depend on what is stored.
	events func(node dag.ID) []dag.Event
	// prepare reads what it needs, and sets the events of cmd.graph itself.
	prepare func(cmd *lockedCommand) error
	// review, if set, looks at the rules' decision before it is written. A dry run does not call it.
	review func(cmd *lockedCommand)
	// queueExtraWrites, if set, queues statements that follow those of the rules' decision.
	queueExtraWrites func(tx *pipelinedTx, node dag.ID)
}

func (c *command) isRepair() bool {
	return c.name == nameRetry || c.name == nameRerun || c.name == nameDismiss || c.name == nameSkip
}

// runCommand carries out a command in one transaction, and returns what it has repaired.
// In a dry run, it fills in the plan and writes nothing.
func (cs Commands) runCommand(ctx context.Context, reign model.Reign, c *command) (model.Effects, model.Repaired, error) {
	fail := func(err error) (model.Effects, model.Repaired, error) {
		target := "workflow " + c.id.String()
		if c.node != dag.Root {
			target = fmt.Sprintf("node %s/%d", c.id, c.node)
		}
		return model.Effects{}, model.Repaired{}, fmt.Errorf("%s %s: %w", c.name, target, err)
	}
	tx, graphs, lone, err := cs.beginWithLock(ctx, &reign, c.id)
	if err != nil {
		return fail(err)
	}
	defer tx.close()
	g := graphs.get(c.id)
	node := c.node
	if lone != nil && node > 1 {
		return fail(fmt.Errorf("%w: the run is a standalone job, so it has no node %d", model.ErrNotFound, node))
	}
	// A command for a run that is one job or one flow means that job or flow.
	if lone != nil || (node == dag.Root && g.isTopLevelFlow(1)) {
		node = 1
	}
	if c.requestID != (uid.Workflow{}) && tx.plan == nil { // the lock orders this read after the commit of the original
		switch isDuplicate, err := tx.queries().RequestHasTakenEffect(ctx, db.RequestHasTakenEffectParams{RequestID: c.requestID, ID: c.id}); {
		case err != nil:
			return fail(err)
		case isDuplicate:
			return model.Effects{}, model.Repaired{IsDuplicate: true}, nil
		}
	}
	if c.precheck != nil {
		if err := c.precheck(tx); err != nil {
			return fail(err)
		}
	}
	writer := &decisionWriter{forgetSteps: c.fresh}
	cmd := &lockedCommand{ctx: ctx, tx: tx, graphs: graphs, graph: g, writer: writer, node: node, lone: lone, leases: c.leases}
	var findings model.RetryFindings
	if tx.plan != nil {
		err = cmd.dryRun(c)
	} else {
		err = cmd.decideAndCommit(c, &findings)
	}
	switch {
	case err != nil:
		return fail(withPaths(ctx, tx.queries(), c.id, err))
	case tx.plan != nil:
		return model.Effects{}, model.Repaired{}, nil
	}
	return writer.effects.build(), model.Repaired{Jobs: writer.revivedJobs, RetryFindings: findings}, nil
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

// decideAndCommit decides a command, and commits the decision together with its entry of the audit. For a repair, it fills in findings.
func (cmd *lockedCommand) decideAndCommit(c *command, findings *model.RetryFindings) error {
	if err := cmd.decide(c); err != nil {
		return err
	}
	tx := cmd.tx
	if c.review != nil {
		c.review(cmd)
	}
	if c.isRepair() {
		if err := addRetryFindings(cmd.ctx, tx, cmd.writer, findings, cmd.graph); err != nil {
			return err
		}
	}
	if err := cmd.storeAnswers(); err != nil {
		return err
	}
	if cmd.lone != nil && cmd.graph.owesRetry() { // only the end of a job in a graph goes through the rules
		cmd.lone.queuePromotion(tx, c.id)
	}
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
		tx.queue(db.AddAuditSQL, c.id, int32(cmd.node), action, audit.WithTooLate(access.Note(cmd.ctx), c.tooLate), access.From(cmd.ctx).Name)
	}
	return tx.commit(cmd.ctx)
}

// decide lets the rules decide about a command, and passes their decision to the writer.
func (cmd *lockedCommand) decide(c *command) error {
	if !c.isImmediate {
		if err := cmd.graphs.checkNotBeingUpdated(cmd.ctx, cmd.tx); err != nil {
			return err
		}
	}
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
	if err := cmd.checkRepairs(); err != nil {
		return err
	}
	refused, err = cmd.graphs.completeRetries(cmd.ctx, cmd.tx, withoutTurns, leasesOf)
	if err := cmp.Or(err, refused[c.id]); err != nil {
		return err
	}
	cmd.writer.addDecision(cmd.graph)
	return nil
}
