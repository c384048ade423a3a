package views

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// These constants bound the count of an operation's jobs.
const (
	maxOperationCount  = 1_000_000
	countPageSize      = 5_000
	workflowSizesBatch = 1_000
)

// operationCounts has the numbers that the dry run of an operation shows.
type operationCounts struct {
	jobs       int64 // jobs that the operation would change
	passedOver int64 // jobs that it would leave as they are
	spared     int64 // cleanup jobs among passedOver
	workflows  int64 // workflows of the changed jobs; lone jobs have none
	openMarks  int64 // open marks that a delete would remove
	more       bool  // the count has stopped early, so the numbers are lower bounds

	taggedWorkflows int64  // workflows that it would take because of their own tag or tenant
	unfinished      runSet // the runs that a delete would leave, because they have not ended
	runs            runSet // the runs of the selected jobs
	jobsOfGraphs    map[uid.Workflow]int64
	queued          model.QueuedRuns // the runs that a cancellation would release
}

// CountOperation counts the jobs that an operation would change, and their workflows. It asks the
// planner about as many jobs as its time allows. If More is set, the numbers are lower bounds.
func (v *Views) CountOperation(ctx context.Context, req *heddlev1.OperationServiceCountRequest, planner Planner) (*heddlev1.OperationServiceCountResponse, error) {
	frozen, none, err := v.Freeze(req.GetAction(), req.GetSelection())
	if err != nil {
		return nil, err
	}
	var counts operationCounts
	check := v.newDryRun(req, planner)
	if !none {
		counts, err = v.countSelected(ctx, req, frozen, check)
		if err != nil {
			return nil, fmt.Errorf("count jobs: %w", err)
		}
		check.plan.Queued = counts.queued
	}
	inDoubt, err := check.unchecked.Find(ctx, v.readDB)
	if err != nil {
		return nil, fmt.Errorf("count jobs: %w", err)
	}
	check.plan.More = check.plan.More || counts.more
	findings := &check.plan.Retry
	findings.AddInDoubt(inDoubt...)
	res := &heddlev1.OperationServiceCountResponse{
		Jobs:       counts.jobs,
		Workflows:  counts.workflows,
		More:       counts.more,
		Incomplete: check.plan.IsIncomplete(),
		Spared:     counts.spared,
		OpenMarks:  counts.openMarks,
		PassedOver: counts.passedOver,
		Repeats:    check.plan.TotalRepeats(),
		Notes:      check.plan.Notes(),

		TaggedWorkflows: counts.taggedWorkflows,
		InDoubt:         findings.InDoubt,
		Omitted:         findings.Omitted.Total() + findings.OmittedStarted,
		RetryWarning:    findings.Warning(),
		RefusedRuns:     int64(len(check.plan.RefusedRuns)),
		Despite:         check.plan.MissingDespite.List(),
	}
	action := req.GetAction()
	// In a workflow, the jobs that were skipped because of the retried ones run too.
	extent := model.Extent{Jobs: counts.jobs, AreFlows: action == heddlev1.Action_ACTION_RETRY_FROM, AtLeast: counts.more, OmitsDependents: counts.workflows > 0}
	dependents := check.plan.Dependents
	extent.OmitsWaitingWork = dependents.HasWaitingWork
	if dependents.CountedRuns == counts.workflows && !counts.more {
		extent.Jobs += dependents.Jobs
		extent.OmitsDependents = false
	}
	if req.GetRecommended() && counts.workflows > 0 && frozen.GetFilter().GetWorkflowId() == "" {
		var note string
		note, extent.Runs, err = check.noteOfRuns(ctx, counts.jobsOfGraphs)
		res.Notes = slices.Insert(res.Notes, 0, note)
	}
	if counts.jobs > 0 && (model.TakesRunsWhole(action) || action == heddlev1.Action_ACTION_RETRY_FROM) {
		res.Summary = check.plan.Summary(extent)
	}
	if !none && (action == heddlev1.Action_ACTION_CANCEL || action == heddlev1.Action_ACTION_DELETE) {
		err = v.addStartedRuns(ctx, action, frozen, &counts, res)
	}
	if len(counts.unfinished) > 0 {
		res.PassedOver = max(res.GetPassedOver(), int64(len(counts.unfinished))) // a workflow without jobs counts as one
		res.Notes = append(res.Notes, noteOfUnfinishedRuns(counts.unfinished))
	}
	return res, err
}

