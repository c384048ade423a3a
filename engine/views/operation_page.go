package views

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// RunningOperation is an operation of which the jobs are looked for.
type RunningOperation struct {
	model.Operation
	filter *jobFilter // of the last page; nil: its jobs were named
	// tried are the jobs that it has tried first, until it has passed on to the others.
	tried  db.FailedAmongParams
	passed bool
	// failed counts the jobs that it could not change.
	failed int64
}

// RunningOperations lists the oldest operations that have not ended.
func (v *Views) RunningOperations(ctx context.Context, limit int32) ([]*RunningOperation, error) {
	rows, err := v.db.OldestOperations(ctx, limit)
	if err != nil {
		return nil, fmt.Errorf("running operations: %w", err)
	}
	ops := make([]*RunningOperation, len(rows))
	for i := range rows {
		r := &rows[i]
		req, err := frozenRequest(r)
		if err != nil {
			return nil, err
		}
		ops[i] = &RunningOperation{Operation: model.Operation{
			ID: r.ID, Author: r.Author, Stop: r.Stop, Request: req, At: r.CreatedAt.Time, Seen: r.Seen, Cursor: r.Cursor,
		}}
		ops[i].tried, ops[i].passed = onTrial(r)
		ops[i].failed = r.Failed
	}
	return ops, nil
}

// operationPage is how many jobs an operation looks at together.
const operationPage = 500

// OperationPage gives the jobs that come next. A filter means what it meant when
// the operation was started; jobs it is done with do not match it any more.
func (v *Views) OperationPage(ctx context.Context, op *RunningOperation) (*model.OperationPage, error) {
	page, err := v.pageOfWholeFlows(ctx, op)
	if err != nil {
		return nil, fmt.Errorf("jobs of operation %s: %w", op.ID, err)
	}
	if op.Request.GetAction() == heddlev1.Action_ACTION_DELETE { // each workflow in one transaction
		slices.SortStableFunc(page.Jobs, func(a, b model.OperationJob) int { return uid.Compare(a.ID.Workflow, b.ID.Workflow) })
	}
	return page, nil
}

func (v *Views) operationPage(ctx context.Context, op *RunningOperation) (*model.OperationPage, error) {
	if len(op.Request.GetSelection().GetIds()) > 0 {
		return v.namedPage(ctx, op)
	}
	f, err := v.jobFilter(ctx, &heddlev1.JobServiceListRequest{Filter: op.Request.GetSelection().GetFilter()})
	if err != nil {
		return nil, err
	}
	f.arrivedBy = &op.At
	op.filter = f
	found, err := v.findJobs(ctx, f, op.Cursor, op.pageSize())
	if err != nil {
		return nil, err
	}
	page := &model.OperationPage{Cursor: found.token, Last: found.token == ""}
	rows, err := v.matchedThen(ctx, op, found.rows)
	if err != nil {
		return nil, err
	}
	return page, v.fillPage(ctx, op, page, rows)
}

// fillPage puts jobs on a page. Those that a cancel spares count as passed over, and so do plain jobs where only flows will do.
func (v *Views) fillPage(ctx context.Context, op *RunningOperation, page *model.OperationPage, rows []viewRow) error {
	rows = withoutInapplicable(op.Request.GetAction(), rows, func(*viewRow, string) { page.PassedOver++ })
	if op.Request.GetAction() == heddlev1.Action_ACTION_CANCEL && !op.Request.GetForce() {
		rest, err := withoutCleanup(ctx, v.db, rows, 0)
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

func operationJob(r *viewRow) model.OperationJob {
	return model.OperationJob{ID: uid.Job{Workflow: r.WorkflowID, Node: r.Node}, Lone: r.Batch < 0}
}

// namedPage takes the next of the jobs that are named one by one.
func (v *Views) namedPage(ctx context.Context, op *RunningOperation) (*model.OperationPage, error) {
	ids := op.Request.GetSelection().GetIds()
	from := 0
	if op.Cursor != "" {
		n, err := strconv.Atoi(op.Cursor)
		if err != nil || n < 0 || n > len(ids) {
			return nil, fmt.Errorf("cursor %q is none of %d ids", op.Cursor, len(ids))
		}
		from = n
	}
	to := min(from+op.pageSize(), len(ids))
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
	rows, err := v.applicable(ctx, op.Request.GetAction(), keys)
	if err != nil {
		return nil, err
	}
	page.PassedOver = int64(to - from - len(rows))
	if op.Request.GetAction() == heddlev1.Action_ACTION_DELETE {
		page.PassedOver -= goneBefore(ids[:from], keys, rows)
	}
	return page, v.fillPage(ctx, op, page, rows)
}

// goneBefore counts the jobs that are gone because the operation has deleted
// their workflows for the sake of jobs that were named before them.
func goneBefore(before []string, keys []paging.Key, rows []viewRow) (gone int64) {
	done := map[uid.Workflow]bool{}
	for _, id := range before {
		if job, err := tables.ParseJobID(id); err == nil {
			done[job.Workflow] = true
		}
	}
	for _, k := range keys {
		if done[k.ID] && !slices.ContainsFunc(rows, func(r viewRow) bool { return rowKey(&r) == k }) {
			gone++
		}
	}
	return gone
}

// applicable reads those of the jobs to which an action applies, in their order.
func (v *Views) applicable(ctx context.Context, action heddlev1.Action, keys []paging.Key) ([]viewRow, error) {
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	found, err := readRows(ctx, v.rdb, keys)
	if err != nil {
		return nil, err
	}
	marked := flowFilter{markOpen: action == heddlev1.Action_ACTION_DISMISS_MARK}
	if err := marked.dropOthers(ctx, v.rdb, found); err != nil {
		return nil, err
	}
	applies := tables.NewStateSet(statesOf[action])
	var rows []viewRow
	for _, k := range keys {
		if row := found[k]; row != nil && applies.Has(v.shownState(row, now)) {
			rows = append(rows, *row)
		}
	}
	return rows, nil
}
