package lead

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/ability"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// maxActiveOperations is how many operations advance at the same time, a page of each in rotation. The others wait.
	maxActiveOperations = 4
	// operationPoll is how often the leader checks for running operations if nothing wakes it.
	operationPoll = cascadePoll
	// trialPoll is how often the leader checks whether the jobs that an operation has tried first have ended.
	trialPoll = 500 * time.Millisecond
)

// operations starts, stops and shows operations. runOperations carries them out.
type operations struct{ leader *Leader }

var _ api.Operations = operations{}

// Count implements api.Operations.
func (o operations) Count(ctx context.Context, req *heddlev1.OperationServiceCountRequest) (*heddlev1.OperationServiceCountResponse, error) {
	updating, err := o.leader.views.RunsBeingUpdated(ctx, req.GetAction(), req.GetSelection())
	if err != nil {
		return nil, err
	}
	// Clients also count before they cancel a whole run or batch, which must not wait. That count is a lower bound instead.
	if isImmediate := req.GetAction() == heddlev1.Action_ACTION_CANCEL || req.GetAction() == heddlev1.Action_ACTION_POST; !isImmediate {
		if err := o.leader.views.AwaitUpdates(ctx, o.leader.views.UpdateDeadline(), updating...); err != nil {
			return nil, err
		}
		updating = nil
	}
	if req.GetAction() == heddlev1.Action_ACTION_MOVE {
		return o.leader.countMove(ctx, req)
	}
	res, err := o.leader.views.CountOperation(ctx, req, o.leader.planStep)
	if err == nil && len(updating) > 0 {
		res.More = true
	}
	return res, err
}

// PlanDelete implements api.Operations.
func (o operations) PlanDelete(ctx context.Context, id uid.Workflow, wholeFlow bool) (model.Plan, error) {
	if err := (commander{leader: o.leader}).AwaitUpdates(ctx, id); err != nil {
		return model.Plan{}, err
	}
	plan, err := Find(ctx, o.leader, id, func() (model.Plan, error) { return o.leader.store.PlanDelete(ctx, id, wholeFlow) })
	if err == nil {
		plan.StartedRuns, err = o.leader.views.StartedRuns(ctx, heddlev1.Action_ACTION_DELETE, []uid.Workflow{id})
	}
	return plan, err
}

// Start implements api.Operations.
func (o operations) Start(ctx context.Context, req *heddlev1.OperationServiceStartRequest) (*heddlev1.OperationServiceStartResponse, error) {
	if model.IsRepair(req.GetAction()) { // a later leader would continue the operation
		if err := o.leader.checkMembersAtLevel(ability.SafeRepairs, "the safety checks of bulk retries and dismissals"); err != nil {
			return nil, err
		}
	}
	if req.GetSkip() || req.GetAction() == heddlev1.Action_ACTION_RERUN {
		if err := o.leader.RequireLevel(ctx, ability.SafeRepairs, "bulk skips and reruns"); err != nil {
			return nil, err
		}
	}
	if req.GetAction() == heddlev1.Action_ACTION_GIVE_UP {
		if err := o.leader.RequireLevel(ctx, ability.SafeRepairs, "resolving failures in bulk"); err != nil {
			return nil, err
		}
	}
	isMove := req.GetAction() == heddlev1.Action_ACTION_MOVE
	if isMove {
		if err := o.leader.RequireLevel(ctx, ability.Moves, "moving jobs"); err != nil {
			return nil, err
		}
	}
	o.leader.drainInbox(ctx)
	if _, err := o.leader.FollowFilter(ctx, req.GetSelection().GetFilter()); err != nil {
		return nil, err
	}
	if err := o.awaitUpdates(ctx, req); err != nil {
		return nil, err
	}
	if isMove {
		if err := o.beginMove(ctx, req); err != nil {
			return nil, err
		}
	}
	id, queued, err := o.leader.store.StartOperation(ctx, req, access.From(ctx).Name, o.leader.views)
	if err != nil {
		return nil, err
	}
	pace.Wake(o.leader.wakes.operations)
	op, err := o.leader.views.Operation(ctx, id)
	return &heddlev1.OperationServiceStartResponse{Operation: op, Notes: queued.Notes()}, err
}

