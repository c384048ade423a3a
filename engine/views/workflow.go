package views

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxBatchesOfWorkflow bounds the batches that are shown with a workflow.
const maxBatchesOfWorkflow = 1000

// Workflow returns a workflow with its counts and batches. A lone job is shown as a workflow with one
// node. Ended jobs are counted by the counters of the batches, so the cost depends only on the
// number of open jobs. If there is no such run, the error is model.ErrNotFound.
func (v *Views) Workflow(ctx context.Context, id uid.Workflow) (*heddlev1.Workflow, error) {
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	w, err := v.readWorkflow(ctx, id)
	if err != nil {
		return nil, err
	}
	if err := v.showWorkflowTroubles(ctx, []uid.Workflow{id}, []*heddlev1.Workflow{w}); err != nil {
		return nil, fmt.Errorf("workflow %s: %w", id, err)
	}
	ids := []uid.Workflow{id}
	one := []*heddlev1.Workflow{w}
	const onlyFlows = false
	if err := errors.Join(v.showChains(ctx, ids, one), v.showCauses(ctx, ids, one, onlyFlows)); err != nil {
		return nil, fmt.Errorf("workflow %s: %w", id, err)
	}
	return w, v.showWhoCancelled(ctx, id, w)
}

func (v *Views) readWorkflow(ctx context.Context, id uid.Workflow) (*heddlev1.Workflow, error) {
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	row, err := v.readDB.GetWorkflow(ctx, id)
	if errors.Is(err, pgx.ErrNoRows) {
		return v.loneWorkflow(ctx, id, now)
	}
	if err != nil {
		return nil, fmt.Errorf("workflow %s: %w", id, err)
	}
	sums, own, err := v.readBatchSums(ctx, []uid.Workflow{id})
	if err != nil {
		return nil, fmt.Errorf("workflow %s: %w", id, err)
	}
	w := workflowFromRow(&row, sumOf(sums, id))
	batches, err := v.readDB.ListBatches(ctx, db.ListBatchesParams{WorkflowID: id, MaxRows: maxBatchesOfWorkflow})
	if err != nil {
		return nil, fmt.Errorf("workflow %s: %w", id, err)
	}
	paths, err := v.readBatchPaths(ctx, batches)
	if err != nil {
		return nil, fmt.Errorf("workflow %s: %w", id, err)
	}
	members := map[int32]*heddlev1.Counts{0: w.Members}
	for i := range batches {
		b := batchFromRow(&batches[i])
		b.Path = paths[i]
		members[b.Node] = b.Members
		w.Batches = append(w.Batches, b)
	}
	keys := uniqueKeyFields{}
	keys.add(id, row.Flags, &w.Unique)
	hasAllBatches := len(batches) < maxBatchesOfWorkflow
	if err := errors.Join(v.countOpenNodes(ctx, id, now, hasAllBatches, own[id], w.Jobs, members), keys.fill(ctx, v.readDB)); err != nil {
		return nil, fmt.Errorf("workflow %s: %w", id, err)
	}
	return w, nil
}

// countOpenNodes adds the open nodes of a workflow to its counts. jobs gets all open jobs outside flows.
// members gets the direct members of each batch if perBatch is set, and otherwise only those of the root.
func (v *Views) countOpenNodes(ctx context.Context, id uid.Workflow, now time.Time, perBatch bool, own ownBatches, jobs *heddlev1.Counts, members map[int32]*heddlev1.Counts) error {
	open, err := v.readDB.OpenJobCounts(ctx, db.OpenJobCountsParams{
		WorkflowID: id,
		Now:        tables.TimeParam(now),
		Each:       perBatch || own != nil,
		Leased:     v.leasedNodes(id),
	})
	if err != nil {
		return err
	}
	for _, c := range open {
		if own.has(c.InBatch) {
			tables.AddToCounts(jobs, heddlev1.State(c.State), c.Jobs)
		}
		if m := members[c.InBatch]; m != nil && (perBatch || c.InBatch == 0) {
			tables.AddToCounts(m, heddlev1.State(c.State), c.Jobs)
		}
	}
	batches, err := v.readDB.OpenBatchCounts(ctx, db.OpenBatchCountsParams{WorkflowID: id, Each: perBatch})
	if err != nil {
		return err
	}
	for _, c := range batches {
		if m := members[c.InBatch]; m != nil {
			tables.AddToCounts(m, heddlev1.State(c.State), c.Batches)
		}
	}
	return nil
}

// sumOf returns the sums of one workflow's batches, which are zero if it has none.
func sumOf(sums []db.BatchSumsRow, id uid.Workflow) db.BatchSumsRow {
	for _, sum := range sums {
		if sum.WorkflowID == id {
			return sum
		}
	}
	return db.BatchSumsRow{}
}

