package views

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// An operation that selects whole workflows has two parts. It first takes those workflows, and then the other matching
// jobs. Its cursor is empty at the start, and begins with one of these afterwards.
const (
	// workflowsCursorPrefix is followed by the id of the last workflow that is done, and a slash.
	workflowsCursorPrefix = "workflows/"
	// jobsCursor stands at the beginning of the second part, whose further cursors are those of any operation.
	jobsCursor = "jobs"
)

// wholeWorkflowsPerPage is how many workflows one read of the index of tags returns.
const wholeWorkflowsPerPage = 100

// selectsWholeWorkflows reports whether an action applies to the workflows that have the tag and the tenant of a frozen
// filter, instead of to their jobs. Only that also reaches their open batches, and the jobs that are still to be added.
func selectsWholeWorkflows(action heddlev1.Action, f *heddlev1.JobFilter) bool {
	removesWork := action == heddlev1.Action_ACTION_CANCEL || action == heddlev1.Action_ACTION_DELETE
	if !removesWork || f.GetTag()+f.GetTenant() == "" {
		return false
	}
	rest := proto.CloneOf(f)
	rest.Tag = nil
	rest.Tenant = nil
	rest.States = nil
	return !hasConditions(rest) && hasDefaultStates(action, f)
}

// hasDefaultStates reports whether a frozen filter has all states to which an action applies.
func hasDefaultStates(action heddlev1.Action, f *heddlev1.JobFilter) bool {
	return tables.NewStateSet(f.GetStates()) == tables.NewStateSet(statesOfAction[action])
}

// hasTagAndTenant reports whether a workflow itself meets the conditions of a filter on the tag and the tenant.
func hasTagAndTenant(w *db.Workflow, f *heddlev1.JobFilter) bool {
	return (f.Tag == nil || tables.HasTag(w.Headers, f.GetTag())) && (f.Tenant == nil || tables.TenantOf(w.Headers) == f.GetTenant())
}

// allJobsOf returns the filter for the jobs of a whole workflow to which an action applies.
func allJobsOf(action heddlev1.Action, workflow uid.Workflow) *heddlev1.JobFilter {
	return &heddlev1.JobFilter{WorkflowId: new(workflow.String()), States: statesOfAction[action]}
}

// readWholeWorkflows returns the next workflows that a filter selects as a whole, newest first, with ids below before.
// If next is not zero, further ones may lie below it.
func (v *Views) readWholeWorkflows(ctx context.Context, f *heddlev1.JobFilter, before uid.Workflow) (whole []db.Workflow, next uid.Workflow, err error) {
	hash := tables.TenantHash(f.GetTenant())
	if f.Tag != nil {
		hash = tables.TagHash([]byte(f.GetTag()), true)
	}
	whole, err = v.readDB.TaggedWorkflows(ctx, db.TaggedWorkflowsParams{Hash: hash, ID: before, MaxRows: wholeWorkflowsPerPage})
	if err != nil {
		return nil, next, err
	}
	if len(whole) == wholeWorkflowsPerPage {
		next = whole[len(whole)-1].ID
	}
	whole, err = v.keepWholeWorkflows(ctx, f, whole)
	return whole, next, err
}

// keepWholeWorkflows returns those of the workflows that have the tag and the tenant of a filter, and that lie wholly in
// the caller's scope.
func (v *Views) keepWholeWorkflows(ctx context.Context, f *heddlev1.JobFilter, workflows []db.Workflow) ([]db.Workflow, error) {
	workflows = slices.DeleteFunc(workflows, func(w db.Workflow) bool { return !hasTagAndTenant(&w, f) })
	if scopeOf(ctx).IsZero() {
		return workflows, nil
	}
	runs := make([]uid.Workflow, len(workflows))
	for i := range workflows {
		runs[i] = workflows[i].ID
	}
	isInScope, err := v.runsInScope(ctx, runs)
	return slices.DeleteFunc(workflows, func(w db.Workflow) bool { return !isInScope[w.ID] }), err
}

// appliesToWorkflow reports whether a cancel or a delete can change a workflow.
func appliesToWorkflow(action heddlev1.Action, w *db.Workflow) bool {
	return (w.State == tables.StateEnded) == (action == heddlev1.Action_ACTION_DELETE)
}

// countWithWholeWorkflows passes the jobs of a filter that selects whole workflows to add, each once, and counts those workflows.
func (v *Views) countWithWholeWorkflows(ctx context.Context, action heddlev1.Action, f *heddlev1.JobFilter, until time.Time, counts *operationCounts, add func([]jobRow) error) error {
	// A tag matches all jobs of its workflow. A tenant matches neither its waits nor the jobs that have another tenant.
	searchMissesJobs := f.Tenant != nil || scopeOf(ctx).Tenant() != ""
	isCounted := map[uid.Workflow]bool{}
	for before := paging.LastKey.ID; before != (uid.Workflow{}) && !counts.more; {
		whole, next, err := v.readWholeWorkflows(ctx, f, before)
		if err != nil {
			return err
		}
		for i := 0; i < len(whole) && !counts.more; i++ {
			w := &whole[i]
			if !appliesToWorkflow(action, w) {
				if action == heddlev1.Action_ACTION_DELETE {
					counts.unfinished[w.ID] = true
				}
				continue
			}
			counts.taggedWorkflows++
			if searchMissesJobs {
				isCounted[w.ID] = true
				counts.more, err = v.forEachMatching(ctx, action, allJobsOf(action, w.ID), until, add)
				if err != nil {
					return err
				}
			}
			counts.more = counts.more || time.Now().After(until)
		}
		before = next
	}
	more, err := v.forEachMatching(ctx, action, f, until, func(rows []jobRow) error {
		return add(slices.DeleteFunc(rows, func(r jobRow) bool { return isCounted[r.WorkflowID] }))
	})
	counts.more = counts.more || more
	return err
}

