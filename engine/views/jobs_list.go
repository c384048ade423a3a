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

// maxReadyKeys is the number of released jobs up to which a list reads and sorts all their keys.
// If there are more, it finds them by scanning the open jobs.
const maxReadyKeys = 20_000

// maxKeysPerRead is the largest number of rows that one statement reads by their keys.
const maxKeysPerRead = 2_000

// maxNotDueKeys is like maxReadyKeys, for the released jobs whose time has not come.
const maxNotDueKeys = 50_000

// Jobs returns a page of the jobs that match a request. If the request asks only for jobs that
// failed, were cancelled or were skipped, the one that ended last comes first. Otherwise open and
// ended jobs are merged, by workflow and node, newest first.
//
// A search has a time budget, so a page may be short or empty and still have a next one.
// SearchedBackTo then says how far the search went. A token continues after the last row of its
// page, even if that job has ended meanwhile.
func (v *Views) Jobs(ctx context.Context, req *heddlev1.JobServiceListRequest) (*heddlev1.JobServiceListResponse, error) {
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	size, err := paging.Size(req.GetPageSize())
	if err != nil {
		return nil, err
	}
	f, err := v.newJobFilter(ctx, req)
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
		found.truncate(f, countRowsWhoseArgsFit(found.rows))
	}
	resp := &heddlev1.JobServiceListResponse{NextPageToken: found.token, ByDue: byDue}
	for i := range found.rows {
		job, err := v.jobFromRow(ctx, &found.rows[i], f.now)
		if err != nil {
			return nil, fmt.Errorf("list jobs: %w", err)
		}
		resp.Jobs = append(resp.Jobs, job)
	}
	if err := v.showWorkflows(ctx, found.rows, resp.Jobs); err != nil {
		return nil, fmt.Errorf("list jobs: %w", err)
	}
	if err := v.showLastErrors(ctx, found.rows, resp.Jobs); err != nil {
		return nil, fmt.Errorf("list jobs: %w", err)
	}
	if err := v.showTroubles(ctx, resp.Jobs...); err != nil {
		return nil, fmt.Errorf("list jobs: %w", err)
	}
	if err := v.showArgs(ctx, resp.Jobs, req.GetWithArgs()); err != nil {
		return nil, fmt.Errorf("list jobs: %w", err)
	}
	if found.token != "" && len(found.rows) < int(size) && !byDue {
		resp.SearchedBackTo = tables.ProtoTime(found.searchedBackTo)
	}
	return resp, nil
}

// foundJobs is a page that a search has found.
type foundJobs struct {
	rows           []jobRow
	token          string    // where the search continues; empty at the end of the list
	searchedBackTo time.Time // how far back the search has looked, if there is a token
}

// findRows finds the next page by the fastest way that the filter allows: through an index that
// fits one of its conditions, through the leases, or by scanning all jobs.
func (v *Views) findRows(ctx context.Context, f *jobFilter, token string, size int) (*foundJobs, error) {
	if f.matchesNothing {
		return &foundJobs{}, nil
	}
	if f.isOrderedByEnd() {
		return v.findByEnd(ctx, f, token, size)
	}
	at, err := paging.ReadToken(token, paging.LastKey)
	if err != nil {
		return nil, err
	}
	if at.Compare(f.top) > 0 {
		at = f.top
	}
	findAmongKeys := func(keys []paging.Key) (*foundJobs, error) {
		return v.findAmong(ctx, f, at, size, func(from paging.Key, n int) []paging.Key {
			i, _ := slices.BinarySearchFunc(keys, from, func(k, from paging.Key) int { return from.Compare(k) })
			for i < len(keys) && keys[i].Compare(from) >= 0 {
				i++
			}
			return keys[i:min(i+n, len(keys))]
		})
	}
	if f.uniqueKey != "" {
		keys, err := runsWithUniqueKey(ctx, v.readDB, f.uniqueKey)
		if err != nil {
			return nil, err
		}
		return findAmongKeys(keys)
	}
	if f.asksForTrouble() {
		return v.findTroubledFlows(ctx, f, at, size)
	}
	if f.openFlowsOnly {
		return v.findStanding(ctx, f, at, size)
	}
	if f.cutOff {
		return v.findCutOff(ctx, f, at, size)
	}
	onlyReleased := f.states.Outcomes == 0 && !f.states.Blocked
	if onlyReleased && f.workflow == nil && !f.onlyRetryable() {
		onlyRunning := !f.states.Scheduled && !f.states.Available && !f.states.Retryable
		if onlyRunning {
			return v.findAmong(ctx, f, at, size, func(from paging.Key, n int) []paging.Key {
				leases := v.leases().LeasedBefore(uid.Job{Workflow: from.ID, Node: from.Node}, n)
				keys := make([]paging.Key, len(leases))
				for i, l := range leases {
					keys[i] = paging.Key{ID: l.Job.Workflow, Node: l.Job.Node}
				}
				return keys
			})
		}
		keys, ok, err := v.readyKeys(ctx, f)
		if err != nil {
			return nil, err
		}
		if ok {
			return findAmongKeys(keys)
		}
	}
	return v.findByAge(ctx, f, at, size)
}

