package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sort"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// OperationStep is the part of an operation that one transaction carries out.
type OperationStep struct {
	Jobs []uid.Job
	// Leased has the leases on the jobs of their workflows.
	Leased map[uid.Workflow]Leases
	// Trying is true if the jobs are among the few that a retry tries first, to see whether they succeed now.
	Trying bool
	// PassedOver and Failed count jobs that the caller has dealt with and that are not in Jobs. Fault says why some have
	// failed. All three are added to the operation's record.
	PassedOver, Failed int64
	Fault              string
	// Posted counts the flows that have got the operation's message before this transaction.
	Posted int64
	// Page says how far the operation has come. It is nil unless the step is the last one of a page of jobs.
	Page *model.OperationPage
}

// stepResult collects what becomes of the jobs of an OperationStep.
type stepResult struct {
	// The changed job at index i is changedIDs[i] and changedNodes[i].
	changedIDs   []uid.Workflow
	changedNodes []int32
	passedOver   int64
	// reasons has those of the jobs that were passed over for which a dry run shows a reason.
	reasons []passedOverJob
}

type passedOverJob struct {
	job uid.Job
	why error
}

func (r *stepResult) passOver(job uid.Job, why error) {
	r.passedOver++
	r.reasons = append(r.reasons, passedOverJob{job, why})
}

func (r *stepResult) addChanged(id uid.Workflow, node int32) {
	r.changedIDs = append(r.changedIDs, id)
	r.changedNodes = append(r.changedNodes, node)
}

// errJobPromoted says that a run could not be locked, perhaps because it was a lone job that has just become a graph.
// The caller tries again in a new transaction; beginWithLock explains why.
var errJobPromoted = errors.New("a lone job became a graph meanwhile")

// Operate carries out a step and updates the operation's record, in one transaction. Jobs to which the action no longer
// applies are passed over and counted.
func (s *Store) Operate(ctx context.Context, reign model.Reign, op *model.Operation, step *OperationStep) (effects model.Effects, err error) {
	for try := 1; ; try++ {
		if op.Request.GetAction() == heddlev1.Action_ACTION_DELETE {
			effects, err = s.operateDelete(ctx, reign, op, step)
		} else {
			effects, err = s.operate(ctx, reign, op, step, try == maxLockTries)
		}
		if !errors.Is(err, errJobPromoted) {
			break
		}
	}
	if err != nil {
		return model.Effects{}, fmt.Errorf("operation %s: %w", op.ID, err)
	}
	if step.Page != nil {
		op.Cursor = step.Page.Cursor
	}
	return effects, nil
}

// operate is one try of Operate, for any action except a delete. On the last try, it passes over the runs that it
// cannot find.
func (s *Store) operate(ctx context.Context, reign model.Reign, op *model.Operation, step *OperationStep, lastTry bool) (model.Effects, error) {
	fail := func(err error) (model.Effects, error) { return model.Effects{}, err }
	tx, err := s.begin(ctx, &reign)
	if err != nil {
		return fail(err)
	}
	defer tx.close()
	graphs, missing, err := s.lockJobs(ctx, tx, step.Jobs)
	if err != nil {
		return fail(err)
	}
	if len(missing) > 0 && !lastTry {
		return fail(errJobPromoted)
	}
	var result stepResult
	var effects model.Effects
	switch op.Request.GetAction() {
	case heddlev1.Action_ACTION_RUN_NOW:
		effects, err = s.makeJobsDue(ctx, tx, graphs, step, &result)
	case heddlev1.Action_ACTION_DISMISS_MARK:
		effects, err = dismissMarks(ctx, tx, step, &result)
	case heddlev1.Action_ACTION_RETRY_FROM:
		effects, err = rewindFlows(ctx, tx, graphs, op, step, &result)
	case heddlev1.Action_ACTION_POST:
		err = describePosts(ctx, tx, graphs, op, step, &result)
	default:
		effects, err = s.operateByRules(ctx, tx, graphs, op, step, &result)
	}
	if err != nil {
		return fail(err)
	}
	if tx.plan != nil {
		tx.describeStep(&result)
		return model.Effects{}, nil
	}
	s.queueStepRecord(tx, op, step, &result)
	if err := tx.commit(ctx); err != nil {
		return fail(err)
	}
	return effects, nil
}

