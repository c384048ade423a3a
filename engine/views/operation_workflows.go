package views

import (
	"context"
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

// An operation with Selection.tagged_workflows has two parts. It first takes the workflows that have the tag, and then
// the jobs that have it. Its cursor is empty at the start, and begins with one of these afterwards.
const (
	// workflowsCursorPrefix is followed by the id of the last workflow that is done, a slash, and a page token within the next one.
	workflowsCursorPrefix = "workflows/"
	// jobsCursor stands at the beginning of the second part, whose further cursors are those of any operation.
	jobsCursor = "jobs"
)

// taggedWorkflowsPerPage is how many workflows one read of the index of tags returns.
const taggedWorkflowsPerPage = 100

// checkTaggedWorkflows refuses Selection.tagged_workflows where it has no meaning.
func checkTaggedWorkflows(action heddlev1.Action, sel *heddlev1.Selection) error {
	switch {
	case !sel.GetTaggedWorkflows():
		return nil
	case action != heddlev1.Action_ACTION_CANCEL && action != heddlev1.Action_ACTION_DELETE:
		return tables.Invalid("selection.tagged_workflows is only for a cancel or a delete operation; omit it")
	case sel.GetFilter().GetTag() == "":
		return tables.Invalid("selection.tagged_workflows is set, but filter.tag is not; name the tag")
	}
	return nil
}

// hasDefaultStates reports whether a frozen filter has all states to which an action applies.
func hasDefaultStates(action heddlev1.Action, f *heddlev1.JobFilter) bool {
	return tables.NewStateSet(f.GetStates()) == tables.NewStateSet(statesOfAction[action])
}

// asksOnlyForTag reports whether a frozen filter takes every job of a tagged workflow to which an action applies.
func asksOnlyForTag(action heddlev1.Action, f *heddlev1.JobFilter) bool {
	rest := proto.CloneOf(f)
	rest.Tag = nil
	rest.States = nil
	return !hasConditions(rest) && hasDefaultStates(action, f)
}

// filterWithin returns the filter for the jobs of a workflow that has the tag of f. It returns nil if f names another workflow.
func filterWithin(f *heddlev1.JobFilter, workflow uid.Workflow) *heddlev1.JobFilter {
	if f.WorkflowId != nil && !strings.EqualFold(f.GetWorkflowId(), workflow.String()) {
		return nil
	}
	within := proto.CloneOf(f)
	within.Tag = nil
	within.WorkflowId = proto.String(workflow.String())
	return within
}

// readTaggedWorkflows returns the next workflows with a tag whose ids are below before, newest first. If next is not zero,
// further ones may lie below it. It leaves out those that are not wholly in the caller's scope.
func (v *Views) readTaggedWorkflows(ctx context.Context, tag string, before uid.Workflow) (tagged []db.Workflow, next uid.Workflow, err error) {
	tagged, err = v.readDB.TaggedWorkflows(ctx, db.TaggedWorkflowsParams{Hash: tables.TagHash([]byte(tag), true), ID: before, MaxRows: taggedWorkflowsPerPage})
	if len(tagged) == taggedWorkflowsPerPage {
		next = tagged[len(tagged)-1].ID
	}
	tagged = slices.DeleteFunc(tagged, func(w db.Workflow) bool { return !slices.Contains(tagsIn(w.Headers), tag) })
	if err != nil || scopeOf(ctx).IsZero() {
		return tagged, next, err
	}
	runs := make([]uid.Workflow, len(tagged))
	for i := range tagged {
		runs[i] = tagged[i].ID
	}
	isInScope, err := v.runsInScope(ctx, runs)
	return slices.DeleteFunc(tagged, func(w db.Workflow) bool { return !isInScope[w.ID] }), next, err
}

// appliesToWorkflow reports whether a cancel or a delete can change a workflow.
func appliesToWorkflow(action heddlev1.Action, w *db.Workflow) bool {
	return (w.State == tables.StateEnded) == (action == heddlev1.Action_ACTION_DELETE)
}

// forEachSelectedByFilter passes the jobs of a selection with a filter to add, each once. It returns how many workflows the action
// takes because of their own tag. If it stops early, more is true.
func (v *Views) forEachSelectedByFilter(ctx context.Context, action heddlev1.Action, sel *heddlev1.Selection, until time.Time, add func([]jobRow) error) (workflows int64, more bool, err error) {
	f := sel.GetFilter()
	isTagged := map[uid.Workflow]bool{}
	isWhole := asksOnlyForTag(action, f)
	for before := paging.LastKey.ID; sel.GetTaggedWorkflows() && before != (uid.Workflow{}) && !more; {
		var tagged []db.Workflow
		tagged, before, err = v.readTaggedWorkflows(ctx, f.GetTag(), before)
		if err != nil {
			return 0, false, err
		}
		for i := 0; i < len(tagged) && !more; i++ {
			w := &tagged[i]
			isTagged[w.ID] = true
			within := filterWithin(f, w.ID)
			if within == nil || w.State == tables.StateEnded && tables.NewStateSet(f.GetStates()).Outcomes == 0 {
				continue
			}
			isTaken := isWhole
			more, err = v.forEachMatching(ctx, action, within, until, func(rows []jobRow) error {
				isTaken = isTaken || len(rows) > 0
				return add(rows)
			})
			if err != nil {
				return 0, false, err
			}
			if isTaken && appliesToWorkflow(action, w) {
				workflows++
			}
			more = more || time.Now().After(until)
		}
	}
	moreJobs, err := v.forEachMatching(ctx, action, f, until, func(rows []jobRow) error {
		return add(slices.DeleteFunc(rows, func(r jobRow) bool { return isTagged[r.WorkflowID] }))
	})
	return workflows, more || moreJobs, err
}

// isAtTaggedWorkflows reports whether an operation is in its first part.
func (op *RunningOperation) isAtTaggedWorkflows() bool {
	return op.Request.GetSelection().GetTaggedWorkflows() && (op.Cursor == "" || strings.HasPrefix(op.Cursor, workflowsCursorPrefix))
}

// pageOfTaggedWorkflows returns the next page of an operation's first part: some whole workflows, or some jobs of one.
func (v *Views) pageOfTaggedWorkflows(ctx context.Context, op *RunningOperation) (*model.OperationPage, error) {
	action := op.Request.GetAction()
	f := op.Request.GetSelection().GetFilter()
	before := paging.LastKey.ID
	beforeText, token, isUnderWay := strings.Cut(strings.TrimPrefix(op.Cursor, workflowsCursorPrefix), "/")
	if isUnderWay {
		var err error
		before, err = tables.ParseWorkflowID(beforeText)
		if err != nil {
			return nil, err
		}
	}
	tagged, next, err := v.readTaggedWorkflows(ctx, f.GetTag(), before)
	if err != nil {
		return nil, err
	}
	tagged = slices.DeleteFunc(tagged, func(w db.Workflow) bool {
		hasNothingToCancel := action == heddlev1.Action_ACTION_CANCEL && w.State == tables.StateEnded
		return hasNothingToCancel || w.CreatedAt.Time.After(op.StartedAt) || filterWithin(f, w.ID) == nil
	})
	if len(tagged) > 0 && !asksOnlyForTag(action, f) {
		return v.pageWithinWorkflow(ctx, op, tagged[0].ID, before, token)
	}
	page := &model.OperationPage{Cursor: jobsCursor}
	if next != (uid.Workflow{}) {
		page.Cursor = workflowsCursor(next, "")
	}
	op.filter = nil // StillMatching knows only jobs
	for i := range tagged {
		if err := v.addWholeWorkflow(ctx, op, page, tagged[i].ID); err != nil {
			return nil, err
		}
	}
	return page, nil
}

func workflowsCursor(before uid.Workflow, token string) string {
	return workflowsCursorPrefix + before.String() + "/" + token
}

// addWholeWorkflow adds a workflow to the page of a cancel or a delete.
func (v *Views) addWholeWorkflow(ctx context.Context, op *RunningOperation, page *model.OperationPage, id uid.Workflow) error {
	if op.Request.GetAction() == heddlev1.Action_ACTION_DELETE { // any node stands for its whole run, and the root always exists
		page.Jobs = append(page.Jobs, model.OperationJob{ID: uid.Job{Workflow: id}})
		return nil
	}
	var openJobs int64
	_, err := v.forEachMatching(ctx, op.Request.GetAction(), filterWithin(op.Request.GetSelection().GetFilter(), id), time.Now().Add(v.thresholds.CountBudget), func(rows []jobRow) (err error) {
		if !op.Request.GetForce() {
			rows, err = withoutCleanup(ctx, v.readDB, rows, 0)
		}
		openJobs += int64(len(rows))
		return err
	})
	page.WorkflowsToCancel = append(page.WorkflowsToCancel, model.OperationWorkflow{ID: id, Jobs: max(openJobs, 1)})
	return err
}

// pageWithinWorkflow returns the jobs of a tagged workflow that match the other conditions of an operation, from a token on.
// before is where the search for that workflow has begun.
func (v *Views) pageWithinWorkflow(ctx context.Context, op *RunningOperation, id, before uid.Workflow, token string) (*model.OperationPage, error) {
	page, err := v.pageOfFilter(ctx, op, filterWithin(op.Request.GetSelection().GetFilter(), id), token)
	if err != nil {
		return nil, err
	}
	if page.Last {
		before = id
	}
	page.Cursor = workflowsCursor(before, page.Cursor)
	page.Last = false
	return page, nil
}
