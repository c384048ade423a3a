package views

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// readyFew is the number of released jobs up to which a list of them is made by
// reading all of their keys; beyond, they are looked for among all open jobs.
const readyFew = 20_000

// mostAmong is the number of rows that are read by their keys at a time.
const mostAmong = 2_000

// laterFew is the same of those whose time has not come.
const laterFew = 50_000

// Jobs pages through jobs: those that failed, were cancelled or skipped by
// their ends, the latest first, if nothing else is asked for; else by the
// workflow's age and the number, newest first, open and ended ones merged.
// Filters are searched with a budget: a page may be short or empty and still
// have a next one; SearchedBackTo then tells how far it went. A token goes on
// behind the last row wherever that row is by now.
func (v *Views) Jobs(ctx context.Context, req *heddlev1.JobServiceListRequest) (*heddlev1.JobServiceListResponse, error) {
	v, done, err := v.still(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	size, err := paging.Size(req.GetPageSize())
	if err != nil {
		return nil, err
	}
	f, err := v.jobFilter(ctx, req)
	if err != nil {
		return nil, err
	}
	var found *foundJobs
	if asksByDue(req, f) {
		found, err = v.findByDue(ctx, f, req.GetPageToken(), int(size))
	}
	byDue := found != nil
	if !byDue && err == nil {
		found, err = v.findJobs(ctx, f, req.GetPageToken(), int(size))
	}
	if err != nil {
		return nil, fmt.Errorf("list jobs: %w", err)
	}
	if req.GetWithArgs() {
		found.cut(f, fitArgs(found.rows))
	}
	resp := &heddlev1.JobServiceListResponse{NextPageToken: found.token, ByDue: byDue}
	for i := range found.rows {
		job, err := v.viewJob(ctx, &found.rows[i], f.now)
		if err != nil {
			return nil, fmt.Errorf("list jobs: %w", err)
		}
		resp.Jobs = append(resp.Jobs, job)
	}
	if err := v.nameWorkflows(ctx, found.rows, resp.Jobs); err != nil {
		return nil, fmt.Errorf("list jobs: %w", err)
	}
	if err := v.lastErrors(ctx, found.rows, resp.Jobs); err != nil {
		return nil, fmt.Errorf("list jobs: %w", err)
	}
	if err := v.showTroubles(ctx, resp.Jobs...); err != nil {
		return nil, fmt.Errorf("list jobs: %w", err)
	}
	if err := v.showArgs(ctx, resp.Jobs, req.GetWithArgs()); err != nil {
		return nil, fmt.Errorf("list jobs: %w", err)
	}
	if found.token != "" && len(found.rows) < int(size) && !byDue {
		resp.SearchedBackTo = tables.ProtoTime(found.back)
	}
	return resp, nil
}

// foundJobs is what a search found, where to go on (empty: the list is over) and
// how far it went.
type foundJobs struct {
	rows  []viewRow
	token string
	back  time.Time
}

// findRows chooses the way: by lease, by the index of the ready, by the index
// of what did not succeed, or through all.
func (v *Views) findRows(ctx context.Context, f *jobFilter, token string, size int) (*foundJobs, error) {
	if f.nothing {
		return &foundJobs{}, nil
	}
	if f.byEnd() {
		return v.findByEnd(ctx, f, token, size)
	}
	at, err := paging.ReadToken(token, paging.LastKey)
	if err != nil {
		return nil, err
	}
	if at.Compare(f.top) > 0 {
		at = f.top
	}
	among := func(keys []paging.Key) (*foundJobs, error) {
		return v.findAmong(ctx, f, at, size, func(from paging.Key, n int) []paging.Key {
			i, _ := slices.BinarySearchFunc(keys, from, func(k, from paging.Key) int { return from.Compare(k) })
			for i < len(keys) && keys[i].Compare(from) >= 0 {
				i++
			}
			return keys[i:min(i+n, len(keys))]
		})
	}
	if f.unique != "" {
		keys, err := withKey(ctx, v.rdb, f.unique)
		if err != nil {
			return nil, err
		}
		return among(keys)
	}
	if f.ofFlows() {
		return v.findFlows(ctx, f, at, size)
	}
	if f.openFlowsOnly {
		return v.findStanding(ctx, f, at, size)
	}
	if f.cutOff {
		return v.findCutOff(ctx, f, at, size)
	}
	if f.states.Outcomes == 0 && !f.states.Blocked && f.within == nil && !f.onlyRetryable() {
		if !f.states.Scheduled && !f.states.Available && !f.states.Retryable {
			return v.findAmong(ctx, f, at, size, func(from paging.Key, n int) []paging.Key {
				leases := v.leases().LeasedBefore(uid.Job{Workflow: from.ID, Node: from.Node}, n)
				keys := make([]paging.Key, len(leases))
				for i, l := range leases {
					keys[i] = paging.Key{ID: l.Job.Workflow, Node: l.Job.Node}
				}
				return keys
			})
		}
		if keys, few, err := v.readyKeys(ctx, f); err != nil {
			return nil, err
		} else if few {
			return among(keys)
		}
	}
	return v.findByAge(ctx, f, at, size)
}

// readyKeys gives the keys of the released jobs whose states and routes are
// asked for, newest first, unless there are too many.
func (v *Views) readyKeys(ctx context.Context, f *jobFilter) (keys []paging.Key, few bool, err error) {
	add := func(r db.ReadyKeysRow) {
		if !f.anyRoute && !slices.Contains(f.routes, r.Route) {
			return
		}
		state := jobState(&viewRow{State: tables.StateReleased, RunAt: r.RunAt, Attempt: r.Attempt}, f.now)
		if f.states.Has(state) || f.states.Running {
			keys = append(keys, paging.Key{ID: r.WorkflowID, Node: r.Node})
		}
	}
	if !f.states.Available && !f.states.Running {
		rows, err := v.rdb.LaterKeys(ctx, db.LaterKeysParams{
			Now: tables.TimeParam(f.now), AnyRoute: f.anyRoute, Routes: f.routes, MostStreams: streamsRead + 1, MaxRows: laterFew + 1,
		})
		if err != nil || len(rows) > laterFew || rows[0].Streams > streamsRead {
			return nil, false, err
		}
		for _, r := range rows {
			if r.Node == 0 {
				break
			}
			add(db.ReadyKeysRow{WorkflowID: r.WorkflowID, Node: r.Node, RunAt: r.RunAt, Attempt: r.Attempt, Route: r.Route})
		}
	} else {
		rows, err := v.rdb.ReadyKeys(ctx, readyFew+1)
		if err != nil || len(rows) > readyFew {
			return nil, false, err
		}
		for _, r := range rows {
			add(r)
		}
	}
	slices.SortFunc(keys, func(a, b paging.Key) int { return b.Compare(a) })
	return keys, true, nil
}

// findAmong reads the rows of keys that before gives, in its order.
func (v *Views) findAmong(ctx context.Context, f *jobFilter, at paging.Key, size int, before func(from paging.Key, n int) []paging.Key) (*foundJobs, error) {
	found := &foundJobs{}
	for step := max(size, paging.DefaultSize); ; step = min(2*step, mostAmong) {
		keys := before(at, step)
		if len(keys) == 0 {
			return found, nil
		}
		rows, err := f.readRows(ctx, v.rdb, keys)
		if err != nil {
			return nil, err
		}
		for i, k := range keys {
			at = k
			if row := rows[k]; row != nil && f.keeps(v, row) {
				found.rows = append(found.rows, *row)
			}
			if len(found.rows) == size && i < len(keys)-1 {
				break
			}
		}
		if len(found.rows) >= size || !time.Now().Before(f.until) {
			if len(before(at, 1)) > 0 {
				found.token, found.back = paging.Token(at), uid.Time(at.ID)
			}
			return found, nil
		}
	}
}

// readRows reads jobs by their keys. One that moves between the two tables
// meanwhile is seen at least once.
func readRows(ctx context.Context, q *db.Queries, keys []paging.Key) (map[paging.Key]*viewRow, error) {
	p := db.ViewJobsParams{}
	for _, k := range keys {
		p.WorkflowIds, p.Nodes = append(p.WorkflowIds, k.ID), append(p.Nodes, k.Node)
	}
	rows, err := q.ViewJobs(ctx, p)
	if err != nil {
		return nil, err
	}
	byKey := make(map[paging.Key]*viewRow, len(rows))
	for i := range rows {
		row := viewRow(rows[i])
		byKey[paging.Key{ID: row.WorkflowID, Node: row.Node}] = &row
	}
	return byKey, nil
}

func rowKey(r *viewRow) paging.Key { return paging.Key{ID: r.WorkflowID, Node: r.Node} }

// findByAge walks back through open and ended jobs side by side, as they are at
// one moment.
func (v *Views) findByAge(ctx context.Context, f *jobFilter, at paging.Key, size int) (*foundJobs, error) {
	l := paging.Listed[viewRow, paging.Key]{Position: rowKey, Compare: paging.Key.Compare}
	err := v.snapshot(ctx, func(q *db.Queries) error {
		walk := func(bound bounder, between func(*db.Queries, *jobFilter) func(context.Context, paging.Key, paging.Key, int) ([]viewRow, error)) error {
			walk := paging.Search[viewRow, paging.Key]{
				Bound: f.bounded(q, bound), Between: between(q, f), Keep: func(r *viewRow) bool { return f.keeps(v, r) }, Position: rowKey,
			}
			rows, next, err := walk.Back(ctx, at, size, f.until)
			l.Add(rows, next)
			return err
		}
		if f.states.Open() && !f.ofEnded() {
			bound, between := openBound, openBetween
			if f.onlyRetryable() {
				bound, between = againBound, againBetween
			}
			if f.ofErrors() {
				bound, between = againBound, failingBetween
			}
			if err := walk(bound, between); err != nil {
				return err
			}
		}
		if f.states.Outcomes == 0 {
			return nil
		}
		if l.Next != nil && l.Next.Compare(f.floor) > 0 {
			// What lies below where one walk was left is for another page.
			below := *f
			below.floor = *l.Next
			f = &below
		}
		return walk(finishedBound, finishedBetween)
	})
	if err != nil {
		return nil, err
	}
	l.Cut(size)
	found := &foundJobs{rows: l.Rows}
	if l.Next != nil {
		found.token, found.back = paging.Token(*l.Next), uid.Time(l.Next.ID)
	}
	return found, nil
}

func openBound(ctx context.Context, q *db.Queries, from paging.Key, rows int32) (paging.Key, bool, error) {
	low, err := q.OpenJobsBound(ctx, db.OpenJobsBoundParams{WorkflowID: from.ID, Node: from.Node, Rows: rows})
	if err != nil || len(low) == 0 {
		return paging.Key{}, false, err
	}
	return paging.Key{ID: low[0].WorkflowID, Node: low[0].Node}, true, nil
}

func againBound(ctx context.Context, q *db.Queries, from paging.Key, rows int32) (paging.Key, bool, error) {
	low, err := q.JobsAgainBound(ctx, db.JobsAgainBoundParams{WorkflowID: from.ID, Node: from.Node, Rows: rows})
	if err != nil || len(low) == 0 {
		return paging.Key{}, false, err
	}
	return paging.Key{ID: low[0].WorkflowID, Node: low[0].Node}, true, nil
}

func finishedBound(ctx context.Context, q *db.Queries, from paging.Key, rows int32) (paging.Key, bool, error) {
	low, err := q.FinishedJobsBound(ctx, db.FinishedJobsBoundParams{WorkflowID: from.ID, Node: from.Node, Rows: rows})
	if err != nil || len(low) == 0 {
		return paging.Key{}, false, err
	}
	return paging.Key{ID: low[0].WorkflowID, Node: low[0].Node}, true, nil
}

func againBetween(q *db.Queries, f *jobFilter) func(context.Context, paging.Key, paging.Key, int) ([]viewRow, error) {
	return func(ctx context.Context, from, low paging.Key, limit int) ([]viewRow, error) {
		rows, err := q.JobsAgainBetween(ctx, db.JobsAgainBetweenParams{
			WorkflowID: from.ID, Node: from.Node, LowWorkflowID: low.ID, LowNode: low.Node, AnyRoute: f.anyRoute, Routes: f.routes,
			AnyBatch: f.batch < 0, Batch: f.batch, Name: f.name, Tag: []byte(f.tag), Lane: f.laneHint, Args: f.argsHint, Now: tables.TimeParam(f.now), MaxRows: int32(limit),
		})
		views := make([]viewRow, len(rows))
		for i, r := range rows {
			views[i] = viewRow(r)
		}
		return views, err
	}
}

func openBetween(q *db.Queries, f *jobFilter) func(context.Context, paging.Key, paging.Key, int) ([]viewRow, error) {
	return func(ctx context.Context, from, low paging.Key, limit int) ([]viewRow, error) {
		rows, err := q.OpenJobsBetween(ctx, db.OpenJobsBetweenParams{
			WorkflowID: from.ID, Node: from.Node, LowWorkflowID: low.ID, LowNode: low.Node, AnyRoute: f.anyRoute, Routes: f.routes,
			AnyBatch: f.batch < 0, Batch: f.batch, Name: f.name, Tag: []byte(f.tag), Lane: f.laneHint, Args: f.argsHint,
			Blocked: f.states.Blocked, Available: f.states.Available || f.states.Running,
			Scheduled: f.states.Scheduled || f.states.Running, Retryable: f.states.Retryable || f.states.Running,
			Now: tables.TimeParam(f.now), MaxRows: int32(limit),
		})
		views := make([]viewRow, len(rows))
		for i, r := range rows {
			views[i] = viewRow(r)
		}
		return views, err
	}
}

func finishedBetween(q *db.Queries, f *jobFilter) func(context.Context, paging.Key, paging.Key, int) ([]viewRow, error) {
	return func(ctx context.Context, from, low paging.Key, limit int) ([]viewRow, error) {
		rows, err := q.FinishedJobsBetween(ctx, db.FinishedJobsBetweenParams{
			WorkflowID: from.ID, Node: from.Node, LowWorkflowID: low.ID, LowNode: low.Node, AnyRoute: f.anyRoute, Routes: f.routes,
			AnyBatch: f.batch < 0, Batch: f.batch, Name: f.name, Tag: []byte(f.tag), Lane: f.laneHint, Args: f.argsHint, Errors: f.patterns, Outcomes: f.states.Outcomes,
			EndedFrom: anyTime(cmp.Or(f.endedFrom, f.openAt), pgtype.NegativeInfinity), EndedTo: anyTime(f.endedTo, pgtype.Infinity), MaxRows: int32(limit),
		})
		views := make([]viewRow, len(rows))
		for i, r := range rows {
			views[i] = viewRow(r)
		}
		return views, err
	}
}

// findByEnd reads what did not succeed by the time of its end, each outcome by
// itself.
func (v *Views) findByEnd(ctx context.Context, f *jobFilter, token string, size int) (*foundJobs, error) {
	at, err := paging.ReadEndToken(token)
	if err != nil {
		return nil, err
	}
	floor := paging.EndKey{At: time.Unix(0, 0)}
	if f.endedFrom != nil && f.endedFrom.After(floor.At) {
		floor.At = *f.endedFrom
	}
	if f.endedTo != nil && f.endedTo.Before(at.At) {
		at = paging.EndKey{At: later(*f.endedTo, floor.At)}
	}
	l := paging.Listed[viewRow, paging.EndKey]{Position: rowEnd, Compare: paging.EndKey.Compare}
	err = v.snapshot(ctx, func(q *db.Queries) error {
		for _, outcome := range []dag.Outcome{dag.Failed, dag.Cancelled, dag.Skipped} {
			if f.states.Outcomes&int32(outcome) == 0 {
				continue
			}
			walk := paging.Search[viewRow, paging.EndKey]{
				Bound: otherBound(q, f, outcome, floor), Between: otherBetween(q, f, outcome),
				Keep: func(r *viewRow) bool { return f.keeps(v, r) }, Position: rowEnd,
			}
			rows, next, err := walk.Back(ctx, at, size, f.until)
			if err != nil {
				return err
			}
			l.Add(rows, next)
			if l.Next != nil {
				floor = *l.Next // what lies below is for another page
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	l.Cut(size)
	found := &foundJobs{rows: l.Rows}
	if l.Next != nil {
		found.token, found.back = paging.EndToken(*l.Next), l.Next.At
	}
	return found, nil
}

// anyTime is a bound of a time, or without one the infinity that lets all through.
func anyTime(at *time.Time, without pgtype.InfinityModifier) pgtype.Timestamptz {
	if at == nil {
		return pgtype.Timestamptz{InfinityModifier: without, Valid: true}
	}
	return tables.TimeParam(*at)
}

func rowEnd(r *viewRow) paging.EndKey { return paging.EndKey{At: r.FinishedAt.Time, Key: rowKey(r)} }

func otherBound(q *db.Queries, f *jobFilter, outcome dag.Outcome, floor paging.EndKey) func(context.Context, paging.EndKey, int32) (paging.EndKey, bool, error) {
	return func(ctx context.Context, from paging.EndKey, step int32) (paging.EndKey, bool, error) {
		rows, err := q.EndedOtherBound(ctx, db.EndedOtherBoundParams{
			Outcome: int16(outcome), FinishedAt: tables.TimeParam(from.At), WorkflowID: from.ID, Node: from.Node,
			FirstID: f.floor.ID, LastID: f.top.ID, Rows: step,
		})
		if err != nil || len(rows) == 0 {
			return floor, false, err
		}
		low := paging.EndKey{At: rows[0].FinishedAt.Time, Key: paging.Key{ID: rows[0].WorkflowID, Node: rows[0].Node}}
		if low.Compare(floor) <= 0 {
			return floor, false, nil
		}
		return low, true, nil
	}
}

func otherBetween(q *db.Queries, f *jobFilter, outcome dag.Outcome) func(context.Context, paging.EndKey, paging.EndKey, int) ([]viewRow, error) {
	return func(ctx context.Context, from, low paging.EndKey, limit int) ([]viewRow, error) {
		rows, err := q.EndedOtherBetween(ctx, db.EndedOtherBetweenParams{
			Outcome: int16(outcome), FinishedAt: tables.TimeParam(from.At), WorkflowID: from.ID, Node: from.Node,
			LowFinishedAt: tables.TimeParam(low.At), LowWorkflowID: low.ID, LowNode: low.Node, FirstID: f.floor.ID, LastID: f.top.ID,
			AnyRoute: f.anyRoute, Routes: f.routes, Name: f.name, Tag: []byte(f.tag), Lane: f.laneHint, Args: f.argsHint, Errors: f.patterns, MaxRows: int32(limit),
		})
		views := make([]viewRow, len(rows))
		for i, r := range rows {
			views[i] = viewRow(r)
		}
		return views, err
	}
}

// JobsByID reads jobs without args, results and attempts; those that are not
// there are left out.
func (v *Views) JobsByID(ctx context.Context, ids []uid.Job) (map[uid.Job]*heddlev1.Job, error) {
	jobs := make(map[uid.Job]*heddlev1.Job, len(ids))
	if len(ids) == 0 {
		return jobs, nil
	}
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	keys := make([]paging.Key, len(ids))
	for i, id := range ids {
		keys[i] = paging.Key{ID: id.Workflow, Node: id.Node}
	}
	rows, err := readRows(ctx, v.rdb, keys)
	if err != nil {
		return nil, fmt.Errorf("read jobs: %w", err)
	}
	for k, row := range rows {
		jobs[uid.Job{Workflow: k.ID, Node: k.Node}], err = v.viewJob(ctx, row, now)
		if err != nil {
			return nil, err
		}
	}
	return jobs, nil
}

// nameWorkflows says which workflows jobs are in, and where flows go on. The rows are those of the jobs.
func (v *Views) nameWorkflows(ctx context.Context, rows []viewRow, jobs []*heddlev1.Job) error {
	ids, keys := make([]uid.Workflow, len(rows)), keyed{}
	for i := range rows {
		ids[i] = rows[i].WorkflowID
		keys.add(ids[i], rows[i].Flags, &jobs[i].Unique)
	}
	named, err := v.workflowNames(ctx, ids)
	for i, id := range ids {
		jobs[i].Workflow = named[id].Name
		if rows[i].Batch >= 0 {
			keys.add(id, named[id].Flags, &jobs[i].WorkflowUnique)
		}
	}
	return errors.Join(err, keys.show(ctx, v.rdb), v.showLiveRuns(ctx, rows, jobs))
}

// workflowNames gives the names and flags of those that are graphs. Where the same
// id stands side by side it is asked for once.
func (v *Views) workflowNames(ctx context.Context, ids []uid.Workflow) (map[uid.Workflow]db.WorkflowNamesRow, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	found, err := v.rdb.WorkflowNames(ctx, slices.Compact(slices.Clone(ids)))
	names := make(map[uid.Workflow]db.WorkflowNamesRow, len(found))
	for _, w := range found {
		names[w.ID] = w
	}
	return names, err
}
