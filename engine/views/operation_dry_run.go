package views

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/internal/doubts"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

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
	// unchecked has the jobs of a retry that the planner has not examined.
	unchecked doubts.Search
	heldRuns  map[uid.Workflow]bool // those that countHeldJobs has counted
}

func (v *Views) newDryRun(req *heddlev1.OperationServiceCountRequest, planner Planner) *dryRun {
	return &dryRun{
		v:        v,
		planner:  planner,
		heldRuns: map[uid.Workflow]bool{},
		plan:     &model.Plan{Reached: map[uid.Job]bool{}, IsRepair: model.IsRepair(req.GetAction())},
		req: &heddlev1.OperationServiceStartRequest{
			Action:         req.GetAction(),
			Force:          req.GetForce(),
			Downstream:     req.GetDownstream(),
			FromCall:       req.GetFromCall(),
			Signal:         req.GetSignal(),
			Selection:      req.GetSelection(),
			Recommended:    req.GetRecommended(),
			SkipInDoubt:    req.GetSkipInDoubt(),
			IncludeOmitted: req.GetIncludeOmitted(),
			Despite:        req.GetDespite(),
			Move:           req.GetMove(),
			Skip:           req.GetSkip(),
			Only:           req.GetOnly(),
			Unstarted:      req.GetUnstarted(),
		},
	}
}

// rowsThatWouldChange returns the rows that the operation would change. It asks the planner about pages of
// the size that the operation uses. Once half of the count's time is spent, it assumes that all rows would change.
func (d *dryRun) rowsThatWouldChange(ctx context.Context, rows []jobRow) ([]jobRow, error) {
	action := d.req.GetAction()
	if d.planner == nil || action == heddlev1.Action_ACTION_DELETE || action == heddlev1.Action_ACTION_DISMISS_MARK { // dag has no rules for these
		return rows, nil
	}
	rows = withoutInapplicable(action, rows, func(r *jobRow, why string) { d.plan.PassOver(jobIDOf(r), why, why) })
	mayReachFlowBatches := model.NamesJobsOrBatch(d.req.GetSelection()) || d.req.GetSelection().GetFilter().GetWithin() > 0
	if action == heddlev1.Action_ACTION_RETRY && !mayReachFlowBatches || action == heddlev1.Action_ACTION_DISMISS {
		var err error
		rows, err = d.withoutSettledCalls(ctx, rows)
		if err != nil {
			return nil, err
		}
	}
	if action == heddlev1.Action_ACTION_GIVE_UP && len(d.req.GetSelection().GetIds()) == 0 {
		var err error
		rows, err = withoutHandled(ctx, d.v.readDB, rows)
		if err != nil {
			return nil, err
		}
	}
	var changed []jobRow
	for page := range d.pagesOf(rows) {
		page = slices.DeleteFunc(page, func(r jobRow) bool { return d.plan.Reached[jobIDOf(&r)] })
		if d.spent > d.v.thresholds.CountBudget/2 {
			d.plan.Unchecked += int64(len(page))
			changed = append(changed, page...)
			for i := range page {
				d.addUnchecked(jobIDOf(&page[i]))
			}
			continue
		}
		byJob := make(map[uid.Job]*jobRow, len(page))
		jobs := make([]uid.Job, len(page))
		for i := range page {
			jobs[i] = jobIDOf(&page[i])
			byJob[jobs[i]] = &page[i]
		}
		began, unchecked := time.Now(), d.plan.Unchecked
		jobs, err := d.planner(ctx, d.plan, d.req, jobs)
		if err != nil {
			return nil, err
		}
		d.spent += time.Since(began)
		for _, job := range jobs {
			changed = append(changed, *byJob[job])
			if d.plan.Unchecked > unchecked {
				d.addUnchecked(job)
			}
		}
	}
	if action == heddlev1.Action_ACTION_RERUN { // its plan goes by pages, so that it can count more, but it refuses whole runs
		changed = slices.DeleteFunc(changed, func(r jobRow) bool { return d.plan.RefusedRuns[r.WorkflowID] })
	}
	if action == heddlev1.Action_ACTION_GIVE_UP {
		return changed, d.countHeldJobs(ctx, changed)
	}
	return changed, nil
}

