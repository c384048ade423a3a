package views

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// RunningOperation is an operation that has not ended, with the state of the search for its jobs.
type RunningOperation struct {
	model.Operation
	// IsStoringSelection is set by the leader if the next page is only stored, and retried later.
	IsStoringSelection bool
	// filter is the filter that found the latest page. It is nil if the jobs of that page were selected by id.
	filter *jobFilter
	// tried has the jobs of the operation's trial. It is empty once trialPassed says that the operation has gone on to
	// the others.
	tried       db.FailedAmongParams
	trialPassed bool
	// failed counts the jobs that the operation could not change.
	failed int64
	// scope is that of the caller that has started the operation.
	scope access.Scope
}

// RunningOperations lists the oldest operations that have not ended.
func (v *Views) RunningOperations(ctx context.Context, limit int32) ([]*RunningOperation, error) {
	rows, err := v.mainDB.OldestOperations(ctx, limit)
	if err != nil {
		return nil, fmt.Errorf("running operations: %w", err)
	}
	ops := make([]*RunningOperation, len(rows))
	for i := range rows {
		r := &rows[i]
		req, scope, err := frozenRequest(r)
		if err != nil {
			return nil, err
		}
		ops[i] = &RunningOperation{Operation: model.Operation{
			ID:            r.ID,
			Author:        r.Author,
			HasScope:      !scope.IsZero(),
			StopRequested: r.Stop,
			Request:       req,
			StartedAt:     r.CreatedAt.Time,
			Snapshot:      r.Seen,
			Cursor:        withoutTrialPass(r.Cursor),
		}}
		ops[i].tried, ops[i].trialPassed = trialOf(r)
		ops[i].TrialLeft = ops[i].trialJobsLeft()
		for j, id := range r.TriedIds {
			ops[i].Tried = append(ops[i].Tried, uid.Job{Workflow: id, Node: r.TriedNodes[j]})
		}
		ops[i].failed = r.Failed
		ops[i].scope = scope
	}
	return ops, nil
}

// operationPageSize is how many jobs an operation looks at together.
func (v *Views) operationPageSize() int { return int(v.thresholds.OperationPage) }

// OperationPage returns the next jobs of an operation. A filter selects only the jobs that matched
// it when the operation started. After a failover, the last page is read again, and must not offer work that was already repeated.
func (v *Views) OperationPage(ctx context.Context, op *RunningOperation) (*model.OperationPage, error) {
	readPage := v.pageOfWholeFlows
	if op.Cursor == model.InTurnCursor {
		readPage = v.pageOfTurns
	}
	page, err := readPage(op.inScope(ctx), op)
	if err != nil {
		return nil, fmt.Errorf("jobs of operation %s: %w", op.ID, err)
	}
	if op.Request.GetAction() == heddlev1.Action_ACTION_DELETE { // the jobs of a workflow are deleted in one transaction
		slices.SortStableFunc(page.Jobs, func(a, b model.OperationJob) int { return uid.Compare(a.ID.Workflow, b.ID.Workflow) })
	}
	return page, nil
}

// pageOfSelection returns the next jobs of an operation's selection, without regard to chains.
func (v *Views) pageOfSelection(ctx context.Context, op *RunningOperation) (*model.OperationPage, error) {
	if len(op.Request.GetSelection().GetIds()) > 0 {
		return v.pageOfIDs(ctx, op)
	}
	if op.isAtWholeWorkflows() {
		return v.pageOfWholeWorkflows(ctx, op)
	}
	return v.pageOfFilter(ctx, op)
}

// pageOfFilter returns the next jobs that matched the filter of an operation when it started.
func (v *Views) pageOfFilter(ctx context.Context, op *RunningOperation) (*model.OperationPage, error) {
	token := op.Cursor
	if token == jobsCursor || strings.HasPrefix(token, workflowsCursorPrefix) { // 0.10.0 has a first part for more filters
		token = ""
	}
	f, err := v.newOperationFilter(ctx, op.Request.GetSelection().GetFilter())
	if err != nil {
		return nil, err
	}
	f.arrivedBy = &op.StartedAt
	f.includeStoppingFor(op.Request.GetAction())
	op.filter = f
	var stopping []jobRow
	if op.IsStoringSelection && token == "" {
		stopping, err = v.findStopping(ctx, f)
		if err != nil {
			return nil, err
		}
	}
	found, err := v.findJobs(ctx, f, token, v.nextPageSize(op))
	if err != nil {
		return nil, err
	}
	page := &model.OperationPage{Cursor: found.token, Last: found.token == ""}
	rows, err := v.filterMatchedAtStart(ctx, op, append(withoutRows(found.rows, stopping), stopping...))
	if err == nil {
		rows, err = v.withoutCancelledWorkflows(ctx, op, rows)
	}
	if err != nil {
		return nil, err
	}
	return page, v.fillPage(ctx, op, page, rows)
}

