package lead

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/engine/views"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

const (
	// operationsAtOnce is how many operations are worked off side by side, a part
	// of each in turn; the others wait.
	operationsAtOnce = 4
	// operationPoll is how often running operations are looked for that nobody
	// told of.
	operationPoll = cascadePoll
	// trialPoll is how often an operation looks at the jobs that it has tried first.
	trialPoll = 500 * time.Millisecond
	// graphsAtOnce is how many graphs one transaction of an operation holds: while
	// they are held, none of their jobs starts.
	graphsAtOnce = 16
)

// operations starts and shows what is done to many jobs.
type operations struct{ w *Leader }

var _ api.Operations = operations{}

// Count implements api.Operations.
func (o operations) Count(ctx context.Context, req *heddlev1.OperationServiceCountRequest) (*heddlev1.OperationServiceCountResponse, error) {
	return o.w.views.CountOperation(ctx, req, o.w.planStep)
}

// PlanDelete implements api.Operations.
func (o operations) PlanDelete(ctx context.Context, id uid.Workflow, wholeFlow bool) (model.Plan, error) {
	return Find(ctx, o.w, id, func() (model.Plan, error) { return o.w.store.PlanDelete(ctx, id, wholeFlow) })
}

// Start implements api.Operations.
func (o operations) Start(ctx context.Context, req *heddlev1.OperationServiceStartRequest) (*heddlev1.Operation, error) {
	if req.GetAction() == heddlev1.Action_ACTION_DISMISS_MARK { // an earlier release would take it for a retry
		if err := o.w.mayUse(ctx, fsm.AbilitiesFlowNotes, "the marks of flows"); err != nil {
			return nil, err
		}
	}
	if req.GetAction() == heddlev1.Action_ACTION_POST || req.GetAction() == heddlev1.Action_ACTION_RETRY_FROM { // the same
		if err := o.w.mayUse(ctx, fsm.AbilitiesWholeFlows, "posts to many flows, and their retries from a call"); err != nil {
			return nil, err
		}
	}
	if req.GetSelection().GetWholeFlows() { // an earlier release would leave the earlier runs
		if err := o.w.mayUse(ctx, fsm.AbilitiesWholeFlows, "deletes of whole flows"); err != nil {
			return nil, err
		}
	}
	if err := o.w.mayKeepFilter(ctx, req.GetSelection().GetFilter()); err != nil {
		return nil, err
	}
	o.w.catchUp(ctx)
	if _, err := o.w.FollowFilter(ctx, req.GetSelection().GetFilter()); err != nil {
		return nil, err
	}
	id, err := o.w.store.StartOperation(ctx, req, access.From(ctx).Name, o.w.views)
	if err != nil {
		return nil, err
	}
	pace.Wake(o.w.wakes.operations)
	return o.w.views.Operation(ctx, id)
}

// Get implements api.Operations.
func (o operations) Get(ctx context.Context, id uid.Workflow) (*heddlev1.Operation, error) {
	return o.w.views.Operation(ctx, id)
}

// List implements api.Operations.
func (o operations) List(ctx context.Context, req *heddlev1.OperationServiceListRequest) (*heddlev1.OperationServiceListResponse, error) {
	return o.w.views.Operations(ctx, req)
}

// Stop implements api.Operations.
func (o operations) Stop(ctx context.Context, id uid.Workflow) error {
	err := o.w.store.StopOperation(ctx, id, access.From(ctx).Name)
	if err == nil {
		pace.Wake(o.w.wakes.operations)
	}
	return err
}

// workOff works operations off, a part of each in turn.
func (w *Leader) workOff(ctx context.Context) {
	loop := w.begin(ctx, "work on operations")
	for {
		var more bool
		again, stop := loop.try(ctx, func() (err error) {
			more, err = w.workOffParts(pace.WithProgress(ctx, loop.progress))
			return err
		})
		switch {
		case stop:
			return
		case again || more:
		case !pace.Wait(ctx, w.wakes.operations, w.operationsRest(ctx)):
			return
		}
	}
}

// operationsRest is how long to wait when no operation can go on. Those that have not ended are waiting for their first jobs.
func (w *Leader) operationsRest(ctx context.Context) time.Duration {
	running, err := w.views.Operations(ctx, &heddlev1.OperationServiceListRequest{Running: true, PageSize: 1})
	if err == nil && len(running.GetOperations()) > 0 {
		return trialPoll
	}
	return operationPoll
}

func (w *Leader) workOffParts(ctx context.Context) (more bool, err error) {
	ops, err := w.views.RunningOperations(ctx, operationsAtOnce)
	if err != nil {
		return false, err
	}
	for _, op := range ops { // one that cannot go on does not stop the others
		err = errors.Join(err, w.workOffPage(ctx, op))
		if op.Request.GetValueJson() != "" {
			err = errors.Join(err, w.store.ErasePostedValue(ctx, op.ID))
		}
	}
	return len(ops) > 0, err
}

// workOffPage does the next page of an operation, or ends it.
func (w *Leader) workOffPage(ctx context.Context, op *views.RunningOperation) error {
	if op.Stop {
		return w.operate(ctx, op, nil, nil)
	}
	if why, err := w.views.FailedTrial(ctx, op); err != nil {
		return err
	} else if why != "" {
		return w.store.FailTrial(ctx, op.ID, why)
	}
	page, err := w.views.OperationPage(ctx, op)
	if err != nil {
		return err
	}
	parts := partsOf(page.Jobs)
	for i, part := range parts {
		step := &store.OperationStep{}
		if i == len(parts)-1 {
			step.Page, step.PassedOver = page, page.PassedOver
		}
		if err := w.workOffPart(ctx, op, part, step); err != nil {
			return err
		}
	}
	return nil
}