// CountSelected counts the jobs that an operation will look at, whether it changes them or not.
func (v *Views) CountSelected(ctx context.Context, action heddlev1.Action, frozen *heddlev1.Selection) (model.Selected, error) {
	// The sum is the same with force, which needs fewer reads.
	counts, err := v.countSelected(ctx, &heddlev1.OperationServiceCountRequest{Action: action, Force: true}, frozen, nil)
	counts.queued.More = counts.more && action == heddlev1.Action_ACTION_CANCEL
	return model.Selected{Jobs: counts.jobs + counts.passedOver, More: counts.more, Queued: counts.queued}, err
}

// countSelected counts the jobs of a selection. If check is nil, every job to which the action applies counts as changed.
func (v *Views) countSelected(ctx context.Context, req *heddlev1.OperationServiceCountRequest, sel *heddlev1.Selection, check *dryRun) (operationCounts, error) {
	if err := v.checkNoQueuePattern(ctx, sel.GetFilter()); err != nil {
		return operationCounts{}, err
	}
	action := req.GetAction()
	until := time.Now().Add(v.thresholds.CountBudget)
	graphs := map[uid.Workflow]int64{} // the number of selected jobs of each workflow
	counts := operationCounts{runs: runSet{}, unfinished: runSet{}, jobsOfGraphs: graphs}
	var loneFlows []uid.Workflow
	passOverBecause := func(why string) func(*jobRow) {
		return func(r *jobRow) {
			counts.passedOver++
			if check != nil {
				check.plan.PassOver(jobIDOf(r), why, why)
			}
		}
	}
	add := func(rows []jobRow) error {
		rows, err := v.withoutSharedRuns(ctx, rows, passOverBecause(whySharedRunStays))
		if err == nil {
			rows, err = v.withoutKeepers(ctx, req, rows, passOverBecause(whyKeeperStays))
		}
		if err != nil {
			return err
		}
		_ = counts.runs.addRunsOf(rows) // it never fails
		if action == heddlev1.Action_ACTION_CANCEL {
			if err := v.addRunsQueuedBehindJobs(ctx, &counts.queued, rows); err != nil {
				return err
			}
		}
		if action == heddlev1.Action_ACTION_CANCEL && !req.GetForce() {
			rest, err := withoutCleanup(ctx, v.readDB, rows, req.GetCancelledNode())
			if err != nil {
				return err
			}
			counts.spared += int64(len(rows) - len(rest))
			rows = rest
		}
		if check != nil {
			matching := len(rows)
			rows, err = check.rowsThatWouldChange(ctx, rows)
			if err != nil {
				return err
			}
			counts.passedOver += int64(matching - len(rows))
		}
		counts.jobs += int64(len(rows))
		for i := range rows {
			if rows[i].Batch >= 0 {
				graphs[rows[i].WorkflowID]++
			} else if rows[i].Flags&tables.FlagFlow != 0 {
				loneFlows = append(loneFlows, rows[i].WorkflowID)
			}
		}
		return nil
	}
	sel, err := v.selectionFor(ctx, action, sel)
	if err != nil {
		return counts, err
	}
	addPage := add
	var collected []jobRow
	if check != nil && model.TakesRunsWhole(action) { // the jobs of one run may be spread over all pages
		addPage = func(rows []jobRow) error {
			for i := range rows {
				r := &rows[i]
				collected = append(collected, jobRow{WorkflowID: r.WorkflowID, Node: r.Node, Batch: r.Batch, Route: r.Route, State: r.State, Outcome: r.Outcome, Flags: r.Flags})
			}
			return nil
		}
	}
	takesWholeWorkflows := selectsWholeWorkflows(action, sel.GetFilter())
	switch {
	case sel.GetFilter() == nil:
		err = v.forEachSelectedByID(ctx, action, sel.GetIds(), addPage)
	case takesWholeWorkflows:
		err = v.countWithWholeWorkflows(ctx, action, sel.GetFilter(), until, &counts, addPage)
	default:
		counts.more, err = v.forEachMatching(ctx, action, sel.GetFilter(), until, addPage)
	}
	if err == nil && len(collected) > 0 {
		err = add(collected)
	}
	counts.passedOver += counts.spared
	if sel.GetFilter() == nil {
		counts.passedOver = int64(len(sel.GetIds())) - counts.jobs
	}
	if err == nil && sel.GetWholeFlows() {
		err = v.countOtherRuns(ctx, sel, graphs, &loneFlows, &counts)
	}
	counts.workflows = int64(len(graphs))
	if err == nil && action == heddlev1.Action_ACTION_DELETE {
		err = errors.Join(v.countOpenMarks(ctx, loneFlows, &counts), v.countWholeWorkflows(ctx, graphs, until, &counts))
	}
	if tag := sel.GetFilter().GetTag(); err == nil && tag != "" && !takesWholeWorkflows {
		err = v.countTaggedWorkflows(ctx, tag, &counts)
	}
	return counts, err
}