// isRetry reports whether the operation is a retry, whose plan takes all selected jobs of a run together.
func (d *dryRun) isRetry() bool { return d.req.GetAction() == heddlev1.Action_ACTION_RETRY }

// pagesOf divides rows as the operation would.
func (d *dryRun) pagesOf(rows []jobRow) iter.Seq[[]jobRow] {
	if !d.isRetry() {
		return slices.Chunk(rows, d.v.operationPageSize())
	}
	slices.SortFunc(rows, func(a, b jobRow) int { return rowKey(&a).Compare(rowKey(&b)) })
	return func(yield func([]jobRow) bool) {
		for len(rows) > 0 {
			end := min(d.v.operationPageSize(), len(rows))
			for end < len(rows) && rows[end].WorkflowID == rows[end-1].WorkflowID {
				end++
			}
			if !yield(rows[:end:end]) {
				return
			}
			rows = rows[end:]
		}
	}
}

func (d *dryRun) addUnchecked(job uid.Job) {
	node := &dag.Node{ID: dag.ID(job.Node)}
	_, isSearch := model.SearchedStates(d.req.GetSelection())
	isRestart := d.req.GetAction() == heddlev1.Action_ACTION_RETRY_FROM
	switch {
	case d.req.GetAction() == heddlev1.Action_ACTION_RERUN:
		d.plan.MayRepeatJobs = true
		d.unchecked.AddRun(job.Workflow)
	case !d.isRetry() && !isRestart:
	case d.req.GetDownstream(): // only the planner knows what lies downstream
		d.unchecked.AddRun(job.Workflow)
	case isRestart:
		d.unchecked.AddNode(job.Workflow, node, doubts.Everything)
	case !d.req.GetRecommended() && !d.req.GetSkipInDoubt() && (!isSearch || d.req.GetIncludeOmitted()):
		d.unchecked.AddNode(job.Workflow, node, doubts.Failures)
	}
}

// maxRunsNamed is how many runs the plan of a recommended repair names.
const maxRunsNamed = 10

// noteOfRuns names the workflows with the most jobs to retry, in a note and by their names alone.
func (d *dryRun) noteOfRuns(ctx context.Context, jobsOf map[uid.Workflow]int64) (note string, names model.Names, err error) {
	ids := slices.SortedFunc(maps.Keys(jobsOf), func(a, b uid.Workflow) int { return cmp.Or(cmp.Compare(jobsOf[b], jobsOf[a]), uid.Compare(a, b)) })
	ids = ids[:min(len(ids), maxRunsNamed)]
	workflows, err := d.v.readDB.NamesOfWorkflows(ctx, ids)
	if err != nil {
		return "", nil, err
	}
	nameOf := map[uid.Workflow]string{}
	for _, w := range workflows {
		nameOf[w.ID] = w.Name
	}
	keys, err := d.v.readDB.KeysOfRuns(ctx, ids)
	for _, key := range keys {
		nameOf[key.WorkflowID] = key.Key
	}
	var runs []string
	for _, id := range ids {
		run := fmt.Sprintf("%d in %s", jobsOf[id], id)
		if name := nameOf[id]; name != "" {
			run = fmt.Sprintf("%d in %q (%s)", jobsOf[id], name, id)
		}
		runs = append(runs, run)
		names.Add(strconv.Quote(cmp.Or(nameOf[id], id.String())))
	}
	if len(jobsOf) > len(ids) {
		runs = append(runs, fmt.Sprintf("and more, in %d runs altogether", len(jobsOf)))
	}
	return "Jobs to retry, by run: " + strings.Join(runs, ", ") + ".", names, err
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
