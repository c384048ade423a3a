package store

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// Rerun repeats jobs or batches that have run, with everything inside and after them, under new idempotency keys.
func (cs Commands) Rerun(ctx context.Context, reign model.Reign, id uid.Workflow, request model.Rerun, leases Leases) (repaired model.Repaired, effects model.Effects, err error) {
	var starts []dag.ID
	c := command{
		name: nameRerun, id: id, node: request.Nodes[0], leases: leases, skipAudit: true, requestID: request.RequestID,
		prepare: func(cmd *lockedCommand) (err error) {
			starts, err = cmd.prepareRerun(&request)
			return err
		},
		queueExtraWrites: func(tx *pipelinedTx, _ dag.ID) { queueRepairAudits(ctx, tx, nameRerun, id, starts, request.RequestID) },
	}
	effects, repaired, err = cs.runCommand(ctx, reign, &c)
	findings := &repaired.RetryFindings
	if plan := cs.plan; err == nil && plan != nil {
		findings = &plan.Retry
		if plan.More {
			findings.LeavesItems = !request.Only && !request.Unstarted && request.Nodes[0] != dag.Root
			err = addAllEmailsInDoubt(ctx, db.New(cs.store.server.Read), plan, c.id)
		}
	}
	if starts != nil {
		findings.OmittedStarted = int64(len(request.Nodes) - len(starts))
	}
	return repaired, effects, err
}

// prepareRerun checks a request, and sets its event. It returns the nodes at which the rerun begins.
func (cmd *lockedCommand) prepareRerun(request *model.Rerun) (starts []dag.ID, err error) {
	g, changesArgs := cmd.graph, len(request.Args) > 0
	// The caller has looked up the live run, but the flow may have returned Again since.
	if err := cmd.checkFlowIsLive(request.Nodes); err != nil {
		return nil, err
	}
	if changesArgs {
		if err := cmd.narrowToFlow(); err != nil { // it finds any job from SubmitAfter
			return nil, err
		}
	}
	starts = append([]dag.ID{cmd.node}, request.Nodes[1:]...)
	if err := cmd.loadNodes(starts...); err != nil {
		return nil, err
	}
	for _, node := range starts[1:] {
		if _, known := g.rows[node]; !known {
			return nil, fmt.Errorf("%w: node %d", model.ErrNotFound, node)
		}
	}
	switch row, known := g.rows[cmd.node]; {
	case !known:
		return nil, model.ErrNotFound
	case row.flags&tables.FlagRefused != 0:
		return nil, fmt.Errorf("%w: the submission was refused, so nothing has run; submit the work again", model.ErrRefused)
	case changesArgs && (row.before.IsBatch || row.before.Wait):
		return nil, fmt.Errorf("%w: only a job or a flow has arguments; specify a job or flow, or omit the arguments", model.ErrRefused)
	}
	if request.Unstarted {
		selection, err := cmd.ask(dag.Event{Kind: dag.SelectReruns, Members: starts, Only: request.Only, Unstarted: true})
		if err != nil {
			return nil, err
		}
		starts = slices.DeleteFunc(slices.Clone(starts), func(id dag.ID) bool { return errors.Is(selection.Omitted[id], dag.ErrDependentStarted) })
		if len(starts) == 0 {
			return nil, fmt.Errorf("%w: the dependent work has had an attempt or was cancelled, so the unstarted option (--unstarted) leaves nothing to rerun; to repeat that work too, omit the option", model.ErrRefused)
		}
	}
	if changesArgs {
		cmd.changeArgs(request.Args)
	}
	g.events = []dag.Event{{Kind: dag.Rerun, Node: starts[0], Members: starts[1:], Only: request.Only, Unstarted: request.Unstarted}}
	cmd.checkDecision = cmd.checkRerunConflicts
	return starts, nil
}

// checkFlowIsLive refuses to rerun a standalone flow that has continued as new.
func (cmd *lockedCommand) checkFlowIsLive(nodes []dag.ID) error {
	if len(nodes) > 0 && slices.Min(nodes) <= topLevelFlowNode && cmd.graph.isTopLevelFlow(topLevelFlowNode) {
		return cmd.refuseContinuedRun()
	}
	return nil
}

// checkRerunConflicts refuses a rerun of single items if a retry could not keep the work after them in order.
func (cmd *lockedCommand) checkRerunConflicts() error {
	if !cmd.graph.events[0].Only {
		return nil
	}
	return cmd.checkConflicts(model.Despite{})
}

// ask returns the decision about an event that changes nothing, and leaves the graph undecided.
func (cmd *lockedCommand) ask(event dag.Event) (dag.Decision, error) {
	g := cmd.graph
	g.events = []dag.Event{event}
	defer g.forgetDecision()
	err := cmd.graphs.decideOne(cmd.ctx, cmd.tx, g.id, func(uid.Workflow) (Leases, error) { return cmd.leases, nil })
	return g.decision, err
}

// hadAttempt is dag.Region.HadAttempt. The row does not count snoozes, which may have stored steps, or attempts that were
// cancelled. If those are not known yet, the job is noted in g.workToRead, and the rules are asked again.
func (g *graph) hadAttempt(id dag.ID) bool {
	row := g.rows[id]
	if row.attempt > 0 || row.flags&tables.FlagCutOff != 0 {
		return true
	}
	hasWorked, isKnown := g.hasWorked[id]
	if row.turn > 0 && !isKnown {
		g.workToRead = append(g.workToRead, int32(id))
	}
	return hasWorked
}

// readWork finds out which of the jobs in g.workToRead have stored a step, or have ended in an attempt.
func (g *graph) readWork(ctx context.Context, tx *pipelinedTx) error {
	if len(g.workToRead) == 0 {
		return nil
	}
	if g.hasWorked == nil {
		g.hasWorked = map[dag.ID]bool{}
	}
	for _, node := range g.workToRead {
		g.hasWorked[dag.ID(node)] = false
	}
	found, err := tx.queries().JobsThatHaveWorked(ctx, db.JobsThatHaveWorkedParams{ID: g.id, Nodes: g.workToRead})
	for _, node := range found {
		g.hasWorked[dag.ID(node)] = true
	}
	g.workToRead = nil
	return err
}
