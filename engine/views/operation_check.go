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

// checkBudget is how much of a count's time goes into asking the planner.
const checkBudget = countBudget / 2

// Planner asks the code that does the work of an operation what it would do with some jobs. It adds that to the plan, and
// returns the jobs that would change.
type Planner func(ctx context.Context, plan *model.Plan, req *heddlev1.OperationServiceStartRequest, jobs []uid.Job) ([]uid.Job, error)

// operationCheck finds out which of the jobs that a count comes across would change, and what to tell people about them.
type operationCheck struct {
	v       *Views
	req     *heddlev1.OperationServiceStartRequest
	planner Planner
	plan    *model.Plan
	spent   time.Duration
}

func (v *Views) newCheck(req *heddlev1.OperationServiceCountRequest, planner Planner) *operationCheck {
	return &operationCheck{
		v: v, planner: planner, plan: &model.Plan{Reached: map[uid.Job]bool{}},
		req: &heddlev1.OperationServiceStartRequest{
			Action: req.GetAction(), Force: req.GetForce(), Downstream: req.GetDownstream(), FromCall: req.GetFromCall(), Signal: req.GetSignal(),
		},
	}
}

// changed returns the rows that the operation would change. It goes through them in the operation's own pages.
func (c *operationCheck) changed(ctx context.Context, rows []viewRow) ([]viewRow, error) {
	action := c.req.GetAction()
	if c.planner == nil || action == heddlev1.Action_ACTION_DELETE || action == heddlev1.Action_ACTION_DISMISS_MARK { // no rules decide about those
		return rows, nil
	}
	rows = withoutInapplicable(action, rows, func(r *viewRow, why string) { c.plan.PassOver(jobOf(r), why, why) })
	if action == heddlev1.Action_ACTION_RETRY || action == heddlev1.Action_ACTION_DISMISS {
		var err error
		rows, err = c.withoutSettledCalls(ctx, rows)
		if err != nil {
			return nil, err
		}
	}
	var changed []viewRow
	for page := range slices.Chunk(rows, operationPage) {
		page = slices.DeleteFunc(page, func(r viewRow) bool { return c.plan.Reached[jobOf(&r)] })
		if c.spent > checkBudget {
			c.plan.Unchecked += int64(len(page))
			changed = append(changed, page...)
			continue
		}
		byJob := make(map[uid.Job]*viewRow, len(page))
		jobs := make([]uid.Job, len(page))
		for i := range page {
			jobs[i] = jobOf(&page[i])
			byJob[jobs[i]] = &page[i]
		}
		began := time.Now()
		jobs, err := c.planner(ctx, c.plan, c.req, jobs)
		if err != nil {
			return nil, err
		}
		c.spent += time.Since(began)
		for _, job := range jobs {
			changed = append(changed, *byJob[job])
		}
	}
	return changed, nil
}

// withoutSettledCalls removes the calls whose outcomes their flows may have acted on. The rules refuse them too, but
// one by one, and a shop may have thousands.
func (c *operationCheck) withoutSettledCalls(ctx context.Context, rows []viewRow) ([]viewRow, error) {
	places := make(map[uid.Job]placed, len(rows))
	for i := range rows {
		places[jobOf(&rows[i])] = placeOf(&rows[i])
	}
	around, err := readContainers(ctx, c.v.rdb, places)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(rows, func(r viewRow) bool {
		why := ""
		switch around.handling(r.WorkflowID, placeOf(&r)) {
		case unhandled:
			return false
		case handled:
			why = "it is a call of a flow that has gone on after it; what is left to repair is the flow, not its call"
		case undecided:
			why = "it is a call of a flow that is still running and may have acted on its outcome; wait until the flow ends, or run the flow again from that call"
		}
		c.plan.PassOver(jobOf(&r), why, why)
		return true
	}), nil
}

// withoutInapplicable removes the plain jobs where an action is only for flows, and tells leave of each.
func withoutInapplicable(action heddlev1.Action, rows []viewRow, leave func(r *viewRow, why string)) []viewRow {
	return slices.DeleteFunc(rows, func(r viewRow) bool {
		switch {
		case action == heddlev1.Action_ACTION_RUN_NOW && r.State == tables.StateBlocked && r.Flags&tables.FlagParked == 0:
			leave(&r, "it is waiting for other jobs, not for a time")
		case (action == heddlev1.Action_ACTION_POST || action == heddlev1.Action_ACTION_RETRY_FROM) && r.Flags&tables.FlagFlow == 0:
			leave(&r, "it is not a flow")
		default:
			return false
		}
		return true
	})
}

func jobOf(r *viewRow) uid.Job { return uid.Job{Workflow: r.WorkflowID, Node: r.Node} }
