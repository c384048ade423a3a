package store

import (
	"context"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/internal/flows"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/campaign/leftout"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// reasonAlreadyUndone is why a retry of a flow with the mark "undone" is of no use.
const reasonAlreadyUndone = "the flow has undone its work, so a retry would have the same outcome; " +
	"to start over, retry it with the fresh option, or from its first call"

// describeCommand fills in the plan of a command that the rules have decided.
func (cmd *lockedCommand) describeCommand(c *command) error {
	plan := cmd.tx.plan
	d := planDescriber{tx: cmd.tx, writer: cmd.writer, namedNode: cmd.node, givesResult: c.givesResult}
	if err := d.describe(cmd.ctx, cmd.graph); err != nil {
		return err
	}
	switch c.name {
	case nameCancel:
		plan.Jobs = d.cancelledJobs
		switch {
		case len(cmd.graph.decision.Changes) > 0:
		case len(cmd.writer.effects.Resumed) > 0: // the flow was paused after an earlier cancel
			plan.Jobs = 1
		case cmd.graph.rows[cmd.node].before.State == dag.Ended:
			plan.WhyNoEffect = "it has already finished"
		default:
			plan.WhyNoEffect = "it was already cancelled, and will finish when its running jobs, cleanup jobs and undo functions have finished"
		}
	case nameRetry, nameRerun:
		plan.Jobs, plan.Preview = int64(cmd.writer.revivedJobs), cmd.graph.preview()
		if plan.UndoneFlows > 0 && plan.UndoneFlows == plan.Jobs {
			*plan = model.Plan{WhyNoEffect: reasonAlreadyUndone}
			return nil
		}
		sim, err := cmd.simulate()
		if sim != nil {
			refinePreview(plan.Preview, sim)
		}
		return err
	case nameGiveUp:
		plan.Jobs = 1
		if was := cmd.graph.rows[cmd.node].before; was.Hold && was.Outcome == dag.Failed {
			sim, err := cmd.simulate()
			plan.SkipsUncountedJobs = sim == nil
			if sim != nil {
				plan.SkippedHeldJobs = sim.skipped
			}
			return err
		}
	case nameSkip:
		plan.Jobs = int64(len(cmd.graph.events))
	case nameDismissMark:
		if c.skipAudit { // DismissMark sets that if the mark is not open
			plan.WhyNoEffect = "the compensation status (mark) needs no action, or was already dismissed"
		} else {
			plan.Jobs = 1
		}
	default:
		plan.Jobs = 1
	}
	return nil
}

// describeTooLarge fills in the plan of a command that has too many rows to read. It counts the jobs among the rows that
// were read, so the number is a lower bound.
func (cmd *lockedCommand) describeTooLarge(c *command) {
	plan := cmd.tx.plan
	*plan = model.Plan{More: true, HasUncountedSkips: cmd.graph.isForcedCancel()}
	plan.IsRepair = c.isRepair()
	plan.MayRepeatJobs = c.name == nameRerun || cmd.graph.retriesDownstream()
	plan.HasUncountedRepeats = len(cmd.writer.flows.forgottenCalls.Ids) > 0
	for _, row := range cmd.graph.rows {
		wouldCancel := row.rowKind == kindOpenJob && !row.before.Cleanup
		wouldRetry := row.rowKind == kindFinishedJob && row.before.Outcome&(dag.Failed|dag.Cancelled) != 0 && !row.before.Used
		wouldRerun := row.rowKind == kindFinishedJob && !row.before.SkippedWithoutRunning()
		if (c.name == nameCancel && wouldCancel) || (c.name == nameRetry && wouldRetry) || (c.name == nameRerun && wouldRerun) {
			plan.Jobs++
		}
	}
	plan.Jobs = max(plan.Jobs, int64(cmd.writer.revivedJobs))
}

// isForcedCancel reports whether the events are a cancel with force.
func (g *graph) isForcedCancel() bool {
	return len(g.events) > 0 && g.events[0].Kind == dag.Cancel && g.events[0].Force
}

// runsWithTakenKeys returns the runs that cannot be revived, because another run now holds their unique key.
// It is for dry runs. A transaction that commits learns this by trying to take the key.
func runsWithTakenKeys(ctx context.Context, tx *pipelinedTx, graphs ...*graph) (map[uid.Workflow]error, error) {
	var ids []uid.Workflow
	for _, g := range graphs {
		if g.takesKeyAgain() && g.rows[dag.Root].flags&tables.FlagUnique != 0 {
			ids = append(ids, g.id)
		}
	}
	taken := map[uid.Workflow]error{}
	if len(ids) == 0 {
		return taken, nil
	}
	rows, err := tx.queries().KeysTakenFrom(ctx, ids)
	for _, r := range rows {
		taken[r.Run] = model.KeyTakenBy(r.Holder, r.Key)
	}
	return taken, err
}

// planDescriber adds to the plan of a dry run what the decisions of the rules mean for people.
type planDescriber struct {
	tx     *pipelinedTx
	writer *decisionWriter
	// namedNode is the node that a command names. A cancel reaches it even if it is a cleanup job.
	namedNode dag.ID
	// givesResult is true for a dismissal with a result.
	givesResult bool
	graphs      []*graph

	// describeChange collects the rest.
	cancelledJobs  int64
	cancelledFlows nodeList         // only those that have begun
	forced         map[uid.Job]bool // true for those of cancelledFlows that get no further round
	// cascades are the large batches that would cancel their members later, in chunks.
	cascades db.CountCancelledMembersParams
}

// describe goes through the decisions of the graphs, and then reads what is needed to say what they would cause.
func (d *planDescriber) describe(ctx context.Context, graphs ...*graph) error {
	d.graphs = graphs
	d.forced = map[uid.Job]bool{}
	for _, g := range graphs {
		for i := range g.decision.Changes {
			d.describeChange(g, &g.decision.Changes[i])
		}
		d.countFailureBranches(g)
		for _, event := range g.events {
			if event.Kind == dag.Dismiss && g.rows[event.Node].before.Producer {
				d.tx.plan.DismissedProducers++
			}
		}
	}
	for _, read := range []func(context.Context) error{
		d.readCascades, d.readCancelledFlows, d.readRevivedFlows, d.readForgottenCalls, d.readForgottenSteps, d.readReadersOfZero, d.readStillStarting,
		d.readOvertakenByResult, d.readRepeatedJobs, d.readResolved,
	} {
		if err := read(ctx); err != nil {
			return err
		}
	}
	d.markReached()
	return addRetryFindings(ctx, d.tx, d.writer, &d.tx.plan.Retry, graphs...)
}

// countFailureBranches counts the revived jobs that are skipped if the work before them succeeds.
func (d *planDescriber) countFailureBranches(g *graph) {
	isSkipped := g.skipsAfterSuccess()
	for i := range g.decision.Changes {
		change := &g.decision.Changes[i]
		was := g.rows[change.Node.ID].before
		isRevived := change.Reset && !was.IsBatch && was.State == dag.Ended && !was.SkippedWithoutRunning() && change.Node.State != dag.Ended
		if isRevived && isSkipped(was.ID) && !d.tx.plan.Reached[uid.Job{Workflow: g.id, Node: int32(was.ID)}] {
			d.tx.plan.SkippedAfterSuccess++
		}
	}
}

// markReached records the nodes that the decisions end or reset, so that later pages of an operation do not count them again.
func (d *planDescriber) markReached() {
	if d.tx.plan.Reached == nil {
		return
	}
	for _, g := range d.graphs {
		for i := range g.decision.Changes {
			if change := &g.decision.Changes[i]; change.Reset || change.Ended {
				d.tx.plan.Reached[uid.Job{Workflow: g.id, Node: int32(change.Node.ID)}] = true
			}
		}
	}
}

// describeChange counts what the decision does to one node.
func (d *planDescriber) describeChange(g *graph, change *dag.Change) {
	plan := d.tx.plan
	node := &change.Node
	row := g.rows[node.ID]
	was := &row.before
	job := uid.Job{Workflow: g.id, Node: int32(node.ID)}
	getsCancel := node.Outcome == dag.Cancelled || node.Cancelled != was.Cancelled || node.Stopping != was.Stopping
	switch {
	case node.IsBatch:
		cancelsMembers := node.Cascade == dag.CascadeCancel || node.Cascade == dag.CascadeForceCancel
		if cancelsMembers && node.Cascade != was.Cascade {
			d.addCascade(g, node)
		}
		startsOver := !node.Released || change.Released
		if g.isRerun() && was.FailedFast && !node.FailedFast && !startsOver { // addRetryFindings covers the other repairs
			plan.Retry.ResumedMembers += int64(was.NumStopped)
		}
	case node.LeftOut && change.Reset: // it never runs
	case change.Reset:
		runsAfterCancel := was.Outcome == dag.Cancelled && node.State != dag.Ended
		if runsAfterCancel && decodeJobOptions(row.opts).GetHeaders()[leftout.RowHeader] != "" {
			plan.CancelledRows++
		}
	case was.State != dag.Ended && getsCancel:
		d.cancelledJobs++
		if g.isForcedCancel() && g.isInCleanup(node.ID, d.namedNode) {
			plan.SkippedCleanup++
		}
		if node.Flow && was.Begun {
			d.cancelledFlows.add(g.id, node.ID)
			d.forced[job] = node.Cancelled || node.State == dag.Ended
		}
	}
}

// addCascade notes a large batch that would begin to cancel its members.
func (d *planDescriber) addCascade(g *graph, batch *dag.Node) {
	params := &d.cascades
	params.Ids = append(params.Ids, g.id)
	params.Nodes = append(params.Nodes, int32(batch.ID))
	params.Los = append(params.Los, int32(batch.Lo))
	params.His = append(params.His, int32(batch.Hi))
	params.Forces = append(params.Forces, batch.Cascade == dag.CascadeForceCancel)
	if g.isForcedCancel() {
		d.tx.plan.HasUncountedSkips = true
	}
}

// isInCleanup reports whether a node is marked as cleanup, or is inside a batch that is. It ignores top and the
// batches around top.
func (g *graph) isInCleanup(id, top dag.ID) bool {
	for ; id > dag.Root && id != top; id = g.rows[id].before.Batch {
		if g.rows[id].before.Cleanup {
			return true
		}
	}
	return false
}

// readCascades counts the members that cascades would cancel, up to the rows that a plan may read.
func (d *planDescriber) readCascades(ctx context.Context) error {
	if len(d.cascades.Ids) == 0 {
		return nil
	}
	d.cascades.MaxRows = d.tx.reads.PlanRows
	n, err := d.tx.queries().CountCancelledMembers(ctx, d.cascades)
	d.cancelledJobs += n
	d.tx.plan.More = true
	return err
}

// readCancelledFlows finds out which of the cancelled flows have undo functions, and whether they can run them.
func (d *planDescriber) readCancelledFlows(ctx context.Context) error {
	if len(d.cancelledFlows.ids) == 0 {
		return nil
	}
	plan := d.tx.plan
	q := d.tx.queries()
	owing, err := q.FlowsWithUndos(ctx, db.FlowsWithUndosParams{Ids: d.cancelledFlows.ids, Nodes: d.cancelledFlows.nodes})
	if err != nil {
		return err
	}
	for _, f := range owing {
		if d.forced[uid.Job{Workflow: f.WorkflowID, Node: f.Node}] {
			plan.SkippedUndos++
		} else {
			plan.StoppingFlows++
		}
	}
	params := db.FlowTroublesParams{Ids: d.cancelledFlows.ids, Nodes: d.cancelledFlows.nodes}
	params.First, params.Last = tables.BoundsOf(params.Ids)
	troubles, err := q.FlowTroubles(ctx, params)
	for i := range troubles {
		index := troubles[i].Ord - 1
		job := uid.Job{Workflow: d.cancelledFlows.ids[index], Node: d.cancelledFlows.nodes[index]}
		stuck := flows.StuckOf(&troubles[i])
		if stuck == nil || d.forced[job] || plan.WhyCancelIsStuck != "" {
			continue
		}
		stuck.Stopping = true
		plan.WhyCancelIsStuck = stuck.CancelWaits()
	}
	return err
}

// readRevivedFlows finds the flows that a retry would revive after they have begun to undo their work.
func (d *planDescriber) readRevivedFlows(ctx context.Context) error {
	forgets := d.writer.flowsThatForgetCalls()
	marks, err := readMarks(ctx, d.tx, d.writer.flows.marks.revived)
	for job, mark := range marks {
		switch {
		case forgets[job]: // it does its work again
		case mark == heddlev1.Mark_MARK_UNDONE:
			d.tx.plan.UndoneFlows++
		case mark == heddlev1.Mark_MARK_UNDO_FAILED:
			d.tx.plan.UndoingFlows++
		}
	}
	return err
}

// readMarks returns the marks of flows, without those that are left from before a retry.
func readMarks(ctx context.Context, tx *pipelinedTx, jobs nodeList) (map[uid.Job]heddlev1.Mark, error) {
	if len(jobs.ids) == 0 {
		return nil, nil
	}
	params := db.FlowTroublesParams{Ids: jobs.ids, Nodes: jobs.nodes}
	params.First, params.Last = tables.BoundsOf(params.Ids)
	rows, err := tx.queries().FlowTroubles(ctx, params)
	marks := map[uid.Job]heddlev1.Mark{}
	for _, r := range rows {
		if !r.MarkIsEarlier {
			marks[uid.Job{Workflow: jobs.ids[r.Ord-1], Node: jobs.nodes[r.Ord-1]}] = heddlev1.Mark(r.Mark)
		}
	}
	return marks, err
}

// readForgottenCalls finds the calls that flows would forget, and so make again, although they have done their work.
func (d *planDescriber) readForgottenCalls(ctx context.Context) error {
	forget := &d.writer.flows.forgottenCalls
	if len(forget.Ids) == 0 {
		return nil
	}
	from := db.CallsFromParams{Ids: forget.Ids, Nodes: forget.Nodes, Places: forget.Places}
	owing, err := d.tx.queries().CountFlowsForgettingUndos(ctx, db.CountFlowsForgettingUndosParams{Ids: from.Ids, Nodes: from.Nodes, Places: from.Places})
	if err != nil {
		return err
	}
	d.tx.plan.ForgottenUndos += owing
	from.First, from.Last = tables.BoundsOf(from.Ids)
	rows, err := db.New(planConn{DBTX: d.tx.conn, maxRows: d.tx.reads.PlanRows, truncates: true}).CallsFrom(ctx, from)
	d.tx.plan.HasUncountedRepeats = d.tx.plan.HasUncountedRepeats || len(rows) > int(d.tx.reads.PlanRows)
	for _, r := range rows {
		c, _ := tables.DecodeCall(r.Body, nil) // a damaged call is forgotten like any other
		switch {
		case r.Body == nil: // the query omits large bodies, and only an answer makes a body large
			d.tx.plan.RepeatCall(flow.WithoutNumber(r.Name))
		case c.GetMessage() != 0:
			d.tx.plan.ReceivedAgain++
		case c.GetUndo() || !flow.IsWork(c.GetType()): // these do not count as repeated work
		case r.ChildHasWorked || (!flow.HasNode(c.GetType()) && c.GetOutcome() == heddlev1.Outcome_OUTCOME_SUCCEEDED):
			d.tx.plan.RepeatCall(flow.WithoutNumber(c.GetName()))
		}
	}
	return err
}

// readForgottenSteps counts the stored steps that jobs would forget.
func (d *planDescriber) readForgottenSteps(ctx context.Context) error {
	jobs := &d.writer.retryCleanup.steps
	if len(jobs.ids) == 0 {
		return nil
	}
	n, err := d.tx.queries().CountStoredSteps(ctx, db.CountStoredStepsParams{Ids: jobs.ids, Nodes: jobs.nodes, MaxRows: d.tx.reads.PlanRows})
	d.tx.plan.RepeatedSteps += n
	return err
}

// describeStep adds to the plan what becomes of the jobs of an operation's step.
func (tx *pipelinedTx) describeStep(ctx context.Context, result *stepResult) {
	tx.plan.Changed = append(tx.plan.Changed, result.changedJobs()...)
	tx.plan.Retry.OmittedStarted += result.omittedStarted
	for _, c := range result.conflicts {
		tx.plan.RefuseRun(c.run)
		tx.plan.MissingDespite.Merge(c.why.Missing)
	}
	reasonOfGroup := map[string]string{} // the plan shows only the first reason of each group
	for _, passed := range result.reasons {
		group := tables.ErrorGroup(model.Reason(passed.why))
		if reasonOfGroup[group] == "" {
			reasonOfGroup[group] = model.Reason(withPaths(ctx, tx.queries(), passed.job.Workflow, passed.why))
		}
		tx.plan.PassOver(passed.job, group, reasonOfGroup[group])
	}
}

// describePosts finds the flows of a step that would get the message of an operation. It has work only in a dry run.
// Otherwise the messages go through Post, and the step has no jobs.
func describePosts(ctx context.Context, tx *pipelinedTx, graphs *graphSet, op *model.Operation, step *OperationStep, result *stepResult) error {
	if len(step.Jobs) == 0 {
		return nil
	}
	var jobs nodeList
	for _, j := range step.Jobs {
		jobs.add(j.Workflow, dag.ID(j.Node))
	}
	graphs.queueFlowReads(tx, jobs)
	if err := tx.send(ctx); err != nil {
		return err
	}
	for _, j := range step.Jobs {
		row := graphs.get(j.Workflow).flows[dag.ID(j.Node)]
		if row == nil {
			continue
		}
		result.addChanged(j.Workflow, j.Node)
		if signal := op.Request.GetSignal(); signal != "" && !row.listensFor(signal) {
			tx.plan.NotListening++
		}
	}
	return nil
}
