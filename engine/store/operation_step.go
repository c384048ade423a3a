package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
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

// OperationStep is what one transaction does of an operation: to these jobs, and
// to the operation's record.
type OperationStep struct {
	Jobs []uid.Job
	// Leased are the jobs of their workflows that sessions hold.
	Leased map[uid.Workflow]Leases
	// Trying: the jobs are among those that a retry tries first.
	Trying bool
	// PassedOver, Failed and Fault are of jobs that the transaction does not
	// touch, and are added to the record.
	PassedOver, Failed int64
	Fault              string
	// Posted counts the flows that have got the operation's message before this transaction.
	Posted int64
	// Page, if the step is the last one of a page: how far the operation has
	// come.
	Page *model.OperationPage
}

// stepResult is what becomes of the jobs of a step.
type stepResult struct {
	changedIDs   []uid.Workflow // changed, with nodes
	changedNodes []int32
	passedOver   int64
	// reasons say of some of the jobs that were passed over why that was.
	reasons []passedOverJob
}

type passedOverJob struct {
	job uid.Job
	why error
}

func (o *stepResult) passOver(job uid.Job, why error) {
	o.passedOver++
	o.reasons = append(o.reasons, passedOverJob{job, why})
}

func (o *stepResult) addChanged(id uid.Workflow, node int32) {
	o.changedIDs, o.changedNodes = append(o.changedIDs, id), append(o.changedNodes, node)
}

// errJobPromoted: a lone job became a graph while it was waited for; the transaction
// must begin anew.
var errJobPromoted = errors.New("a lone job became a graph meanwhile")

// Operate carries out a step, and moves the operation's record on, in one
// transaction. Jobs to which the action does not apply any more are passed over
// and counted.
func (s *Store) Operate(ctx context.Context, reign model.Reign, op *model.Operation, step *OperationStep) (effects model.Effects, err error) {
	for try := 1; ; try++ {
		if op.Request.GetAction() == heddlev1.Action_ACTION_DELETE {
			effects, err = s.operateDelete(ctx, reign, op, step)
		} else {
			effects, err = s.operate(ctx, reign, op, step, try == maxLockTries)
		}
		if errors.Is(err, errJobPromoted) {
			continue
		}
		break
	}
	if err != nil {
		return model.Effects{}, fmt.Errorf("operation %s: %w", op.ID, err)
	}
	if step.Page != nil {
		op.Cursor = step.Page.Cursor
	}
	return effects, nil
}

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