// lockJobs locks the runs of jobs, and loads the jobs. To avoid deadlocks, it locks graphs before lone jobs, and each in
// the order of their ids. It also returns the ids of the runs that it has not found.
func (s *Store) lockJobs(ctx context.Context, tx *pipelinedTx, jobs []uid.Job) (graphs *graphSet, missing []uid.Workflow, err error) {
	graphs = s.newGraphSet()
	var ids []uid.Workflow
	var nodes db.NodesByNumberParams
	for _, j := range jobs {
		ids = append(ids, j.Workflow)
		nodes.Ids = append(nodes.Ids, j.Workflow)
		nodes.Nodes = append(nodes.Nodes, j.Node)
	}
	slices.SortFunc(ids, uid.Compare)
	ids = slices.Compact(ids)
	if len(ids) == 0 {
		return graphs, nil, tx.send(ctx)
	}
	graphs.queueLocks(tx, ids)
	if err := tx.send(ctx); err != nil {
		return nil, nil, err
	}
	for _, id := range ids {
		g := graphs.get(id)
		if _, locked := g.region.Node(dag.Root); locked {
			continue
		}
		put := func(r db.LoneJobView) {
			g.putLone(r)
			g.rootImplied = true
		}
		queueQuery(tx, db.LockLoneQuery, id).forEach(put)
		queueQuery(tx, db.LockFinishedLoneQuery, id).forEach(put)
	}
	queueQuery(tx, db.NodesByNumberQuery, nodes.Ids, nodes.Nodes).forEach(func(r db.NodeView) {
		if g := graphs.get(r.WorkflowID()); !g.rootImplied {
			g.putNode(r)
		}
	})
	if err := tx.send(ctx); err != nil {
		return nil, nil, err
	}
	for _, id := range ids {
		if _, locked := graphs.get(id).region.Node(dag.Root); !locked {
			missing = append(missing, id)
			delete(graphs.byID, id)
		}
	}
	return graphs, missing, nil
}

// operateByRules carries out a retry, cancel or dismissal. The rules decide about all jobs of a workflow together.
func (s *Store) operateByRules(ctx context.Context, tx *pipelinedTx, graphs *graphSet, op *model.Operation, step *OperationStep, result *stepResult) (model.Effects, error) {
	writer := &decisionWriter{}
	if err := graphs.addStepEvents(ctx, tx, writer, op, step.Jobs, result); err != nil {
		return model.Effects{}, err
	}
	leasesOf := func(id uid.Workflow) (Leases, error) { return step.Leased[id], nil }
	if err := graphs.decideDroppingRefused(ctx, tx, leasesOf, result); err != nil {
		return model.Effects{}, err
	}
	refused, err := graphs.completeRetries(ctx, tx, leasesOf)
	if err != nil {
		return model.Effects{}, err
	}
	for _, g := range graphs.sorted() {
		why := refused[g.id]
		for _, event := range g.events {
			if why != nil {
				result.passOver(uid.Job{Workflow: g.id, Node: int32(event.Node)}, why)
			} else {
				result.addChanged(g.id, int32(event.Node))
			}
		}
		if why != nil {
			g.events = nil // so writeStep skips the graph
		}
	}
	effects, err := graphs.writeStep(ctx, tx, writer)
	if op.Request.GetAction() == heddlev1.Action_ACTION_DISMISS {
		for i, id := range result.changedIDs {
			tx.queueSetResult(uid.Job{Workflow: id, Node: result.changedNodes[i]}, nil)
		}
	}
	return effects, err
}

