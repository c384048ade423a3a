package views

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/internal/flows"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// FlowRuns pages through the runs of the chain that a run is in, newest first.
func (v *Views) FlowRuns(ctx context.Context, id uid.Workflow, req *heddlev1.FlowServiceRunsRequest) (*heddlev1.FlowServiceRunsResponse, error) {
	size, err := paging.Size(req.GetPageSize())
	if err != nil {
		return nil, err
	}
	at, err := paging.ReadToken(req.GetPageToken(), paging.LastKey)
	if err != nil {
		return nil, err
	}
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	chain, err := flows.Resolve(ctx, v.readDB, id)
	if err != nil {
		return nil, err
	}
	ids, err := v.readDB.LaterRuns(ctx, db.LaterRunsParams{FirstRun: chain.First, Before: at.ID, MaxRows: size})
	if err != nil {
		return nil, fmt.Errorf("runs of flow %s: %w", id, err)
	}
	res := &heddlev1.FlowServiceRunsResponse{}
	if len(ids) == int(size) {
		res.NextPageToken = paging.Token(paging.Key{ID: ids[size-1]})
	} else {
		ids = append(ids, chain.First)
	}
	rows, err := v.readRunRows(ctx, ids)
	if err != nil {
		return nil, fmt.Errorf("runs of flow %s: %w", id, err)
	}
	rows = slices.DeleteFunc(rows, func(w db.Workflow) bool { return w.Flags&tables.FlagFlow == 0 })
	if len(rows) == 0 && req.GetPageToken() == "" {
		return nil, fmt.Errorf("%w: there is no top-level flow %s", model.ErrNotFound, id)
	}
	res.Runs, err = v.workflowsFromRows(ctx, rows)
	if err != nil {
		return nil, fmt.Errorf("runs of flow %s: %w", id, err)
	}
	return res, nil
}

// readRunRows returns a row of the table workflows for each id. A flow that has no child has no such
// row, so it gets the one that it would have with a child. The row of any flow has the tags of its
// job. For other lone jobs, and for runs that were removed, only the id is set.
func (v *Views) readRunRows(ctx context.Context, ids []uid.Workflow) ([]db.Workflow, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	stored, err := v.readDB.WorkflowsByID(ctx, ids)
	if err != nil {
		return nil, err
	}
	byID := make(map[uid.Workflow]db.Workflow, len(ids))
	for _, w := range stored {
		byID[w.ID] = w
	}
	jobs, err := readJobRows(ctx, v.readDB, firstNodes(ids))
	if err != nil {
		return nil, err
	}
	rows := make([]db.Workflow, len(ids))
	for i, id := range ids {
		row := byID[id]
		job := jobs[paging.Key{ID: id, Node: 1}]
		if job != nil && job.Batch < 0 && job.Flags&tables.FlagFlow != 0 {
			row, err = v.impliedWorkflowRow(ctx, job)
			if err != nil {
				return nil, err
			}
		}
		if job != nil && row.Flags&tables.FlagFlow != 0 {
			row.Headers = job.Opts
		}
		row.ID = id
		rows[i] = row
	}
	return rows, nil
}

func firstNodes(ids []uid.Workflow) []paging.Key {
	keys := make([]paging.Key, len(ids))
	for i, id := range ids {
		keys[i] = paging.Key{ID: id, Node: 1}
	}
	return keys
}

// impliedWorkflowRow returns the row of the table workflows that a lone flow would get with its first child.
func (v *Views) impliedWorkflowRow(ctx context.Context, job *jobRow) (db.Workflow, error) {
	route, err := v.writer.Route(ctx, job.Route)
	row := db.Workflow{
		Name:       new(strings.TrimPrefix(route.Kind, flow.Prefix)),
		Flags:      job.Flags & (tables.FlagFlow | tables.FlagUnique),
		CreatedAt:  tables.TimeParam(uid.Time(job.WorkflowID)),
		FinishedAt: job.FinishedAt,
		State:      max(job.State, tables.StateReleased),
		Outcome:    job.Outcome,
		NextNode:   2,
		Total:      1,
	}
	switch dag.Outcome(job.Outcome) {
	case dag.Succeeded:
		row.Succeeded = 1
	case dag.Failed:
		row.Failed = 1
	case dag.Cancelled:
		row.Cancelled = 1
	}
	return row, err
}

// showChains adds the first and the live run to the flows among workflows. It also adds their tags, which only their jobs have.
func (v *Views) showChains(ctx context.Context, ids []uid.Workflow, workflows []*heddlev1.Workflow) error {
	var runs []uid.Workflow
	for i, w := range workflows {
		if w.GetFlow() {
			runs = append(runs, ids[i])
		}
	}
	if len(runs) == 0 {
		return nil
	}
	chains, err := flows.ResolveAll(ctx, v.readDB, runs)
	if err != nil {
		return err
	}
	jobs, err := readJobRows(ctx, v.readDB, firstNodes(runs))
	for i, w := range workflows {
		job := jobs[paging.Key{ID: ids[i], Node: 1}]
		if job == nil {
			continue
		}
		chain := chains[ids[i]]
		w.FirstRun = idIfOtherRun(ids[i], chain.First)
		w.LiveRun = idIfOtherRun(ids[i], chain.Live)
		w.Tags = tagsIn(job.Opts)
	}
	return err
}

// idIfOtherRun returns the id of other, or "" if that is the run itself.
func idIfOtherRun(run, other uid.Workflow) string {
	if other == run {
		return ""
	}
	return other.String()
}

// mayHaveContinued reports whether a row may be that of a flow which Again has ended.
func mayHaveContinued(r *jobRow) bool {
	return r.Node == 1 && r.Flags&tables.FlagFlow != 0 && dag.Outcome(r.Outcome) == dag.Succeeded
}

// showLiveRuns fills in the live run of each flow among jobs that has continued. rows[i] is the row of jobs[i].
func (v *Views) showLiveRuns(ctx context.Context, rows []jobRow, jobs []*heddlev1.Job) error {
	var runs []uid.Workflow
	for i := range rows {
		if mayHaveContinued(&rows[i]) {
			runs = append(runs, rows[i].WorkflowID)
		}
	}
	chains, err := flows.ResolveAll(ctx, v.readDB, runs)
	if err != nil {
		return err
	}
	for i := range rows {
		if run := rows[i].WorkflowID; mayHaveContinued(&rows[i]) {
			jobs[i].LiveRun = idIfOtherRun(run, chains[run].Live)
		}
	}
	return nil
}

// explainContinued names the live run of a flow that Again has ended. For any other job it returns nothing.
func (v *Views) explainContinued(ctx context.Context, row *jobRow) ([]*heddlev1.Reason, error) {
	if !mayHaveContinued(row) {
		return nil, nil
	}
	chain, err := flows.Resolve(ctx, v.readDB, row.WorkflowID)
	if err != nil || chain.Live == row.WorkflowID {
		return nil, err
	}
	return []*heddlev1.Reason{{Code: "continued", Text: fmt.Sprintf("the flow continued as new in run %s", chain.Live)}}, nil
}

// notFoundRun returns the error for a run that is not there. If that was the first run of a flow, it says where the flow goes on.
func (v *Views) notFoundRun(ctx context.Context, id uid.Workflow) error {
	chain, err := flows.Resolve(ctx, v.readDB, id)
	if err != nil || chain.Live == id {
		return cmp.Or(err, notFoundWorkflow(id))
	}
	return fmt.Errorf("%w; that run was deleted, but its flow continued in run %s", notFoundWorkflow(id), chain.Live)
}