// awaitUpdates waits for the unfinished chunks of the runs that an operation may select, so that its snapshot has all
// of each earlier change. Messages, the cancellation of whole runs, and the repeat of a stored request do not wait.
func (o operations) awaitUpdates(ctx context.Context, req *heddlev1.OperationServiceStartRequest) error {
	if req.GetAction() == heddlev1.Action_ACTION_POST {
		return nil
	}
	updating, err := o.leader.views.RunsBeingUpdated(ctx, req.GetAction(), req.GetSelection())
	if err != nil || len(updating) == 0 {
		return err
	}
	if id, err := tables.ParseWorkflowID(req.GetId()); err == nil {
		if _, err := o.Get(ctx, id); err == nil {
			return nil
		}
	}
	return o.leader.views.AwaitUpdates(ctx, o.leader.views.UpdateDeadline(), updating...)
}

// Get implements api.Operations.
func (o operations) Get(ctx context.Context, id uid.Workflow) (*heddlev1.Operation, error) {
	return o.leader.views.Operation(ctx, id)
}

// List implements api.Operations.
func (o operations) List(ctx context.Context, req *heddlev1.OperationServiceListRequest) (*heddlev1.OperationServiceListResponse, error) {
	return o.leader.views.Operations(ctx, req)
}

// Stop implements api.Operations.
func (o operations) Stop(ctx context.Context, id uid.Workflow) error {
	if access.From(ctx).IsRestricted() { // it may stop only the operations that it may see
		if _, err := o.Get(ctx, id); err != nil {
			return err
		}
	}
	err := o.leader.store.StopOperation(ctx, id, access.From(ctx).Name)
	if err == nil {
		pace.Wake(o.leader.wakes.operations)
	}
	return err
}

// runOperations carries out the running operations, page by page, until ctx ends.
func (l *Leader) runOperations(ctx context.Context) {
	loop := l.newStaggeredLoop(ctx, "processing of bulk operations")
	holds := operationHolds{}
	defer holds.keepOnly(nil)
	held := heldJobs{}
	for {
		var more bool
		failed, stop := loop.try(ctx, func() (err error) {
			more, err = l.advanceOperations(pace.WithProgress(ctx, loop.progress), holds, held)
			if err != nil { // the backoff delays all operations
				holds.keepOnly(nil)
			}
			return err
		})
		switch {
		case stop:
			return
		case failed || more:
		case !pace.Wait(ctx, l.wakes.operations, l.operationsPause(ctx)):
			return
		}
	}
}

// operationsPause returns how long to sleep when no operation can advance. An operation that is still running then
// waits for the jobs that it has tried first, for the end of a scheduled run, or for the chunks of a large run.
func (l *Leader) operationsPause(ctx context.Context) time.Duration {
	running, err := l.views.Operations(ctx, &heddlev1.OperationServiceListRequest{Running: true, PageSize: 1})
	if err == nil && len(running.GetOperations()) > 0 {
		return trialPoll
	}
	return operationPoll
}

// advanceOperations does one page of each active operation. more is true if one of them has advanced.
func (l *Leader) advanceOperations(ctx context.Context, holds operationHolds, held heldJobs) (more bool, err error) {
	ops, err := l.views.RunningOperations(ctx, maxActiveOperations)
	if err != nil {
		return false, err
	}
	holds.keepOnly(ops)
	maps.DeleteFunc(held, func(id uid.Workflow, _ map[uid.Job]model.OperationJob) bool {
		return !slices.ContainsFunc(ops, func(op *views.RunningOperation) bool { return op.ID == id })
	})
	for _, op := range ops { // the failure of one must not stop the others
		if pageErr := l.runOperationPage(ctx, op, holds, held); !errors.Is(pageErr, model.ErrBeingUpdated) {
			more, err = true, errors.Join(err, pageErr)
		}
		if op.Request.GetValueJson() != "" {
			err = errors.Join(err, l.store.ErasePostedValue(ctx, op.ID))
		}
	}
	return more, err
}