// addStepEvents adds the operation's event for each job that it applies to, and passes over the other jobs.
// It queues the read of the batches around the jobs, which the rules will need.
func (graphs *graphSet) addStepEvents(ctx context.Context, tx *pipelinedTx, writer *decisionWriter, op *model.Operation, jobs []uid.Job, result *stepResult) error {
	futile, err := graphs.futileJobs(ctx, tx, op, jobs)
	if err != nil {
		return err
	}
	var batches jobList
	for _, job := range jobs {
		g := graphs.byID[job.Workflow]
		if g == nil {
			result.passedOver++
			continue
		}
		node := dag.ID(job.Node)
		row, loaded := g.rows[node]
		if !loaded || !actionApplies(op.Request.GetAction(), &row) {
			result.passedOver++
			continue
		}
		if futile[job] != nil {
			result.passOver(job, futile[job])
			continue
		}
		g.events = append(g.events, eventOf(op, node))
		if op.Request.GetAction() == heddlev1.Action_ACTION_CANCEL {
			cancel := lockedCommand{tx: tx, graph: g, writer: writer, node: node}
			cancel.liftFlowPause()
		}
		if row.before.Batch > dag.Root {
			batches.add(job.Workflow, row.before.Batch)
		}
	}
	graphs.queueBatchReads(tx, batches)
	return nil
}

// decideDroppingRefused lets the rules decide, and passes over the jobs whose events they refuse. The rules refuse all
// events of a graph if they refuse one, so it drops one event of such a graph at a time and asks again.
func (graphs *graphSet) decideDroppingRefused(ctx context.Context, tx *pipelinedTx, leasesOf func(uid.Workflow) (Leases, error), result *stepResult) error {
	for {
		refused, err := graphs.decide(ctx, tx, leasesOf)
		if err != nil || len(refused) == 0 {
			return err
		}
		for id, refusal := range refused {
			dropped, err := dropFirstRefusedEvent(ctx, tx, graphs.byID[id], graphs.cascadeLimit, leasesOf, refusal)
			if err != nil {
				return err
			}
			result.passOver(dropped.job, dropped.why)
		}
	}
}

// futileJobs returns the jobs for which the rules would allow the operation although it is of no use, with the reasons.
func (graphs *graphSet) futileJobs(ctx context.Context, tx *pipelinedTx, op *model.Operation, jobs []uid.Job) (map[uid.Job]error, error) {
	reasons := map[uid.Job]error{}
	var flows jobList
	for _, j := range jobs {
		g := graphs.byID[j.Workflow]
		if g == nil {
			continue
		}
		n := g.rows[dag.ID(j.Node)].before
		if n.Flow {
			flows.add(j.Workflow, n.ID)
		}
		cancelled := n.Cancelled || (n.Stopping && !op.Request.GetForce()) // force would still skip the undo functions
		liftsPause := g.isTopLevelFlow(n.ID) && g.rows[dag.Root].flags&tables.FlagPaused != 0
		if op.Request.GetAction() == heddlev1.Action_ACTION_CANCEL && cancelled && !liftsPause {
			reasons[j] = errors.New("it has already been cancelled, and has yet to end")
		}
	}
	switch op.Request.GetAction() {
	case heddlev1.Action_ACTION_DISMISS:
		waived, err := waivedFlows(ctx, tx, jobs)
		for j := range waived {
			reasons[j] = flow.ErrWaived
		}
		return reasons, err
	case heddlev1.Action_ACTION_RETRY:
		marks, err := marksOf(ctx, tx, flows)
		for j, mark := range marks {
			if mark == heddlev1.Mark_MARK_UNDONE {
				reasons[j] = errors.New(reasonAlreadyUndone)
			}
		}
		return reasons, err
	}
	return reasons, nil
}