// workflowFromRow converts a row to a workflow of the API. Every node is a member of exactly one batch,
// so the number of jobs is that of all members minus that of the batches.
func workflowFromRow(r *db.Workflow, sum db.BatchSumsRow) *heddlev1.Workflow {
	return &heddlev1.Workflow{
		Id:         r.ID.String(),
		Name:       textOrEmpty(r.Name),
		State:      tables.BatchState(r.State, r.Outcome),
		Paused:     r.Flags&tables.FlagPaused != 0,
		Open:       r.Flags&tables.FlagOpen != 0,
		CreatedAt:  tables.ProtoTimeOfColumn(r.CreatedAt),
		FinishedAt: tables.ProtoTimeOfColumn(r.FinishedAt),
		Nodes:      r.NextNode - 1,
		Flow:       r.Flags&tables.FlagFlow != 0,
		Tags:       tagsIn(r.Headers),
		Members:    outcomeCounts(r.Total, r.Succeeded, r.Failed, r.Cancelled, r.Skipped),
		Jobs: &heddlev1.Counts{
			Total:     int64(r.Total) + sum.Total - sum.Batches,
			Succeeded: int64(r.Succeeded) + sum.Succeeded - sum.BatchesSucceeded,
			Failed:    int64(r.Failed) + sum.Failed - sum.BatchesFailed,
			Cancelled: int64(r.Cancelled) + sum.Cancelled - sum.BatchesCancelled,
			Skipped:   int64(r.Skipped) + sum.Skipped - sum.BatchesSkipped,
		},
	}
}

// loneWorkflow shows a lone job as a workflow with one node.
func (v *Views) loneWorkflow(ctx context.Context, id uid.Workflow, now time.Time) (*heddlev1.Workflow, error) {
	rows, err := v.readDB.ViewJob(ctx, db.ViewJobParams{WorkflowID: id, Node: 1})
	if err != nil {
		return nil, fmt.Errorf("workflow %s: %w", id, err)
	}
	if len(rows) == 0 {
		return nil, v.notFoundRun(ctx, id)
	}
	state := jobState(&rows[0], now)
	if _, _, leased := v.leases().LeaseOf(uid.Job{Workflow: id, Node: 1}); leased && canBeLeased(state) {
		state = heddlev1.State_STATE_RUNNING
	}
	w := &heddlev1.Workflow{
		Id:         id.String(),
		Name:       rows[0].Name,
		State:      heddlev1.State_STATE_RUNNING,
		CreatedAt:  tables.ProtoTime(uid.Time(id)),
		FinishedAt: tables.ProtoTimeOfColumn(rows[0].FinishedAt),
		Tags:       tagsIn(rows[0].Opts),
		Nodes:      1,
		Jobs:       &heddlev1.Counts{Total: 1},
		Members:    &heddlev1.Counts{Total: 1},
	}
	w.Flow = rows[0].Flags&tables.FlagFlow != 0
	if w.Flow {
		route, err := v.writer.Route(ctx, rows[0].Route)
		if err != nil {
			return nil, err
		}
		w.Name = strings.TrimPrefix(route.Kind, flow.Prefix) // the name that the workflow gets with the flow's first child
	}
	tables.AddToCounts(w.Jobs, state, 1)
	tables.AddToCounts(w.Members, state, 1)
	if rows[0].State == tables.StateEnded {
		w.State = state
	}
	keys := uniqueKeyFields{}
	keys.add(id, rows[0].Flags, &w.Unique)
	return w, keys.fill(ctx, v.readDB)
}

// Workflows returns a page of workflows, newest first. Lone jobs are listed by Jobs. With whole_flows,
// each flow appears once, however many runs it has.
//
// The counts include the jobs that have ended or are running, and the other open jobs only if they
// are few. A search has a time budget, so a page may be short or empty and still have a next one.
func (v *Views) Workflows(ctx context.Context, req *heddlev1.ListRequest) (*heddlev1.ListResponse, error) {
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	size, err := paging.Size(req.GetPageSize())
	if err != nil {
		return nil, err
	}
	at, err := paging.ReadToken(req.GetPageToken(), paging.LastKey)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(tables.CheckText("name", req.GetName(), tables.MaxNameBytes), tables.CheckText("unique", req.GetUnique(), tables.MaxNameBytes)); err != nil {
		return nil, err
	}
	if err := errors.Join(tables.CheckText("tag", req.GetTag(), tables.MaxNameBytes), tables.CheckText("name_start", req.GetNameStart(), tables.MaxNameBytes)); err != nil {
		return nil, err
	}
	if err := errors.Join(tables.CheckTime("from", req.GetFrom()), tables.CheckTime("to", req.GetTo())); err != nil {
		return nil, err
	}
	found, next, err := v.findWorkflows(ctx, req, at, int(size))
	if err != nil {
		return nil, fmt.Errorf("list workflows: %w", err)
	}
	resp := &heddlev1.ListResponse{}
	resp.Workflows, err = v.workflowsFromRows(ctx, found)
	if err != nil {
		return nil, fmt.Errorf("list workflows: %w", err)
	}
	if next != nil {
		resp.NextPageToken = paging.Token(*next)
		if len(found) < int(size) {
			resp.SearchedBackTo = tables.ProtoTime(uid.Time(next.ID))
		}
	}
	return resp, nil
}