// runOperationPage applies an operation to its next page of jobs. It ends the operation instead if somebody has
// stopped it, or if the jobs that it has tried first have failed.
func (l *Leader) runOperationPage(ctx context.Context, op *views.RunningOperation, holds operationHolds, held heldJobs) error {
	if op.StopRequested {
		return l.runOperationTx(ctx, op, nil, nil)
	}
	why, err := l.views.FailedTrial(ctx, op)
	if err != nil {
		return err
	}
	if why != "" {
		return l.store.FailTrial(ctx, op.ID, why)
	}
	op.IsStoringSelection = model.TakesRunsWhole(op.Request.GetAction()) && op.Cursor != model.InTurnCursor
	page, err := l.views.OperationPage(ctx, op)
	if err != nil {
		return err
	}
	if len(page.WorkflowsToCancel) > 0 {
		return l.cancelWorkflows(ctx, op, page)
	}
	if op.IsStoringSelection {
		return l.storeSelection(ctx, op, page)
	}
	if op.Request.GetAction() == heddlev1.Action_ACTION_GIVE_UP {
		return l.giveUpPage(ctx, op, page, held)
	}
	if err := l.holdBetweenPages(ctx, holds, op, page); err != nil {
		return err
	}
	// Posts have their own transactions, and are counted with the cursor. A trial chooses among all runs of its page.
	parts := [][]model.OperationJob{page.Jobs}
	if op.Request.GetAction() != heddlev1.Action_ACTION_POST && !op.Trying() {
		parts = splitPage(page.Jobs)
	}
	for i, part := range parts {
		step := &store.OperationStep{}
		if i == len(parts)-1 { // only the last transaction moves the operation's cursor
			step.Page, step.PassedOver = page, page.PassedOver
		}
		if err := l.runOperationPart(ctx, op, part, step); err != nil {
			return err
		}
	}
	return nil
}

func (l *Leader) storeSelection(ctx context.Context, op *views.RunningOperation, page *model.OperationPage) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commandTimeout)
	defer cancel()
	reign, leading := l.cfg.Reign()
	if !leading {
		return api.ErrNotLeader
	}
	return l.commandError(reign, l.store.StoreSelection(ctx, reign, &op.Operation, page))
}

// splitPage divides jobs into parts that touch at most model.MaxGraphsPerStep graphs each. Lone jobs do not count. It
// returns one part even if there are no jobs, since the cursor still has to move.
func splitPage(jobs []model.OperationJob) [][]model.OperationJob {
	var parts [][]model.OperationJob
	graphs := map[uid.Workflow]bool{}
	from := 0
	for i, j := range jobs {
		if j.Lone || graphs[j.ID.Workflow] {
			continue
		}
		if len(graphs) == model.MaxGraphsPerStep {
			parts = append(parts, jobs[from:i])
			from = i
			clear(graphs)
		}
		graphs[j.ID.Workflow] = true
	}
	return append(parts, jobs[from:])
}

// runOperationPart applies an operation to a part of a page. After an error that is not temporary, it halves the
// part until the job that causes the error is alone, and counts that job as failed. step goes with the last
// transaction, since it may move the cursor.
func (l *Leader) runOperationPart(ctx context.Context, op *views.RunningOperation, jobs []model.OperationJob, step *store.OperationStep) error {
	step.Turns = nil
	for _, job := range jobs {
		if job.Turn != nil {
			step.Turns = append(step.Turns, *job.Turn)
		}
	}
	err := l.runOperationTx(ctx, op, jobs, step)
	pace.Progress(ctx)
	switch {
	case err == nil, ctx.Err() != nil, isTemporary(err):
		return err
	case len(jobs) == 0:
		return err
	case len(jobs) == 1 && jobs[0].Turn != nil && len(jobs[0].Turn.Nodes) > 1:
		holds := l.holdJobs(ctx, jobs) // so that no job of the first half starts before the second is retried
		defer holds.release()
		if holds.err != nil {
			return holds.err
		}
		jobs = halveTurn(*jobs[0].Turn)
	case len(jobs) == 1:
		step.Failed, step.Fault = 1, fmt.Sprintf("job %s: %v", jobs[0].ID, err)
		if turn := jobs[0].Turn; turn != nil {
			step.Failed = int64(len(turn.Nodes))
		}
		return l.runOperationTx(ctx, op, nil, step)
	}
	half := len(jobs) / 2
	if err := l.runOperationPart(ctx, op, jobs[:half], &store.OperationStep{}); err != nil {
		return err
	}
	return l.runOperationPart(ctx, op, jobs[half:], step)
}