// lockJobs locks the workflows of jobs, graphs before lone jobs and both by their
// ids, and reads the jobs. lost are those of which there is neither.
func (s *Store) lockJobs(ctx context.Context, tx *pipelinedTx, jobs []uid.Job) (graphs *graphSet, missing []uid.Workflow, err error) {
	graphs = s.newGraphSet()
	var ids []uid.Workflow
	var nodes db.NodesByNumberParams
	for _, j := range jobs {
		ids = append(ids, j.Workflow)
		nodes.Ids, nodes.Nodes = append(nodes.Ids, j.Workflow), append(nodes.Nodes, j.Node)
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

// operateByRules has the rules decide about the jobs, each workflow's together.
func (s *Store) operateByRules(ctx context.Context, tx *pipelinedTx, graphs *graphSet, op *model.Operation, step *OperationStep, result *stepResult) (model.Effects, error) {
	futile, err := graphs.futileJobs(ctx, tx, op, step.Jobs)
	if err != nil {
		return model.Effects{}, err
	}
	batches, writer := db.BatchesUpParams{}, &decisionWriter{}
	for _, j := range step.Jobs {
		g := graphs.byID[j.Workflow]
		if g == nil {
			result.passedOver++
			continue
		}
		row, known := g.rows[dag.ID(j.Node)]
		if !known || !actionApplies(op.Request.GetAction(), &row) {
			result.passedOver++
			continue
		}
		if futile[j] != nil {
			result.passOver(j, futile[j])
			continue
		}
		g.events = append(g.events, eventOf(op, dag.ID(j.Node)))
		if op.Request.GetAction() == heddlev1.Action_ACTION_CANCEL {
			(&lockedCommand{tx: tx, graph: g, writer: writer, node: dag.ID(j.Node)}).liftFlowPause()
		}
		if row.before.Batch > dag.Root {
			batches.Ids, batches.Nodes = append(batches.Ids, j.Workflow), append(batches.Nodes, int32(row.before.Batch))
		}
	}
	if len(batches.Ids) > 0 {
		queueQuery(tx, db.BatchesUpQuery, batches.Ids, batches.Nodes).forEach(graphs.putNode)
	}
	leased := func(id uid.Workflow) (Leases, error) { return step.Leased[id], nil }
	for {
		refused, err := graphs.decide(ctx, tx, leased)
		if err != nil {
			return model.Effects{}, err
		}
		if len(refused) == 0 {
			break
		}
		for id := range refused {
			dropped, err := dropFirstRefusedEvent(ctx, tx, graphs.byID[id], graphs.cascadeLimit, leased, refused[id])
			if err != nil {
				return model.Effects{}, err
			}
			result.passOver(dropped.job, dropped.why)
		}
	}
	refused, err := graphs.completeRetries(ctx, tx, leased)
	if err != nil {
		return model.Effects{}, err
	}
	for _, g := range graphs.sorted() {
		for _, e := range g.events {
			if why := refused[g.id]; why != nil {
				g.events = nil
				result.passOver(uid.Job{Workflow: g.id, Node: int32(e.Node)}, why)
			} else {
				result.addChanged(g.id, int32(e.Node))
			}
		}
	}
	effects, err := graphs.writeStep(ctx, tx, writer)
	if op.Request.GetAction() == heddlev1.Action_ACTION_DISMISS {
		for i, id := range result.changedIDs {
			tx.queue(db.SetResultSQL, []byte(nil), int32(0), id, result.changedNodes[i])
		}
	}
	return effects, err
}

// futileJobs returns the jobs for which the rules would allow an operation that is of no use, with the reasons.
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
		cancelled := n.Cancelled || n.Stopping && !op.Request.GetForce()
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

// writeStep writes the decisions of the graphs that have events. A plan describes them instead.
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
	if err := tx.send(ctx); err != nil { // the rows it makes ready come back with it
		return model.Effects{}, err
	}
	return writer.effects.build(), nil
}

// dropFirstRefusedEvent takes the first event that the rules refuse out of a graph's: the
// last one of the shortest run that is refused. refusal is that of all of them.
func dropFirstRefusedEvent(ctx context.Context, tx *pipelinedTx, g *graph, cascadeLimit int32, leased func(uid.Workflow) (Leases, error), refusal error) (passedOverJob, error) {
	onlyGraph := &graphSet{byID: map[uid.Workflow]*graph{g.id: g}, cascadeLimit: cascadeLimit}
	all := g.events
	var fault error
	n := sort.Search(len(all)-1, func(i int) bool {
		if fault != nil {
			return true
		}
		g.events, g.decided = all[:i+1], false
		refused, err := onlyGraph.decide(ctx, tx, leased)
		fault, refusal = err, cmp.Or(refused[g.id], refusal)
		return len(refused) > 0
	})
	g.events = slices.Delete(slices.Clone(all), n, n+1)
	g.decision, g.decided = dag.Decision{}, false
	return passedOverJob{uid.Job{Workflow: g.id, Node: int32(all[n].Node)}, refusal}, fault
}

// actionApplies tells whether there is something to do for an action; whether it may
// be done, the rules say.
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

// words of the actions, in the audit.
var auditActions = map[heddlev1.Action]string{
	heddlev1.Action_ACTION_RETRY: "retry", heddlev1.Action_ACTION_CANCEL: "cancel",
	heddlev1.Action_ACTION_DISMISS: "dismiss", heddlev1.Action_ACTION_RUN_NOW: "run now", heddlev1.Action_ACTION_DISMISS_MARK: "dismiss mark",
	heddlev1.Action_ACTION_RETRY_FROM: "retry",
}

// queueStepRecord queues what is kept of a step: in the audit of the workflows, and in
// the operation's record.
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

func advanceParams(op *model.Operation, step *OperationStep, changed, passedOver int64) db.AdvanceOperationParams {
	passedOver += step.PassedOver
	p := db.AdvanceOperationParams{
		ID: op.ID, Changed: changed, PassedOver: passedOver, Failed: step.Failed, Fault: step.Fault,
		LookedAt: changed + passedOver + step.Failed, Cursor: op.Cursor,
	}
	if step.Page != nil {
		p.Cursor, p.Finished = step.Page.Cursor, step.Page.Last
	}
	return p
}

// operateDelete removes the workflows of jobs that have ended as a whole, and
// counts all of their jobs.
func (s *Store) operateDelete(ctx context.Context, reign model.Reign, op *model.Operation, step *OperationStep) (effects model.Effects, err error) {
	tx, err := s.mainPool.Begin(ctx)
	if err != nil {
		return effects, err
	}
	defer func() {
		if err != nil {
			_ = tx.Rollback(context.WithoutCancel(ctx)) // the error of before counts
		}
	}()
	q := db.New(tx)
	if err := q.Fence(ctx, db.FenceParams{Epoch: int64(reign.Epoch), Timeline: reign.Timeline}); err != nil {
		return effects, wrapIfFenced(err)
	}
	if err := q.SetIdleTimeout(ctx, pg.Millis(pg.UnkeptFor)); err != nil { // a takeover waits for it
		return effects, err
	}
	jobs := slices.Clone(step.Jobs)
	slices.SortFunc(jobs, func(a, b uid.Job) int {
		return cmp.Or(uid.Compare(a.Workflow, b.Workflow), cmp.Compare(a.Node, b.Node))
	})
	var changed, passedOver int64
	for i := 0; i < len(jobs); {
		id := jobs[i].Workflow
		n := 1
		for i+n < len(jobs) && jobs[i+n].Workflow == id {
			n++
		}
		i += n
		switch removed, err := deleteRun(ctx, tx, id, op.Author); {
		case err == nil:
			changed += removed
			effects.Touched = append(effects.Touched, id)
		case errors.Is(err, model.ErrNotFound), errors.Is(err, model.ErrRefused):
			passedOver += int64(n)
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

// EndOperation ends an operation as it is.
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