// workflowsFromRows converts the rows of a list to workflows of the API.
func (v *Views) workflowsFromRows(ctx context.Context, rows []db.Workflow) ([]*heddlev1.Workflow, error) {
	ids := make([]uid.Workflow, len(rows))
	for i := range rows {
		ids[i] = rows[i].ID
	}
	sums, own, err := v.readBatchSums(ctx, ids)
	if err != nil {
		return nil, err
	}
	var shown []*heddlev1.Workflow
	keys := uniqueKeyFields{}
	for i := range rows {
		w := workflowFromRow(&rows[i], sumOf(sums, rows[i].ID))
		keys.add(rows[i].ID, rows[i].Flags, &w.Unique)
		shown = append(shown, w)
	}
	const onlyFlows = true
	return shown, errors.Join(
		v.countOpenJobsOfList(ctx, rows, own, shown),
		keys.fill(ctx, v.readDB),
		v.showWorkflowTroubles(ctx, ids, shown),
		v.showChains(ctx, ids, shown),
		v.showCauses(ctx, ids, shown, onlyFlows),
	)
}

// findWorkflows finds the next workflows that match a request. It runs the searches through the
// fitting indexes in one snapshot, and merges their results.
func (v *Views) findWorkflows(ctx context.Context, req *heddlev1.ListRequest, at paging.Key, size int) ([]db.Workflow, *paging.Key, error) {
	filter := tables.NewStateSet(req.GetStates())
	merged := paging.Merger[db.Workflow, paging.Key]{Position: workflowKey, Compare: paging.Key.Compare}
	var floor paging.Key
	if req.GetFrom() != nil {
		floor.ID = uid.First(laterOf(req.GetFrom().AsTime(), time.Unix(0, 0)))
	}
	if req.GetTo() != nil {
		if top := (paging.Key{ID: uid.First(laterOf(req.GetTo().AsTime(), time.Unix(0, 0)))}); top.Compare(at) < 0 {
			at = top
		}
	}
	err := v.inSnapshot(ctx, func(q *db.Queries) error {
		until := time.Now().Add(paging.Budget)
		searches := searchesOfWorkflows(q, req, filter)
		if req.GetWholeFlows() {
			var err error
			searches, err = v.wholeFlowSearches(ctx, req, filter, searches)
			if err != nil {
				return err
			}
		}
		for _, search := range searches {
			search.Position = workflowKey
			if search.Bound == nil { // all rows of its index match, so the search needs no chunks
				search.Bound = func(context.Context, paging.Key, int32) (paging.Key, bool, error) { return paging.Key{}, false, nil }
			}
			search = stopAtFloor(search, floor)
			rows, next, err := search.Scan(ctx, at, size, until)
			if err != nil {
				return err
			}
			merged.Add(rows, next)
		}
		return nil
	})
	merged.Cut(size)
	return merged.Rows, merged.Next, err
}

func workflowKey(w *db.Workflow) paging.Key { return paging.Key{ID: w.ID} }

// stopAtFloor returns a search that ends at floor.
func stopAtFloor(w workflowSearch, floor paging.Key) workflowSearch {
	bound, between := w.Bound, w.Between
	w.Bound = func(ctx context.Context, from paging.Key, rows int32) (paging.Key, bool, error) {
		low, more, err := bound(ctx, from, rows)
		if err == nil && low.Compare(floor) <= 0 {
			return floor, false, nil
		}
		return low, more, err
	}
	w.Between = func(ctx context.Context, from, low paging.Key, limit int) ([]db.Workflow, error) {
		rows, err := between(ctx, from, low, limit)
		for len(rows) > 0 && workflowKey(&rows[len(rows)-1]).Compare(floor) < 0 {
			rows = rows[:len(rows)-1]
		}
		return rows, err
	}
	return w
}