// readyKeys returns the keys of the released jobs that have the filter's states and routes,
// newest first. If there are too many to sort, ok is false.
func (v *Views) readyKeys(ctx context.Context, f *jobFilter) (keys []paging.Key, ok bool, err error) {
	add := func(r db.ReadyKeysRow) {
		if !f.allowsRoute(r.Route) {
			return
		}
		state := jobState(&jobRow{State: tables.StateReleased, RunAt: r.RunAt, Attempt: r.Attempt}, f.now)
		if f.states.Has(state) || f.states.Running {
			keys = append(keys, paging.Key{ID: r.WorkflowID, Node: r.Node})
		}
	}
	if !f.states.Available && !f.states.Running {
		rows, err := v.readDB.LaterKeys(ctx, db.LaterKeysParams{
			Now:         tables.TimeParam(f.now),
			AnyRoute:    f.anyRoute,
			Routes:      f.routes,
			MostStreams: maxStreamsRead + 1,
			MaxRows:     maxNotDueKeys + 1,
		})
		if err != nil || len(rows) > maxNotDueKeys || rows[0].Streams > maxStreamsRead {
			return nil, false, err
		}
		for _, r := range rows {
			if r.Node == 0 { // without any jobs, the query returns one row that has only the count of streams
				break
			}
			add(db.ReadyKeysRow{WorkflowID: r.WorkflowID, Node: r.Node, RunAt: r.RunAt, Attempt: r.Attempt, Route: r.Route})
		}
	} else {
		rows, err := v.readDB.ReadyKeys(ctx, maxReadyKeys+1)
		if err != nil || len(rows) > maxReadyKeys {
			return nil, false, err
		}
		for _, r := range rows {
			add(r)
		}
	}
	slices.SortFunc(keys, func(a, b paging.Key) int { return b.Compare(a) })
	return keys, true, nil
}

// findAmong fills a page from a list of candidates. keysBelow returns the next n of their keys
// below from, newest first.
func (v *Views) findAmong(ctx context.Context, f *jobFilter, at paging.Key, size int, keysBelow func(from paging.Key, n int) []paging.Key) (*foundJobs, error) {
	found := &foundJobs{}
	for chunkSize := max(size, paging.DefaultSize); ; chunkSize = min(2*chunkSize, maxKeysPerRead) {
		keys := keysBelow(at, chunkSize)
		if len(keys) == 0 {
			return found, nil
		}
		rows, err := f.readCandidates(ctx, v.readDB, keys)
		if err != nil {
			return nil, err
		}
		for i, k := range keys {
			at = k
			if row := rows[k]; row != nil && f.matches(v, row) {
				found.rows = append(found.rows, *row)
			}
			if len(found.rows) == size && i < len(keys)-1 {
				break
			}
		}
		if len(found.rows) >= size || !time.Now().Before(f.deadline) {
			if len(keysBelow(at, 1)) > 0 {
				found.token = paging.Token(at)
				found.searchedBackTo = uid.Time(at.ID)
			}
			return found, nil
		}
	}
}