// writeStep writes the decisions of the graphs that have events. A dry run describes them instead.
func (graphs *graphSet) writeStep(ctx context.Context, tx *pipelinedTx, writer *decisionWriter) (model.Effects, error) {
	changed := withEvents(graphs.sorted())
	for _, g := range changed {
		writer.addDecision(g)
		g.queueWaitCleanup(tx)
	}
	if tx.plan != nil {
		return model.Effects{}, (&planDescriber{tx: tx, writer: writer}).describe(ctx, changed...)
	}
	writer.queue(tx)
	if err := tx.send(ctx); err != nil { // the statements return the ready jobs, which the effects need
		return model.Effects{}, err
	}
	return writer.effects.build(), nil
}

// dropFirstRefusedEvent removes the first event of a graph that the rules refuse, and returns its job with the reason.
// It finds the event by a binary search for the shortest prefix of the events that is refused.
// refusal is the error with which the rules have refused all the events together.
func dropFirstRefusedEvent(ctx context.Context, tx *pipelinedTx, g *graph, cascadeLimit int32, leasesOf func(uid.Workflow) (Leases, error), refusal error) (passedOverJob, error) {
	onlyGraph := &graphSet{byID: map[uid.Workflow]*graph{g.id: g}, cascadeLimit: cascadeLimit}
	events := g.events
	var decideErr error
	first := sort.Search(len(events)-1, func(i int) bool {
		if decideErr != nil {
			return true
		}
		g.events = events[:i+1]
		g.decided = false
		var refused map[uid.Workflow]error
		refused, decideErr = onlyGraph.decide(ctx, tx, leasesOf)
		refusal = cmp.Or(refused[g.id], refusal)
		return len(refused) > 0
	})
	g.events = slices.Delete(slices.Clone(events), first, first+1)
	g.decision = dag.Decision{}
	g.decided = false
	return passedOverJob{uid.Job{Workflow: g.id, Node: int32(events[first].Node)}, refusal}, decideErr
}

// actionApplies reports whether a node is a job in a state that the action is meant for. The rules may still refuse it.
func actionApplies(action heddlev1.Action, row *nodeRow) bool {
	switch {
	case row.kind == kindBatch:
		return false
	case action == heddlev1.Action_ACTION_CANCEL:
		return row.kind == kindOpenJob
	}
	return row.kind == kindFinishedJob && row.before.Outcome&(dag.Failed|dag.Cancelled) != 0
}

func eventOf(op *model.Operation, node dag.ID) dag.Event {
	switch op.Request.GetAction() {
	case heddlev1.Action_ACTION_CANCEL:
		return dag.Event{Kind: dag.Cancel, Node: node, Force: op.Request.GetForce()}
	case heddlev1.Action_ACTION_DISMISS:
		return dag.Event{Kind: dag.Dismiss, Node: node}
	}
	return dag.Event{Kind: dag.Retry, Node: node, Downstream: op.Request.GetDownstream()}
}

// auditActions has the names under which the audit records the actions of operations.
var auditActions = map[heddlev1.Action]string{
	heddlev1.Action_ACTION_RETRY:        "retry",
	heddlev1.Action_ACTION_RETRY_FROM:   "retry",
	heddlev1.Action_ACTION_CANCEL:       "cancel",
	heddlev1.Action_ACTION_DISMISS:      "dismiss",
	heddlev1.Action_ACTION_DISMISS_MARK: "dismiss mark",
	heddlev1.Action_ACTION_RUN_NOW:      "run now",
}