// halveTurn divides a turn with at least two jobs.
func halveTurn(turn model.Turn) (halves []model.OperationJob) {
	nodes := slices.Sorted(slices.Values(turn.Nodes))
	for part := range slices.Chunk(nodes, (len(nodes)+1)/2) {
		half := turn
		half.Nodes = part
		halves = append(halves, model.OperationJob{ID: uid.Job{Workflow: turn.Run, Node: int32(part[0])}, Turn: &half})
		turn.Stale = nil
	}
	return halves
}

// isTemporary reports whether the same transaction may succeed later, or under another leader.
func isTemporary(err error) bool {
	return store.Transient(err) || errors.Is(err, api.ErrNotLeader) || errors.Is(err, api.ErrUnavailable)
}

// timeoutOfStep returns the time limit of a step's transaction. It grows with the turns, which may be very large.
func timeoutOfStep(step *store.OperationStep) time.Duration {
	const perJob = 200 * time.Microsecond
	timeout := commandTimeout
	for i := 0; step != nil && i < len(step.Turns); i++ {
		timeout += time.Duration(len(step.Turns[i].Nodes)+len(step.Turns[i].Stale)) * perJob
	}
	return timeout
}

// runOperationTx applies an operation to those of jobs that still match its filter, in one transaction. The
// dispatcher grants none of them meanwhile. If step is nil, it ends the operation instead.
func (l *Leader) runOperationTx(ctx context.Context, op *views.RunningOperation, jobs []model.OperationJob, step *store.OperationStep) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeoutOfStep(step))
	defer cancel()
	reign, leading := l.cfg.Reign()
	if !leading {
		return api.ErrNotLeader
	}
	if step == nil {
		mark := l.node.Begin()
		eff, err := l.store.EndOperation(ctx, reign, &op.Operation)
		l.afterTx(mark, &eff, err)
		return l.commandError(reign, err)
	}
	if op.Request.GetAction() == heddlev1.Action_ACTION_POST {
		return l.postToAll(ctx, reign, op, jobs, *step)
	}
	holds := l.holdJobs(ctx, jobs)
	defer holds.release()
	if holds.err != nil {
		return holds.err
	}
	// A client can see the operation finish before afterTx runs. Its next wait must not get a run's earlier result from memory.
	l.ends.Note(&model.Effects{Touched: slices.Collect(maps.Keys(holds.leased))})
	if len(step.Turns) > 0 { // their jobs were checked when the page was read
		jobs = nil
	}
	matching, err := l.views.StillMatching(ctx, op, jobs)
	if err != nil {
		return err
	}
	txStep := *step
	txStep.Leased = holds.leased
	txStep.Trying = op.Trying()
	txStep.PassedOver += int64(len(jobs) - len(matching))
	for _, j := range matching {
		txStep.Jobs = append(txStep.Jobs, j.ID)
	}
	mark := l.node.Begin()
	eff, err := l.store.Operate(ctx, reign, &op.Operation, &txStep)
	l.afterTx(mark, &eff, err)
	return l.commandError(reign, err)
}

// planStep adds to plan what an operation would do to jobs, and changes nothing. It is a views.Planner.
func (l *Leader) planStep(ctx context.Context, plan *model.Plan, req *heddlev1.OperationServiceStartRequest, jobs []uid.Job) ([]uid.Job, error) {
	step := &store.OperationStep{Jobs: jobs, Leased: map[uid.Workflow]store.Leases{}}
	for _, j := range jobs {
		if _, known := step.Leased[j.Workflow]; !known {
			step.Leased[j.Workflow] = l.node.Leased(j.Workflow)
		}
	}
	return l.store.PlanStep(ctx, plan, &model.Operation{Request: req}, step)
}
