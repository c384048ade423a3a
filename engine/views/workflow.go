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

// batchesShown bounds the batches of a workflow's answer.
const batchesShown = 1000

// Workflow gives a graph with its counts and batches, or a lone job in the
// shape of one. Ended jobs are counted by the batches' counters, so the cost
// is that of the open jobs. model.ErrNotFound if there is neither.
func (v *Views) Workflow(ctx context.Context, id uid.Workflow) (*heddlev1.Workflow, error) {
	v, done, err := v.still(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	w, err := v.workflow(ctx, id)
	if err != nil {
		return nil, err
	}
	if err := v.showWorkflowTroubles(ctx, []uid.Workflow{id}, []*heddlev1.Workflow{w}); err != nil {
		return nil, fmt.Errorf("workflow %s: %w", id, err)
	}
	ids, one := []uid.Workflow{id}, []*heddlev1.Workflow{w}
	if err := errors.Join(v.showChains(ctx, ids, one), v.showCauses(ctx, ids, one, false)); err != nil {
		return nil, fmt.Errorf("workflow %s: %w", id, err)
	}
	return w, v.whoCancelled(ctx, id, w)
}

func (v *Views) workflow(ctx context.Context, id uid.Workflow) (*heddlev1.Workflow, error) {
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	row, err := v.rdb.GetWorkflow(ctx, id)
	if errors.Is(err, pgx.ErrNoRows) {
		return v.loneWorkflow(ctx, id, now)
	}
	if err != nil {
		return nil, fmt.Errorf("workflow %s: %w", id, err)
	}
	sums, own, err := v.batchSums(ctx, []uid.Workflow{id})
	if err != nil {
		return nil, fmt.Errorf("workflow %s: %w", id, err)
	}
	w := viewWorkflow(&row, sumOf(sums, id))
	batches, err := v.rdb.ListBatches(ctx, db.ListBatchesParams{WorkflowID: id, MaxRows: batchesShown})
	if err != nil {
		return nil, fmt.Errorf("workflow %s: %w", id, err)
	}
	paths, err := v.pathsOf(ctx, batches)
	if err != nil {
		return nil, fmt.Errorf("workflow %s: %w", id, err)
	}
	members := map[int32]*heddlev1.Counts{0: w.Members}
	for i := range batches {
		b := viewBatch(&batches[i])
		b.Path = paths[i]
		members[b.Node] = b.Members
		w.Batches = append(w.Batches, b)
	}
	keys := keyed{}
	keys.add(id, row.Flags, &w.Unique)
	if err := errors.Join(v.countOpen(ctx, id, now, len(batches) < batchesShown, own[id], w.Jobs, members), keys.show(ctx, v.rdb)); err != nil {
		return nil, fmt.Errorf("workflow %s: %w", id, err)
	}
	return w, nil
}

// countOpen adds what has not ended: to jobs all jobs outside flows, to members the direct
// members of each batch, or only of the root when there are too many.
func (v *Views) countOpen(ctx context.Context, id uid.Workflow, now time.Time, each bool, own ownBatches, jobs *heddlev1.Counts, members map[int32]*heddlev1.Counts) error {
	open, err := v.rdb.OpenJobCounts(ctx, db.OpenJobCountsParams{WorkflowID: id, Now: tables.TimeParam(now), Each: each || own != nil, Leased: v.leasedNodes(id)})
	if err != nil {
		return err
	}
	for _, c := range open {
		if own.has(c.InBatch) {
			tables.AddToCounts(jobs, heddlev1.State(c.State), c.Jobs)
		}
		if m := members[c.InBatch]; m != nil && (each || c.InBatch == 0) {
			tables.AddToCounts(m, heddlev1.State(c.State), c.Jobs)
		}
	}
	batches, err := v.rdb.OpenBatchCounts(ctx, db.OpenBatchCountsParams{WorkflowID: id, Each: each})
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

// sumOf finds the sums of one workflow; one without batches has none.
func sumOf(sums []db.BatchSumsRow, id uid.Workflow) db.BatchSumsRow {
	for _, sum := range sums {
		if sum.WorkflowID == id {
			return sum
		}
	}
	return db.BatchSumsRow{}
}

// viewWorkflow maps a row. A job is a member of exactly one batch, so jobs are
// the members of all batches less the batches among them.
func viewWorkflow(r *db.Workflow, sum db.BatchSumsRow) *heddlev1.Workflow {
	return &heddlev1.Workflow{
		Id: r.ID.String(), Name: text(r.Name), State: tables.BatchState(r.State, r.Outcome), Paused: r.Flags&tables.FlagPaused != 0, Open: r.Flags&tables.FlagOpen != 0,
		CreatedAt: tables.ProtoTimeOfColumn(r.CreatedAt), FinishedAt: tables.ProtoTimeOfColumn(r.FinishedAt), Nodes: r.NextNode - 1, Flow: r.Flags&tables.FlagFlow != 0,
		Tags:    tagsIn(r.Headers),
		Members: ended(r.Total, r.Succeeded, r.Failed, r.Cancelled, r.Skipped),
		Jobs: &heddlev1.Counts{
			Total:     int64(r.Total) + sum.Total - sum.Batches,
			Succeeded: int64(r.Succeeded) + sum.Succeeded - sum.BatchesSucceeded,
			Failed:    int64(r.Failed) + sum.Failed - sum.BatchesFailed,
			Cancelled: int64(r.Cancelled) + sum.Cancelled - sum.BatchesCancelled,
			Skipped:   int64(r.Skipped) + sum.Skipped - sum.BatchesSkipped,
		},
	}
}

func (v *Views) loneWorkflow(ctx context.Context, id uid.Workflow, now time.Time) (*heddlev1.Workflow, error) {
	rows, err := v.rdb.ViewJob(ctx, db.ViewJobParams{WorkflowID: id, Node: 1})
	if err != nil {
		return nil, fmt.Errorf("workflow %s: %w", id, err)
	}
	if len(rows) == 0 {
		return nil, v.notFoundRun(ctx, id)
	}
	state := jobState(&rows[0], now)
	if _, _, leased := v.leases().LeaseOf(uid.Job{Workflow: id, Node: 1}); leased && waits(state) {
		state = heddlev1.State_STATE_RUNNING
	}
	w := &heddlev1.Workflow{
		Id: id.String(), Name: rows[0].Name, State: heddlev1.State_STATE_RUNNING, CreatedAt: tables.ProtoTime(uid.Time(id)),
		FinishedAt: tables.ProtoTimeOfColumn(rows[0].FinishedAt), Tags: tagsIn(rows[0].Opts), Nodes: 1, Jobs: &heddlev1.Counts{Total: 1}, Members: &heddlev1.Counts{Total: 1},
	}
	w.Flow = rows[0].Flags&tables.FlagFlow != 0
	if w.Flow {
		route, err := v.writer.Route(ctx, rows[0].Route)
		if err != nil {
			return nil, err
		}
		w.Name = strings.TrimPrefix(route.Kind, flow.Prefix) // as after its first child
	}
	tables.AddToCounts(w.Jobs, state, 1)
	tables.AddToCounts(w.Members, state, 1)
	if rows[0].State == tables.StateEnded {
		w.State = state
	}
	keys := keyed{}
	keys.add(id, rows[0].Flags, &w.Unique)
	return w, keys.show(ctx, v.rdb)
}

// Workflows pages through graphs, newest first; lone jobs are listed by Jobs. With whole_flows, it has each flow once.
// Counts hold what has ended and what runs, and what else is open where that
// is not much. A page may be short, or empty, and still have a next one:
// filters are searched with a budget.
func (v *Views) Workflows(ctx context.Context, req *heddlev1.ListRequest) (*heddlev1.ListResponse, error) {
	v, done, err := v.still(ctx)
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
	resp.Workflows, err = v.viewWorkflows(ctx, found)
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

// viewWorkflows maps the rows of a list.
func (v *Views) viewWorkflows(ctx context.Context, rows []db.Workflow) ([]*heddlev1.Workflow, error) {
	ids := make([]uid.Workflow, len(rows))
	for i := range rows {
		ids[i] = rows[i].ID
	}
	sums, own, err := v.batchSums(ctx, ids)
	if err != nil {
		return nil, err
	}
	var shown []*heddlev1.Workflow
	keys := keyed{}
	for i := range rows {
		w := viewWorkflow(&rows[i], sumOf(sums, rows[i].ID))
		keys.add(rows[i].ID, rows[i].Flags, &w.Unique)
		shown = append(shown, w)
	}
	return shown, errors.Join(v.countSome(ctx, rows, own, shown), keys.show(ctx, v.rdb), v.showWorkflowTroubles(ctx, ids, shown),
		v.showChains(ctx, ids, shown), v.showCauses(ctx, ids, shown, true))
}

// findWorkflows walks through the workflows of a name, through all, or through
// those that run and those that ended in a certain way, each by their index, as
// they are at one moment.
func (v *Views) findWorkflows(ctx context.Context, req *heddlev1.ListRequest, at paging.Key, size int) ([]db.Workflow, *paging.Key, error) {
	filter := tables.NewStateSet(req.GetStates())
	l := paging.Listed[db.Workflow, paging.Key]{Position: workflowKey, Compare: paging.Key.Compare}
	var floor paging.Key
	if req.GetFrom() != nil {
		floor.ID = uid.First(later(req.GetFrom().AsTime(), time.Unix(0, 0)))
	}
	if req.GetTo() != nil {
		if top := (paging.Key{ID: uid.First(later(req.GetTo().AsTime(), time.Unix(0, 0)))}); top.Compare(at) < 0 {
			at = top
		}
	}
	err := v.snapshot(ctx, func(q *db.Queries) error {
		until := time.Now().Add(paging.Budget)
		walks := searchesOfWorkflows(q, req, filter)
		if req.GetWholeFlows() {
			var err error
			walks, err = v.wholeFlowWalks(ctx, req, filter, walks)
			if err != nil {
				return err
			}
		}
		for _, walk := range walks {
			walk.Position = workflowKey
			if walk.Bound == nil { // every row of it is asked for
				walk.Bound = func(context.Context, paging.Key, int32) (paging.Key, bool, error) { return paging.Key{}, false, nil }
			}
			walk = down(walk, floor)
			rows, next, err := walk.Back(ctx, at, size, until)
			if err != nil {
				return err
			}
			l.Add(rows, next)
		}
		return nil
	})
	l.Cut(size)
	return l.Rows, l.Next, err
}

func workflowKey(w *db.Workflow) paging.Key { return paging.Key{ID: w.ID} }

// down ends the list at a position.
func down(w paging.Search[db.Workflow, paging.Key], floor paging.Key) paging.Search[db.Workflow, paging.Key] {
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

func walksOfWorkflows(q *db.Queries, name, unique, start string, filter tables.StateSet) (walks []paging.Search[db.Workflow, paging.Key]) {
	if unique != "" {
		return append(walks, paging.Search[db.Workflow, paging.Key]{Between: func(ctx context.Context, from, _ paging.Key, limit int) ([]db.Workflow, error) {
			return q.KeyedWorkflows(ctx, db.KeyedWorkflowsParams{
				Key: unique, ID: from.ID, Name: name, Running: filter.Running, Outcomes: filter.Outcomes, MaxRows: int32(limit),
			})
		}})
	}
	if name != "" {
		return append(walks, paging.Search[db.Workflow, paging.Key]{
			Bound: func(ctx context.Context, from paging.Key, rows int32) (paging.Key, bool, error) {
				return boundOf(q.NamedWorkflowsBound(ctx, db.NamedWorkflowsBoundParams{ID: from.ID, Name: name, Rows: rows}))
			},
			Between: func(ctx context.Context, from, low paging.Key, limit int) ([]db.Workflow, error) {
				return q.NamedWorkflowsBetween(ctx, db.NamedWorkflowsBetweenParams{
					ID: from.ID, LowID: low.ID, Name: name, Running: filter.Running, Outcomes: filter.Outcomes, MaxRows: int32(limit),
				})
			},
		})
	}
	if filter.Outcomes&int32(dag.Succeeded) != 0 {
		return append(walks, paging.Search[db.Workflow, paging.Key]{
			Bound: func(ctx context.Context, from paging.Key, rows int32) (paging.Key, bool, error) {
				return boundOf(q.WorkflowsBound(ctx, db.WorkflowsBoundParams{ID: from.ID, Rows: rows}))
			},
			Between: func(ctx context.Context, from, low paging.Key, limit int) ([]db.Workflow, error) {
				return q.WorkflowsBetween(ctx, db.WorkflowsBetweenParams{
					ID: from.ID, LowID: low.ID, Start: start, Running: filter.Running, Outcomes: filter.Outcomes, MaxRows: int32(limit),
				})
			},
		})
	}
	if filter.Running {
		walks = append(walks, paging.Search[db.Workflow, paging.Key]{Between: func(ctx context.Context, from, _ paging.Key, limit int) ([]db.Workflow, error) {
			return q.RunningWorkflows(ctx, db.RunningWorkflowsParams{ID: from.ID, MaxRows: int32(limit)})
		}})
	}
	for _, outcome := range []dag.Outcome{dag.Failed, dag.Cancelled, dag.Skipped} {
		if filter.Outcomes&int32(outcome) == 0 {
			continue
		}
		walks = append(walks, paging.Search[db.Workflow, paging.Key]{Between: func(ctx context.Context, from, _ paging.Key, limit int) ([]db.Workflow, error) {
			return q.OtherWorkflows(ctx, db.OtherWorkflowsParams{ID: from.ID, Outcome: int16(outcome), MaxRows: int32(limit)})
		}})
	}
	return walks
}

// boundOf is the bound of a search of workflows, if there is one.
func boundOf(ids []uid.Workflow, err error) (paging.Key, bool, error) {
	if err != nil || len(ids) == 0 {
		return paging.Key{}, false, err
	}
	return paging.Key{ID: ids[0]}, true, nil
}

// openCounted is the number of open jobs up to which those of a workflow in a
// list are counted by state.
const openCounted = 1000

// countSome adds the jobs that run to running workflows of a list, and the other
// open ones where they are few.
func (v *Views) countSome(ctx context.Context, rows []db.Workflow, own map[uid.Workflow]ownBatches, shown []*heddlev1.Workflow) error {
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
		c.Running = min(int64(len(v.leases().Leased(rows[i].ID))), c.Total-c.Succeeded-c.Failed-c.Cancelled-c.Skipped)
		if open := c.Total - c.Succeeded - c.Failed - c.Cancelled - c.Skipped; open > 0 && open <= openCounted {
			ids = append(ids, rows[i].ID)
			byID[rows[i].ID] = c
		}
	}
	if len(ids) == 0 {
		return nil
	}
	counts, err := v.rdb.SomeOpenJobCounts(ctx, db.SomeOpenJobCountsParams{Ids: ids, Now: tables.TimeParam(now), MaxRows: 2 * openCounted})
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