// queueStepRecord queues an entry of the audit for each changed job, and the update of the operation's record.
func (s *Store) queueStepRecord(tx *pipelinedTx, op *model.Operation, step *OperationStep, result *stepResult) {
	action := auditActions[op.Request.GetAction()]
	if action == nameCancel && op.Request.GetForce() {
		action = tables.ActionForceCancel
	}
	note := op.Request.GetNote()
	if op.Request.GetAction() == heddlev1.Action_ACTION_RETRY_FROM {
		note = noteFromCall(op.Request.GetFromCall(), note)
	}
	if len(result.changedIDs) > 0 {
		tx.queue(db.AddAuditsSQL, action, note, op.Author, result.changedIDs, result.changedNodes)
	}
	if step.Trying && len(result.changedIDs) > 0 {
		tx.queue(db.NoteTriedSQL, result.changedIDs, result.changedNodes, op.ID)
	}
	p := advanceParams(op, step, int64(len(result.changedIDs))+step.Posted, result.passedOver)
	tx.queue(db.AdvanceOperationSQL, p.LookedAt, p.Changed, p.PassedOver, p.Failed, p.Fault, p.Cursor, p.Finished, p.ID)
}

// advanceParams returns what a step adds to the counters of its operation, and where the operation continues.
func advanceParams(op *model.Operation, step *OperationStep, changed, passedOver int64) db.AdvanceOperationParams {
	passedOver += step.PassedOver
	p := db.AdvanceOperationParams{
		ID: op.ID, Changed: changed, PassedOver: passedOver, Failed: step.Failed, Fault: step.Fault,
		LookedAt: changed + passedOver + step.Failed, Cursor: op.Cursor,
	}
	if step.Page != nil {
		p.Cursor = step.Page.Cursor
		p.Finished = step.Page.Last
	}
	return p
}

// operateDelete deletes the whole runs that the jobs of a step belong to, and passes over those that have not ended.
// All jobs of a deleted run count as changed, also those that were not selected.
func (s *Store) operateDelete(ctx context.Context, reign model.Reign, op *model.Operation, step *OperationStep) (effects model.Effects, err error) {
	tx, err := s.mainPool.Begin(ctx)
	if err != nil {
		return effects, err
	}
	defer func() {
		if err != nil {
			_ = tx.Rollback(context.WithoutCancel(ctx)) // the first error is the one to return
		}
	}()
	q := db.New(tx)
	if err := q.Fence(ctx, db.FenceParams{Epoch: int64(reign.Epoch), Timeline: reign.Timeline}); err != nil {
		return effects, wrapIfFenced(err)
	}
	// A takeover waits for this transaction, so Postgres must end it soon if this engine dies.
	if err := q.SetIdleTimeout(ctx, pg.Millis(pg.UnkeptFor)); err != nil {
		return effects, err
	}
	selectedJobs := map[uid.Workflow]int64{}
	for _, job := range step.Jobs {
		selectedJobs[job.Workflow]++
	}
	var changed, passedOver int64
	for _, id := range slices.SortedFunc(maps.Keys(selectedJobs), uid.Compare) { // runs are locked in the order of their ids
		switch removed, err := deleteRun(ctx, tx, id, op.Author); {
		case err == nil:
			changed += removed
			effects.Touched = append(effects.Touched, id)
		case errors.Is(err, model.ErrNotFound), errors.Is(err, model.ErrRefused):
			passedOver += selectedJobs[id]
		default:
			return effects, err
		}
	}
	if err := q.AdvanceOperation(ctx, advanceParams(op, step, changed, passedOver)); err != nil {
		return effects, err
	}
	if step.Page != nil && step.Page.Last {
		if err := eraseWordsOfDelete(ctx, q, op); err != nil {
			return effects, err
		}
	}
	return effects, pg.Commit(ctx, tx)
}

// EndOperation marks an operation as finished, without changing its counters or any job.
func (s *Store) EndOperation(ctx context.Context, reign model.Reign, op *model.Operation) error {
	tx, err := s.begin(ctx, &reign)
	if err != nil {
		return err
	}
	defer tx.close()
	tx.queue(db.AdvanceOperationSQL, int64(0), int64(0), int64(0), int64(0), "", op.Cursor, true, op.ID)
	if err := tx.commit(ctx); err != nil {
		return fmt.Errorf("end operation %s: %w", op.ID, err)
	}
	return nil
}
