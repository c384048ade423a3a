package views

import (
	"context"
	"slices"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// plannerBudget is how much of a count's time goes into asking the planner.
const plannerBudget = countBudget / 2

// Planner asks the code that does the work of an operation what it would do with some jobs. It adds that to the plan, and
// returns the jobs that would change.
type Planner func(ctx context.Context, plan *model.Plan, req *heddlev1.OperationServiceStartRequest, jobs []uid.Job) ([]uid.Job, error)

// dryRun is the dry run of an operation. It finds out which of the counted jobs would
// change, and collects in plan what to tell people about them.
type dryRun struct {
	v       *Views
	req     *heddlev1.OperationServiceStartRequest
	planner Planner
	plan    *model.Plan
	spent   time.Duration // the time that the planner has taken so far
}

func (v *Views) newDryRun(req *heddlev1.OperationServiceCountRequest, planner Planner) *dryRun {
	return &dryRun{
		v:       v,
		planner: planner,
		plan:    &model.Plan{Reached: map[uid.Job]bool{}},
		req: &heddlev1.OperationServiceStartRequest{
			Action:     req.GetAction(),
			Force:      req.GetForce(),
			Downstream: req.GetDownstream(),
			FromCall:   req.GetFromCall(),
			Signal:     req.GetSignal(),
			Selection:  req.GetSelection(),
		},
	}
}

// rowsThatWouldChange returns the rows that the operation would change. It asks the planner about pages of
// the size that the operation uses. Once plannerBudget is spent, it assumes that all rows would change.
func (d *dryRun) rowsThatWouldChange(ctx context.Context, rows []jobRow) ([]jobRow, error) {
	action := d.req.GetAction()
	if d.planner == nil || action == heddlev1.Action_ACTION_DELETE || action == heddlev1.Action_ACTION_DISMISS_MARK { // dag has no rules for these
		return rows, nil
	}
	rows = withoutInapplicable(action, rows, func(r *jobRow, why string) { d.plan.PassOver(jobIDOf(r), why, why) })
	if action == heddlev1.Action_ACTION_RETRY || action == heddlev1.Action_ACTION_DISMISS {
		var err error
		rows, err = d.withoutSettledCalls(ctx, rows)
		if err != nil {
			return nil, err
		}
	}
	var changed []jobRow
	for page := range slices.Chunk(rows, operationPageSize) {
		page = slices.DeleteFunc(page, func(r jobRow) bool { return d.plan.Reached[jobIDOf(&r)] })
		if d.spent > plannerBudget {
			d.plan.Unchecked += int64(len(page))
			changed = append(changed, page...)
			continue
		}
		byJob := make(map[uid.Job]*jobRow, len(page))
		jobs := make([]uid.Job, len(page))
		for i := range page {
			jobs[i] = jobIDOf(&page[i])
			byJob[jobs[i]] = &page[i]
		}
		began := time.Now()
		jobs, err := d.planner(ctx, d.plan, d.req, jobs)
		if err != nil {
			return nil, err
		}
		d.spent += time.Since(began)
		for _, job := range jobs {
			changed = append(changed, *byJob[job])
		}
	}
	return changed, nil
}

// withoutSettledCalls removes the calls whose outcomes their flows may have acted on. The planner
// would refuse them too, but one by one, and there may be thousands.
func (d *dryRun) withoutSettledCalls(ctx context.Context, rows []jobRow) ([]jobRow, error) {
	nodes := make(map[uid.Job]nestedNode, len(rows))
	for i := range rows {
		nodes[jobIDOf(&rows[i])] = nestedNodeOf(&rows[i])
	}
	around, err := readContainers(ctx, d.v.readDB, nodes)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(rows, func(r jobRow) bool {
		why := ""
		switch around.handling(r.WorkflowID, nestedNodeOf(&r)) {
		case unhandled:
			return false
		case handled:
			why = "it was started by a flow that has already continued past it; " +
				"if it belongs to a batch of the flow, retry the job or the batch by its ID; otherwise, repair the flow"
		case undecided:
			why = "it was started by a flow that is still running and may already have used its result; wait until the flow ends, or run the flow again from that call"
		}
		d.plan.PassOver(jobIDOf(&r), why, why)
		return true
	}), nil
}

// withoutInapplicable removes the jobs to which an action does not apply, although their states fit. A post and a
// retry from a call apply only to flows, and "run now" applies to a blocked job only if it is a parked flow. It calls
// passOver for each removed job, with the reason.
func withoutInapplicable(action heddlev1.Action, rows []jobRow, passOver func(r *jobRow, why string)) []jobRow {
	return slices.DeleteFunc(rows, func(r jobRow) bool {
		switch {
		case action == heddlev1.Action_ACTION_RUN_NOW && r.State == tables.StateBlocked && r.Flags&tables.FlagParked == 0:
			passOver(&r, "it is waiting for other jobs, not for a scheduled time")
		case (action == heddlev1.Action_ACTION_POST || action == heddlev1.Action_ACTION_RETRY_FROM) && r.Flags&tables.FlagFlow == 0:
			passOver(&r, "it is not a flow")
		default:
			return false
		}
		return true
	})
}

func jobIDOf(r *jobRow) uid.Job { return uid.Job{Workflow: r.WorkflowID, Node: r.Node} }