// readJobRows reads jobs by their keys. One that moves between the two tables
// meanwhile is seen at least once.
func readJobRows(ctx context.Context, q *db.Queries, keys []paging.Key) (map[paging.Key]*jobRow, error) {
	p := db.ViewJobsParams{}
	for _, k := range keys {
		p.WorkflowIds = append(p.WorkflowIds, k.ID)
		p.Nodes = append(p.Nodes, k.Node)
	}
	rows, err := q.ViewJobs(ctx, p)
	if err != nil {
		return nil, err
	}
	byKey := make(map[paging.Key]*jobRow, len(rows))
	for i := range rows {
		row := jobRow(rows[i])
		byKey[paging.Key{ID: row.WorkflowID, Node: row.Node}] = &row
	}
	return byKey, nil
}

func rowKey(r *jobRow) paging.Key { return paging.Key{ID: r.WorkflowID, Node: r.Node} }

// findByAge scans the open and the ended jobs, newest first, and merges them. It reads both in
// one snapshot, so that a job which ends meanwhile is found exactly once.
func (v *Views) findByAge(ctx context.Context, f *jobFilter, at paging.Key, size int) (*foundJobs, error) {
	merged := paging.Merger[jobRow, paging.Key]{Position: rowKey, Compare: paging.Key.Compare}
	err := v.inSnapshot(ctx, func(q *db.Queries) error {
		scan := func(bound boundFunc, between func(*db.Queries, *jobFilter) func(context.Context, paging.Key, paging.Key, int) ([]jobRow, error)) error {
			search := paging.Search[jobRow, paging.Key]{
				Bound:    f.boundAboveFloor(q, bound),
				Between:  between(q, f),
				Keep:     func(r *jobRow) bool { return f.matches(v, r) },
				Position: rowKey,
			}
			rows, next, err := search.Scan(ctx, at, size, f.deadline)
			merged.Add(rows, next)
			return err
		}
		if f.states.Open() && !f.asksForEndTime() {
			bound := openBound
			between := openBetween
			if f.onlyRetryable() {
				bound = attemptedBound
				between = attemptedBetween
			}
			if f.asksForError() {
				bound = attemptedBound
				between = failingBetween
			}
			if err := scan(bound, between); err != nil {
				return err
			}
		}
		if f.states.Outcomes == 0 {
			return nil
		}
		if merged.Next != nil && merged.Next.Compare(f.floor) > 0 {
			// The jobs below the position at which the first scan stopped belong to a later page.
			below := *f
			below.floor = *merged.Next
			f = &below
		}
		return scan(finishedBound, finishedBetween)
	})
	if err != nil {
		return nil, err
	}
	merged.Cut(size)
	found := &foundJobs{rows: merged.Rows}
	if merged.Next != nil {
		found.token = paging.Token(*merged.Next)
		found.searchedBackTo = uid.Time(merged.Next.ID)
	}
	return found, nil
}

// The functions named ...Bound and ...Between are the two halves of a paging.Search. There is a
// pair for the open jobs, for the open jobs that have had an attempt, and for the ended jobs.

func openBound(ctx context.Context, q *db.Queries, from paging.Key, rows int32) (paging.Key, bool, error) {
	low, err := q.OpenJobsBound(ctx, db.OpenJobsBoundParams{WorkflowID: from.ID, Node: from.Node, Rows: rows})
	if err != nil || len(low) == 0 {
		return paging.Key{}, false, err
	}
	return paging.Key{ID: low[0].WorkflowID, Node: low[0].Node}, true, nil
}