// fillPage adds rows to a page. It passes over those that a cancel spares, and those to which the action does not apply.
func (v *Views) fillPage(ctx context.Context, op *RunningOperation, page *model.OperationPage, rows []jobRow) error {
	rows, err := v.withoutSharedRuns(ctx, rows, func(*jobRow) { page.PassedOver++ })
	if err != nil {
		return err
	}
	rows = withoutInapplicable(op.Request.GetAction(), rows, func(*jobRow, string) { page.PassedOver++ })
	rows, err = v.withoutKeepers(ctx, op.Request, rows, func(*jobRow) { page.PassedOver++ })
	if err != nil {
		return err
	}
	if op.Request.GetAction() == heddlev1.Action_ACTION_CANCEL && !op.Request.GetForce() {
		rest, err := withoutCleanup(ctx, v.mainDB, rows, 0)
		if err != nil {
			return err
		}
		page.PassedOver += int64(len(rows) - len(rest))
		rows = rest
	}
	for i := range rows {
		page.Jobs = append(page.Jobs, operationJob(&rows[i]))
	}
	return nil
}

func operationJob(r *jobRow) model.OperationJob {
	return model.OperationJob{ID: uid.Job{Workflow: r.WorkflowID, Node: r.Node}, Lone: r.Batch < 0, IsRunWait: r.Route == model.RouteEnded}
}

// pageOfIDs returns the next page of a selection by ids. Its cursor is an index into the ids.
func (v *Views) pageOfIDs(ctx context.Context, op *RunningOperation) (*model.OperationPage, error) {
	ids := op.Request.GetSelection().GetIds()
	from := 0
	if op.Cursor != "" {
		n, err := strconv.Atoi(op.Cursor)
		if err != nil || n < 0 || n > len(ids) {
			return nil, fmt.Errorf("cursor %q is not a valid position in the list of %d IDs", op.Cursor, len(ids))
		}
		from = n
	}
	to := min(from+v.nextPageSize(op), len(ids))
	page := &model.OperationPage{Cursor: strconv.Itoa(to), Last: to == len(ids)}
	keys := make([]paging.Key, 0, to-from)
	for _, id := range ids[from:to] {
		job, err := tables.ParseJobID(id)
		if err != nil {
			return nil, err
		}
		if k := (paging.Key{ID: job.Workflow, Node: job.Node}); !slices.Contains(keys, k) {
			keys = append(keys, k)
		}
	}
	rows, err := v.readNamedJobs(ctx, op, keys)
	if err != nil {
		return nil, err
	}
	page.PassedOver = int64(to - from - len(rows))
	if op.Request.GetAction() == heddlev1.Action_ACTION_DELETE {
		page.PassedOver -= countAlreadyDeleted(ids[:from], keys, rows)
	}
	return page, v.fillPage(ctx, op, page, rows)
}

// readNamedJobs reads those of some jobs to which an operation without a filter still applies.
func (v *Views) readNamedJobs(ctx context.Context, op *RunningOperation, keys []paging.Key) ([]jobRow, error) {
	rows, err := v.readApplicable(ctx, op.Request.GetAction(), keys)
	if action := op.Request.GetAction(); err == nil && (model.TakesRunsWhole(action) || action == heddlev1.Action_ACTION_DISMISS) {
		rows, err = v.filterMatchedAtStart(ctx, op, rows) // an earlier leader may have changed a job that has failed again since
	}
	return rows, err
}

// countAlreadyDeleted counts the keys that have no row because a delete has already removed their workflows,
// for the sake of the ids in before.
func countAlreadyDeleted(before []string, keys []paging.Key, rows []jobRow) (count int64) {
	deleted := map[uid.Workflow]bool{}
	for _, id := range before {
		if job, err := tables.ParseJobID(id); err == nil {
			deleted[job.Workflow] = true
		}
	}
	for _, k := range keys {
		if deleted[k.ID] && !slices.ContainsFunc(rows, func(r jobRow) bool { return rowKey(&r) == k }) {
			count++
		}
	}
	return count
}

// readApplicable reads those of the jobs to which an action applies, in their order.
func (v *Views) readApplicable(ctx context.Context, action heddlev1.Action, keys []paging.Key) ([]jobRow, error) {
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	found, err := readJobRows(ctx, v.readDB, keys)
	if err != nil {
		return nil, err
	}
	marked := troubleFilter{markOpen: action == heddlev1.Action_ACTION_DISMISS_MARK}
	if err := marked.dropUntroubled(ctx, v.readDB, found); err != nil {
		return nil, err
	}
	applies := tables.NewStateSet(selectableStates(action))
	takesStopping := action == heddlev1.Action_ACTION_RETRY
	var rows []jobRow
	for _, k := range keys {
		if row := found[k]; row != nil && (applies.Has(v.shownState(row, now)) || takesStopping && isStopping(row)) {
			rows = append(rows, *row)
		}
	}
	return rows, nil
}