// countTaggedWorkflows counts the workflows that have a tag themselves, among those whose jobs an operation would change.
func (v *Views) countTaggedWorkflows(ctx context.Context, tag string, counts *operationCounts) error {
	for chunk := range slices.Chunk(slices.Collect(maps.Keys(counts.jobsOfGraphs)), workflowSizesBatch) {
		workflows, err := v.readDB.WorkflowsByID(ctx, chunk)
		if err != nil {
			return err
		}
		for i := range workflows {
			if w := &workflows[i]; !counts.unfinished[w.ID] && tables.HasTag(w.Headers, tag) {
				counts.taggedWorkflows++
			}
		}
	}
	return nil
}

// noteOfUnfinishedRuns names the runs that a delete leaves behind.
func noteOfUnfinishedRuns(runs runSet) string {
	const maxNamed = 100
	var names []string
	for _, run := range runs.sorted()[:min(len(runs), maxNamed)] {
		names = append(names, run.String())
	}
	if len(runs) > maxNamed {
		names = append(names, "and more")
	}
	return fmt.Sprintf("Matching runs that have not finished are not deleted, and keep all their jobs: %s. "+
		"Cancel these runs or let them finish, and then delete again.", strings.Join(names, " "))
}

// isAtWholeWorkflows reports whether an operation is in its first part.
func (op *RunningOperation) isAtWholeWorkflows() bool {
	isAtStart := op.Cursor == "" || strings.HasPrefix(op.Cursor, workflowsCursorPrefix)
	return isAtStart && selectsWholeWorkflows(op.Request.GetAction(), op.Request.GetSelection().GetFilter())
}

// pageOfWholeWorkflows returns the next page of an operation's first part.
func (v *Views) pageOfWholeWorkflows(ctx context.Context, op *RunningOperation) (*model.OperationPage, error) {
	before := paging.LastKey.ID
	if text, _, isUnderWay := strings.Cut(strings.TrimPrefix(op.Cursor, workflowsCursorPrefix), "/"); isUnderWay {
		var err error
		before, err = tables.ParseWorkflowID(text)
		if err != nil {
			return nil, err
		}
	}
	whole, next, err := v.readWholeWorkflows(ctx, op.Request.GetSelection().GetFilter(), before)
	if err != nil {
		return nil, err
	}
	page := &model.OperationPage{Cursor: jobsCursor}
	if next != (uid.Workflow{}) {
		page.Cursor = workflowsCursorPrefix + next.String() + "/"
	}
	op.filter = nil // StillMatching knows only jobs
	for i := range whole {
		if w := &whole[i]; appliesToWorkflow(op.Request.GetAction(), w) && !w.CreatedAt.Time.After(op.StartedAt) {
			if err := v.addWholeWorkflow(ctx, op, page, w.ID); err != nil {
				return nil, err
			}
		}
	}
	return page, nil
}

// addWholeWorkflow adds a workflow to the page of a cancel or a delete.
func (v *Views) addWholeWorkflow(ctx context.Context, op *RunningOperation, page *model.OperationPage, id uid.Workflow) error {
	action := op.Request.GetAction()
	if action == heddlev1.Action_ACTION_DELETE { // any node selects its whole run, and the root always exists
		page.Jobs = append(page.Jobs, model.OperationJob{ID: uid.Job{Workflow: id}})
		return nil
	}
	var openJobs int64
	_, err := v.forEachMatching(ctx, action, allJobsOf(action, id), time.Now().Add(v.thresholds.CountBudget), func(rows []jobRow) (err error) {
		if !op.Request.GetForce() {
			rows, err = withoutCleanup(ctx, v.readDB, rows, 0)
		}
		openJobs += int64(len(rows))
		return err
	})
	page.WorkflowsToCancel = append(page.WorkflowsToCancel, model.OperationWorkflow{ID: id, Jobs: max(openJobs, 1)})
	return err
}

// withoutCancelledWorkflows removes the jobs that the first part of a cancel has handled, but that have not stopped yet.
func (v *Views) withoutCancelledWorkflows(ctx context.Context, op *RunningOperation, rows []jobRow) ([]jobRow, error) {
	action, f := op.Request.GetAction(), op.Request.GetSelection().GetFilter()
	if action != heddlev1.Action_ACTION_CANCEL || !selectsWholeWorkflows(action, f) || len(rows) == 0 {
		return rows, nil
	}
	runs := runSet{}
	_ = runs.addRunsOf(rows) // it never fails
	workflows, err := v.readDB.WorkflowsByID(ctx, runs.sorted())
	if err != nil {
		return nil, err
	}
	workflows, err = v.keepWholeWorkflows(ctx, f, workflows)
	isCancelled := runSet{}
	for i := range workflows {
		isCancelled[workflows[i].ID] = !workflows[i].CreatedAt.Time.After(op.StartedAt)
	}
	return slices.DeleteFunc(rows, func(r jobRow) bool { return isCancelled[r.WorkflowID] }), err
}