// partsOf cuts a page into what one transaction takes. There is one at least.
func partsOf(jobs []model.OperationJob) [][]model.OperationJob {
	var parts [][]model.OperationJob
	graphs := map[uid.Workflow]bool{}
	from := 0
	for i, j := range jobs {
		if j.Lone || graphs[j.ID.Workflow] {
			continue
		}
		if len(graphs) == graphsAtOnce {
			parts, from = append(parts, jobs[from:i]), i
			clear(graphs)
		}
		graphs[j.ID.Workflow] = true
	}
	return append(parts, jobs[from:])
}

// workOffPart does a part of a page. Where some data of it are at fault, it goes
// on by halves, until the job at fault is alone and is counted as failed.
func (w *Leader) workOffPart(ctx context.Context, op *views.RunningOperation, jobs []model.OperationJob, step *store.OperationStep) error {
	err := w.operate(ctx, op, jobs, step)
	pace.Progress(ctx)
	switch {
	case err == nil, ctx.Err() != nil, passes(err):
		return err
	case len(jobs) == 0:
		return err
	case len(jobs) == 1:
		step.Failed, step.Fault = 1, fmt.Sprintf("job %s: %v", jobs[0].ID, err)
		return w.operate(ctx, op, nil, step)
	}
	half := len(jobs) / 2
	if err := w.workOffPart(ctx, op, jobs[:half], &store.OperationStep{}); err != nil {
		return err
	}
	return w.workOffPart(ctx, op, jobs[half:], step)
}

// passes reports whether an error is nobody's fault in particular: the same may
// succeed later, or under another leader.
func passes(err error) bool {
	return store.Transient(err) || errors.Is(err, api.ErrNotLeader) || errors.Is(err, api.ErrUnavailable)
}

// operate runs one transaction of an operation, under holds of what it may
// change. Without a step it ends the operation.
func (w *Leader) operate(ctx context.Context, op *views.RunningOperation, jobs []model.OperationJob, step *store.OperationStep) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commandTime)
	defer cancel()
	reign, leading := w.cfg.Reign()
	if !leading {
		return api.ErrNotLeader
	}
	if step == nil {
		return w.commandError(reign, w.store.EndOperation(ctx, reign, &op.Operation))
	}
	if op.Request.GetAction() == heddlev1.Action_ACTION_POST {
		return w.postToAll(ctx, reign, op, jobs, *step)
	}
	h := w.holdJobs(ctx, jobs)
	defer h.release()
	if h.err != nil {
		return h.err
	}
	matching, err := w.views.StillMatching(ctx, op, jobs)
	if err != nil {
		return err
	}
	held := *step
	held.Leased, held.Trying = h.leased, op.Trying()
	held.PassedOver += int64(len(jobs) - len(matching))
	for _, j := range matching {
		held.Jobs = append(held.Jobs, j.ID)
	}
	mark := w.node.Begin()
	eff, err := w.store.Operate(ctx, reign, &op.Operation, &held)
	w.settle(mark, &eff, err)
	return w.commandError(reign, err)
}

// planStep is a views.Planner.
func (w *Leader) planStep(ctx context.Context, plan *model.Plan, req *heddlev1.OperationServiceStartRequest, jobs []uid.Job) ([]uid.Job, error) {
	step := &store.OperationStep{Jobs: jobs, Leased: map[uid.Workflow]store.Leases{}}
	for _, j := range jobs {
		if _, known := step.Leased[j.Workflow]; !known {
			step.Leased[j.Workflow] = w.node.Leased(j.Workflow)
		}
	}
	return w.store.PlanStep(ctx, plan, &model.Operation{Request: req}, step)
}

// holdings are the holds of one transaction.
type holdings struct {
	mu       sync.Mutex
	releases []func()
	leased   map[uid.Workflow]store.Leases
	err      error
}

// holdJobs holds graphs as a whole, and lone jobs. Each hold waits for the entry
// in flight, so they are put side by side.
func (w *Leader) holdJobs(ctx context.Context, jobs []model.OperationJob) *holdings {
	h := &holdings{leased: make(map[uid.Workflow]store.Leases)}
	var wg sync.WaitGroup
	held := map[uid.Workflow]bool{}
	for _, j := range jobs {
		if held[j.ID.Workflow] {
			continue
		}
		held[j.ID.Workflow] = true
		wg.Go(func() {
			hold := func() (func(), []fsm.Lease, error) { return w.node.HoldWorkflow(ctx, j.ID.Workflow) }
			if j.Lone {
				hold = func() (func(), []fsm.Lease, error) { return w.node.HoldJob(ctx, j.ID) }
			}
			release, leases, err := hold()
			h.mu.Lock()
			defer h.mu.Unlock()
			h.releases = append(h.releases, release)
			h.leased[j.ID.Workflow] = leases
			h.err = errors.Join(h.err, err)
		})
	}
	wg.Wait()
	return h
}

func (h *holdings) release() {
	for _, release := range h.releases {
		release()
	}
}