// indexSearchesOfWorkflows chooses the indexes for a list of workflows: that of the unique key, that of the
// name, the whole table if succeeded workflows are wanted, or else one index for each state.
func indexSearchesOfWorkflows(q *db.Queries, name, unique, start string, filter tables.StateSet) (searches []workflowSearch) {
	if unique != "" {
		return append(searches, workflowSearch{Between: func(ctx context.Context, from, _ paging.Key, limit int) ([]db.Workflow, error) {
			return q.KeyedWorkflows(ctx, db.KeyedWorkflowsParams{
				Key:      unique,
				ID:       from.ID,
				Name:     name,
				Running:  filter.Running,
				Outcomes: filter.Outcomes,
				MaxRows:  int32(limit),
			})
		}})
	}
	if name != "" {
		return append(searches, workflowSearch{
			Bound: func(ctx context.Context, from paging.Key, rows int32) (paging.Key, bool, error) {
				return boundOf(q.NamedWorkflowsBound(ctx, db.NamedWorkflowsBoundParams{ID: from.ID, Name: name, Rows: rows}))
			},
			Between: func(ctx context.Context, from, low paging.Key, limit int) ([]db.Workflow, error) {
				return q.NamedWorkflowsBetween(ctx, db.NamedWorkflowsBetweenParams{
					ID:       from.ID,
					LowID:    low.ID,
					Name:     name,
					Running:  filter.Running,
					Outcomes: filter.Outcomes,
					MaxRows:  int32(limit),
				})
			},
		})
	}
	if filter.Outcomes&int32(dag.Succeeded) != 0 {
		return append(searches, workflowSearch{
			Bound: func(ctx context.Context, from paging.Key, rows int32) (paging.Key, bool, error) {
				return boundOf(q.WorkflowsBound(ctx, db.WorkflowsBoundParams{ID: from.ID, Rows: rows}))
			},
			Between: func(ctx context.Context, from, low paging.Key, limit int) ([]db.Workflow, error) {
				return q.WorkflowsBetween(ctx, db.WorkflowsBetweenParams{
					ID:       from.ID,
					LowID:    low.ID,
					Start:    start,
					Running:  filter.Running,
					Outcomes: filter.Outcomes,
					MaxRows:  int32(limit),
				})
			},
		})
	}
	if filter.Running {
		searches = append(searches, workflowSearch{Between: func(ctx context.Context, from, _ paging.Key, limit int) ([]db.Workflow, error) {
			return q.RunningWorkflows(ctx, db.RunningWorkflowsParams{ID: from.ID, MaxRows: int32(limit)})
		}})
	}
	for _, outcome := range []dag.Outcome{dag.Failed, dag.Cancelled, dag.Skipped} {
		if filter.Outcomes&int32(outcome) == 0 {
			continue
		}
		searches = append(searches, workflowSearch{Between: func(ctx context.Context, from, _ paging.Key, limit int) ([]db.Workflow, error) {
			return q.OtherWorkflows(ctx, db.OtherWorkflowsParams{ID: from.ID, Outcome: int16(outcome), MaxRows: int32(limit)})
		}})
	}
	return searches
}

// boundOf converts the result of a query for the lower end of a chunk to the results of a Bound function.
func boundOf(ids []uid.Workflow, err error) (paging.Key, bool, error) {
	if err != nil || len(ids) == 0 {
		return paging.Key{}, false, err
	}
	return paging.Key{ID: ids[0]}, true, nil
}

// maxOpenJobsCounted is the number of open jobs up to which a list counts those of a workflow or batch by state.
const maxOpenJobsCounted = 1000

// countOpenJobsOfList adds the running jobs to the counts of the open workflows in a list. It adds the other
// open jobs only for workflows that have few.
func (v *Views) countOpenJobsOfList(ctx context.Context, rows []db.Workflow, own map[uid.Workflow]ownBatches, shown []*heddlev1.Workflow) error {
	now, err := v.clock.Now(ctx)
	if err != nil {
		return err
	}
	var ids []uid.Workflow
	byID := map[uid.Workflow]*heddlev1.Counts{}
	for i := range rows {
		if rows[i].State == tables.StateEnded {
			continue
		}
		c := shown[i].Jobs
		open := c.Total - c.Succeeded - c.Failed - c.Cancelled - c.Skipped
		c.Running = min(int64(len(v.leases().Leased(rows[i].ID))), open)
		if open > 0 && open <= maxOpenJobsCounted {
			ids = append(ids, rows[i].ID)
			byID[rows[i].ID] = c
		}
	}
	if len(ids) == 0 {
		return nil
	}
	counts, err := v.readDB.SomeOpenJobCounts(ctx, db.SomeOpenJobCountsParams{
		Ids:     ids,
		Now:     tables.TimeParam(now),
		MaxRows: 2 * maxOpenJobsCounted,
	})
	if err != nil {
		return err
	}
	for _, n := range counts {
		if own[n.WorkflowID].has(n.Batch) {
			tables.AddToCounts(byID[n.WorkflowID], heddlev1.State(n.State), n.Jobs)
		}
	}
	for _, c := range byID {
		c.Running = min(c.Running, c.Available)
		c.Available -= c.Running
	}
	return nil
}
