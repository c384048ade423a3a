package views

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// Bounds of the count of an operation's jobs.
const (
	maxCounted  = 1_000_000
	countPage   = 5_000
	countBudget = 3 * time.Second
	sizedAtOnce = 1_000
)

// selected is what an operation would come across.
type selected struct {
	jobs       int64 // that it would change
	passedOver int64 // that it would leave as they are
	spared     int64 // of those, the ones that clean up
	workflows  int64 // that the changed jobs are in; lone jobs are in none
	openMarks  int64 // that a delete would remove
	more       bool  // there are at least so many
}

// CountOperation counts the jobs that an operation would change, and their
// workflows; more: there are at least so many. It asks the planner about the first of them.
func (v *Views) CountOperation(ctx context.Context, req *heddlev1.OperationServiceCountRequest, planner Planner) (*heddlev1.OperationServiceCountResponse, error) {
	frozen, none, err := v.Freeze(req.GetAction(), req.GetSelection())
	if err != nil {
		return nil, err
	}
	var n selected
	check := v.newCheck(req, planner)
	if !none {
		n, err = v.countSelected(ctx, req, frozen, check)
		if err != nil {
			return nil, fmt.Errorf("count jobs: %w", err)
		}
	}
	return &heddlev1.OperationServiceCountResponse{
		Jobs: n.jobs, Workflows: n.workflows, More: n.more, Spared: n.spared, OpenMarks: n.openMarks,
		PassedOver: n.passedOver, Repeats: check.plan.Repeats(), Notes: check.plan.Notes(),
	}, nil
}

// CountSelected counts the jobs that an operation comes across; more: there are at
// least so many.
func (v *Views) CountSelected(ctx context.Context, action heddlev1.Action, frozen *heddlev1.Selection) (jobs int64, more bool, err error) {
	// The sum is the same with force, which needs fewer reads.
	n, err := v.countSelected(ctx, &heddlev1.OperationServiceCountRequest{Action: action, Force: true}, frozen, nil)
	return n.jobs + n.passedOver, n.more, err
}

// countSelected counts the jobs of a selection. Without a check, it takes all to which the action applies for changed.
func (v *Views) countSelected(ctx context.Context, req *heddlev1.OperationServiceCountRequest, sel *heddlev1.Selection, check *operationCheck) (selected, error) {
	action := req.GetAction()
	until := time.Now().Add(countBudget)
	var n selected
	graphs := map[uid.Workflow]int64{} // jobs selected of each
	var loneFlows []uid.Workflow
	add := func(rows []viewRow) error {
		if action == heddlev1.Action_ACTION_CANCEL && !req.GetForce() {
			rest, err := withoutCleanup(ctx, v.rdb, rows, req.GetCancelledNode())
			if err != nil {
				return err
			}
			n.spared += int64(len(rows) - len(rest))
			rows = rest
		}
		if check != nil {
			matching := len(rows)
			var err error
			rows, err = check.changed(ctx, rows)
			if err != nil {
				return err
			}
			n.passedOver += int64(matching - len(rows))
		}
		n.jobs += int64(len(rows))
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
		return n, err
	}
	if sel.GetFilter() == nil {
		err = v.eachNamed(ctx, action, sel.GetIds(), add)
		n.passedOver = int64(len(sel.GetIds())) - n.jobs
	} else {
		n.more, err = v.eachMatching(ctx, sel.GetFilter(), until, add)
		n.passedOver += n.spared
	}
	if err == nil && sel.GetWholeFlows() {
		err = v.countOtherRuns(ctx, sel, graphs, &loneFlows, &n)
	}
	n.workflows = int64(len(graphs))
	if err == nil && action == heddlev1.Action_ACTION_DELETE {
		err = errors.Join(v.countOpenMarks(ctx, loneFlows, &n), v.countWhole(ctx, graphs, until, &n))
	}
	return n, err
}

// eachNamed reads the jobs with these ids to which an action applies, each once.
func (v *Views) eachNamed(ctx context.Context, action heddlev1.Action, ids []string, add func([]viewRow) error) error {
	keys := make([]paging.Key, len(ids))
	for i, id := range ids {
		job, err := tables.ParseJobID(id)
		if err != nil {
			return err
		}
		keys[i] = paging.Key{ID: job.Workflow, Node: job.Node}
	}
	slices.SortFunc(keys, paging.Key.Compare)
	for chunk := range slices.Chunk(slices.Compact(keys), mostAmong) {
		rows, err := v.applicable(ctx, action, chunk)
		if err != nil {
			return err
		}
		if err := add(rows); err != nil {
			return err
		}
	}
	return nil
}

// eachMatching reads the jobs that a filter finds, within a budget; more: there
// may be others.
func (v *Views) eachMatching(ctx context.Context, filter *heddlev1.JobFilter, until time.Time, add func([]viewRow) error) (more bool, err error) {
	f, err := v.jobFilter(ctx, &heddlev1.JobServiceListRequest{Filter: filter})
	if err != nil {
		return false, err
	}
	token := ""
	for read := 0; read < maxCounted; {
		f.until = time.Now().Add(paging.Budget)
		found, err := v.findJobs(ctx, f, token, countPage)
		if err != nil {
			return false, err
		}
		if err := add(found.rows); err != nil {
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

// countWhole puts all jobs of ended workflows in the place of the selected ones,
// since they are deleted together. Workflows that have not ended stay.
func (v *Views) countWhole(ctx context.Context, graphs map[uid.Workflow]int64, until time.Time, n *selected) error {
	ids := slices.SortedFunc(maps.Keys(graphs), uid.Compare)
	n.workflows = 0
	for chunk := range slices.Chunk(ids, sizedAtOnce) {
		if time.Now().After(until) {
			n.workflows += int64(len(chunk)) // with one job each at least
			n.more = true
			continue
		}
		sizes, err := v.rdb.EndedWorkflowSizes(ctx, chunk)
		if err != nil {
			return err
		}
		for _, id := range chunk {
			n.jobs -= graphs[id]
			n.passedOver += graphs[id]
		}
		var removed []uid.Workflow
		for _, w := range sizes {
			removed = append(removed, w.ID)
			n.passedOver -= graphs[w.ID]
			n.jobs += w.Jobs
			n.workflows++
		}
		if err := v.countOpenMarks(ctx, removed, n); err != nil {
			return err
		}
	}
	return nil
}

// countOpenMarks adds the open marks of workflows that a delete would remove.
func (v *Views) countOpenMarks(ctx context.Context, ids []uid.Workflow, n *selected) error {
	for chunk := range slices.Chunk(ids, countPage) {
		marks, err := v.rdb.CountOpenMarks(ctx, chunk)
		if err != nil {
			return err
		}
		n.openMarks += marks
	}
	return nil
}