func attemptedBound(ctx context.Context, q *db.Queries, from paging.Key, rows int32) (paging.Key, bool, error) {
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

func attemptedBetween(q *db.Queries, f *jobFilter) func(context.Context, paging.Key, paging.Key, int) ([]jobRow, error) {
	return func(ctx context.Context, from, low paging.Key, limit int) ([]jobRow, error) {
		rows, err := q.JobsAgainBetween(ctx, db.JobsAgainBetweenParams{
			WorkflowID:    from.ID,
			Node:          from.Node,
			LowWorkflowID: low.ID,
			LowNode:       low.Node,
			AnyRoute:      f.anyRoute,
			Routes:        f.routes,
			AnyBatch:      f.batch < 0,
			Batch:         f.batch,
			Name:          f.name,
			Tag:           []byte(f.tag),
			Lane:          f.laneHint,
			Args:          f.argsHint,
			Now:           tables.TimeParam(f.now),
			MaxRows:       int32(limit),
		})
		converted := make([]jobRow, len(rows))
		for i, r := range rows {
			converted[i] = jobRow(r)
		}
		return converted, err
	}
}

func openBetween(q *db.Queries, f *jobFilter) func(context.Context, paging.Key, paging.Key, int) ([]jobRow, error) {
	return func(ctx context.Context, from, low paging.Key, limit int) ([]jobRow, error) {
		rows, err := q.OpenJobsBetween(ctx, db.OpenJobsBetweenParams{
			WorkflowID:    from.ID,
			Node:          from.Node,
			LowWorkflowID: low.ID,
			LowNode:       low.Node,
			AnyRoute:      f.anyRoute,
			Routes:        f.routes,
			AnyBatch:      f.batch < 0,
			Batch:         f.batch,
			Name:          f.name,
			Tag:           []byte(f.tag),
			Lane:          f.laneHint,
			Args:          f.argsHint,
			Blocked:       f.states.Blocked,
			Available:     f.states.Available || f.states.Running,
			Scheduled:     f.states.Scheduled || f.states.Running,
			Retryable:     f.states.Retryable || f.states.Running,
			Now:           tables.TimeParam(f.now),
			MaxRows:       int32(limit),
		})
		converted := make([]jobRow, len(rows))
		for i, r := range rows {
			converted[i] = jobRow(r)
		}
		return converted, err
	}
}

func finishedBetween(q *db.Queries, f *jobFilter) func(context.Context, paging.Key, paging.Key, int) ([]jobRow, error) {
	return func(ctx context.Context, from, low paging.Key, limit int) ([]jobRow, error) {
		rows, err := q.FinishedJobsBetween(ctx, db.FinishedJobsBetweenParams{
			WorkflowID:    from.ID,
			Node:          from.Node,
			LowWorkflowID: low.ID,
			LowNode:       low.Node,
			AnyRoute:      f.anyRoute,
			Routes:        f.routes,
			AnyBatch:      f.batch < 0,
			Batch:         f.batch,
			Name:          f.name,
			Tag:           []byte(f.tag),
			Lane:          f.laneHint,
			Args:          f.argsHint,
			Errors:        f.errorPatterns,
			Outcomes:      f.states.Outcomes,
			EndedFrom:     timeOrInfinity(cmp.Or(f.endedFrom, f.openAt), pgtype.NegativeInfinity),
			EndedTo:       timeOrInfinity(f.endedTo, pgtype.Infinity),
			MaxRows:       int32(limit),
		})
		converted := make([]jobRow, len(rows))
		for i, r := range rows {
			converted[i] = jobRow(r)
		}
		return converted, err
	}
}

// findByEnd finds jobs that did not succeed, the one that ended last first. It searches the index
// once for each outcome, and merges the results.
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
		at = paging.EndKey{At: laterOf(*f.endedTo, floor.At)}
	}
	merged := paging.Merger[jobRow, paging.EndKey]{Position: rowEndKey, Compare: paging.EndKey.Compare}
	err = v.inSnapshot(ctx, func(q *db.Queries) error {
		for _, outcome := range []dag.Outcome{dag.Failed, dag.Cancelled, dag.Skipped} {
			if f.states.Outcomes&int32(outcome) == 0 {
				continue
			}
			walk := paging.Search[jobRow, paging.EndKey]{
				Bound:    unsuccessfulBound(q, f, outcome, floor),
				Between:  unsuccessfulBetween(q, f, outcome),
				Keep:     func(r *jobRow) bool { return f.matches(v, r) },
				Position: rowEndKey,
			}
			rows, next, err := walk.Scan(ctx, at, size, f.deadline)
			if err != nil {
				return err
			}
			merged.Add(rows, next)
			if merged.Next != nil {
				floor = *merged.Next // the jobs below it belong to a later page
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	merged.Cut(size)
	found := &foundJobs{rows: merged.Rows}
	if merged.Next != nil {
		found.token = paging.EndToken(*merged.Next)
		found.searchedBackTo = merged.Next.At
	}
	return found, nil
}

// timeOrInfinity returns a time as a parameter of a query, or the given infinity if at is nil.
func timeOrInfinity(at *time.Time, infinity pgtype.InfinityModifier) pgtype.Timestamptz {
	if at == nil {
		return pgtype.Timestamptz{InfinityModifier: infinity, Valid: true}
	}
	return tables.TimeParam(*at)
}

func rowEndKey(r *jobRow) paging.EndKey { return paging.EndKey{At: r.FinishedAt.Time, Key: rowKey(r)} }

func unsuccessfulBound(q *db.Queries, f *jobFilter, outcome dag.Outcome, floor paging.EndKey) func(context.Context, paging.EndKey, int32) (paging.EndKey, bool, error) {
	return func(ctx context.Context, from paging.EndKey, step int32) (paging.EndKey, bool, error) {
		rows, err := q.EndedOtherBound(ctx, db.EndedOtherBoundParams{
			Outcome:    int16(outcome),
			FinishedAt: tables.TimeParam(from.At),
			WorkflowID: from.ID,
			Node:       from.Node,
			FirstID:    f.floor.ID,
			LastID:     f.top.ID,
			Rows:       step,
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

func unsuccessfulBetween(q *db.Queries, f *jobFilter, outcome dag.Outcome) func(context.Context, paging.EndKey, paging.EndKey, int) ([]jobRow, error) {
	return func(ctx context.Context, from, low paging.EndKey, limit int) ([]jobRow, error) {
		rows, err := q.EndedOtherBetween(ctx, db.EndedOtherBetweenParams{
			Outcome:       int16(outcome),
			FinishedAt:    tables.TimeParam(from.At),
			WorkflowID:    from.ID,
			Node:          from.Node,
			LowFinishedAt: tables.TimeParam(low.At),
			LowWorkflowID: low.ID,
			LowNode:       low.Node,
			FirstID:       f.floor.ID,
			LastID:        f.top.ID,
			AnyRoute:      f.anyRoute,
			Routes:        f.routes,
			Name:          f.name,
			Tag:           []byte(f.tag),
			Lane:          f.laneHint,
			Args:          f.argsHint,
			Errors:        f.errorPatterns,
			MaxRows:       int32(limit),
		})
		converted := make([]jobRow, len(rows))
		for i, r := range rows {
			converted[i] = jobRow(r)
		}
		return converted, err
	}
}

// JobsByID returns jobs without their arguments, results and attempts. It leaves out ids that do not exist.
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
	rows, err := readJobRows(ctx, v.readDB, keys)
	if err != nil {
		return nil, fmt.Errorf("read jobs: %w", err)
	}
	for k, row := range rows {
		jobs[uid.Job{Workflow: k.ID, Node: k.Node}], err = v.jobFromRow(ctx, row, now)
		if err != nil {
			return nil, err
		}
	}
	return jobs, nil
}

// showWorkflows fills in the names of the jobs' workflows, the unique keys of both, and the live
// runs of flows that have continued. rows[i] is the row of jobs[i].
func (v *Views) showWorkflows(ctx context.Context, rows []jobRow, jobs []*heddlev1.Job) error {
	ids := make([]uid.Workflow, len(rows))
	keys := uniqueKeyFields{}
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
	return errors.Join(err, keys.fill(ctx, v.readDB), v.showLiveRuns(ctx, rows, jobs))
}

// workflowNames returns the names and flags of workflows. The ids of lone jobs have none, and are left out.
func (v *Views) workflowNames(ctx context.Context, ids []uid.Workflow) (map[uid.Workflow]db.WorkflowNamesRow, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	found, err := v.readDB.WorkflowNames(ctx, slices.Compact(slices.Clone(ids)))
	names := make(map[uid.Workflow]db.WorkflowNamesRow, len(found))
	for _, w := range found {
		names[w.ID] = w
	}
	return names, err
}