// forEachSelectedByID reads the jobs with these ids to which an action applies, and passes them to add in chunks, each job once.
func (v *Views) forEachSelectedByID(ctx context.Context, action heddlev1.Action, ids []string, add func([]jobRow) error) error {
	keys := make([]paging.Key, len(ids))
	for i, id := range ids {
		job, err := tables.ParseJobID(id)
		if err != nil {
			return err
		}
		keys[i] = paging.Key{ID: job.Workflow, Node: job.Node}
	}
	slices.SortFunc(keys, paging.Key.Compare)
	for chunk := range slices.Chunk(slices.Compact(keys), maxKeysPerRead) {
		rows, err := v.readApplicable(ctx, action, chunk)
		if err != nil {
			return err
		}
		if err := add(rows); err != nil {
			return err
		}
	}
	return nil
}

// forEachMatching passes the jobs that match the filter of an action to add, page by page. If it stops early,
// at the time until or after maxOperationCount jobs, more is true.
func (v *Views) forEachMatching(ctx context.Context, action heddlev1.Action, filter *heddlev1.JobFilter, until time.Time, add func([]jobRow) error) (more bool, err error) {
	f, err := v.newOperationFilter(ctx, filter)
	if err != nil {
		return false, err
	}
	f.includeStoppingFor(action)
	stopping, err := v.findStopping(ctx, f)
	if err == nil && len(stopping) > 0 {
		err = add(slices.Clone(stopping))
	}
	if err != nil {
		return false, err
	}
	token := ""
	for read := 0; read < maxOperationCount; {
		f.deadline = time.Now().Add(paging.Budget)
		found, err := v.findJobs(ctx, f, token, countPageSize)
		if err != nil {
			return false, err
		}
		if err := add(withoutRows(found.rows, stopping)); err != nil {
			return false, err
		}
		read += len(found.rows)
		token = found.token
		if token == "" {
			return false, nil
		}
		if time.Now().After(until) {
			break
		}
	}
	return true, nil
}

// countWholeWorkflows corrects the count of a delete, which removes only whole workflows. It counts all
// jobs of the ended workflows in place of the selected ones, and passes over the open workflows.
func (v *Views) countWholeWorkflows(ctx context.Context, graphs map[uid.Workflow]int64, until time.Time, counts *operationCounts) error {
	ids := slices.SortedFunc(maps.Keys(graphs), uid.Compare)
	counts.workflows = 0
	for chunk := range slices.Chunk(ids, workflowSizesBatch) {
		if time.Now().After(until) {
			counts.workflows += int64(len(chunk)) // their selected jobs stay in the count, as a lower bound
			counts.more = true
			continue
		}
		sizes, err := v.readDB.EndedWorkflowSizes(ctx, chunk)
		if err != nil {
			return err
		}
		for _, id := range chunk {
			counts.jobs -= graphs[id]
			counts.passedOver += graphs[id]
			counts.unfinished[id] = true
		}
		var removed []uid.Workflow
		for _, w := range sizes {
			removed = append(removed, w.ID)
			delete(counts.unfinished, w.ID)
			counts.passedOver -= graphs[w.ID]
			counts.jobs += w.Jobs
			counts.workflows++
		}
		if err := v.countOpenMarks(ctx, removed, counts); err != nil {
			return err
		}
	}
	return nil
}

// countOpenMarks adds the open marks of workflows that a delete would remove.
func (v *Views) countOpenMarks(ctx context.Context, ids []uid.Workflow, counts *operationCounts) error {
	for chunk := range slices.Chunk(ids, countPageSize) {
		marks, err := v.readDB.CountOpenMarks(ctx, chunk)
		if err != nil {
			return err
		}
		counts.openMarks += marks
	}
	return nil
}
