package views

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/resource"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// A response has defaultGroups groups, unless the request asks for another number up to maxGroups.
	defaultGroups = 50
	maxGroups     = 500
	// maxGroupedRows bounds the rows that are read to make the groups, and groupingPageSize those of one read.
	maxGroupedRows   = 10_000
	groupingPageSize = 1_000
)

func groupLimit(asked int32) (int, error) {
	switch {
	case asked == 0:
		return defaultGroups, nil
	case asked < 0 || asked > maxGroups:
		return 0, tables.Invalid("limit is %d, must be 1 to %d", asked, maxGroups)
	}
	return int(asked), nil
}

// Failures groups by kind and cause the jobs that have failed, for good or in their last attempt.
// It leaves out those that flows have handled. The largest group comes first. It reads the latest
// failures first, and stops when its budget of time or rows is spent.
func (v *Views) Failures(ctx context.Context, req *heddlev1.StatsServiceFailuresRequest) (*heddlev1.StatsServiceFailuresResponse, error) {
	limit, err := groupLimit(req.GetLimit())
	if err != nil {
		return nil, err
	}
	f := jobFilter{anyRoute: true, takesWaitsInScope: true, top: paging.LastKey}
	if err := f.narrowToRoutes(ctx, v, routeNames{queue: req.GetQueue(), kind: req.GetKind()}); err != nil {
		return nil, err
	}
	resp := &heddlev1.StatsServiceFailuresResponse{}
	if f.matchesNothing {
		return resp, nil
	}
	found, err := v.readFailures(ctx, &f)
	if err != nil {
		return nil, fmt.Errorf("failures: %w", err)
	}
	causes, err := v.groupByCause(ctx, found)
	if err != nil {
		return nil, fmt.Errorf("failures: %w", err)
	}
	if back := laterOf(found.failedSearchedTo, found.retryingSearchedTo); !back.IsZero() {
		resp.SearchedBackTo = tables.ProtoTime(back)
	}
	resp.Groups = mostFrequent(causes)[:min(limit, len(causes))]
	return resp, nil
}

// mostFrequent returns the groups of causes, the largest first.
func mostFrequent(causes []*cause) []*heddlev1.FailureGroup {
	groups := make([]*heddlev1.FailureGroup, len(causes))
	for i, c := range causes {
		groups[i] = c.FailureGroup
	}
	slices.SortFunc(groups, func(a, b *heddlev1.FailureGroup) int {
		return cmp.Or(cmp.Compare(b.Jobs.N, a.Jobs.N), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Error, b.Error))
	})
	return groups
}

// failure is a job that has failed, for good or in its last attempt.
type failure struct {
	job         uid.Job
	route       int32
	key, error  string
	first, last time.Time  // when the job failed first, and when last
	attempts    int16      // how many it has had so far; 0 if it has failed for good
	due         bool       // its next attempt is due
	stuck       bool       // it is a stuck flow
	node        nestedNode // set only if it has failed for good
	hasOpenMark bool       // it is a flow with an open mark, or lies inside one
	isOnHold    bool       // it, or a batch around it, holds back the rest of an open workflow
	isTolerated bool       // see package tolerance
	isUndone    bool       // it is a flow that has undone its work

	isInFailedRun bool      // the overview lists its run
	isResolved    bool      // see the query ResolvedAmong
	holders       []uid.Job // the nodes because of which isOnHold is set
}

// failures is the result of one search for failures.
type failures struct {
	all []failure
	// around has the batches and flows around those that have failed for good.
	around containers
	// batches has the counters of those that are batches, and of the roots.
	batches map[uid.Job]*countedBatch
	// resolved is how many failures applyDecisions has removed.
	resolved int64
	// keepsResolvedOnHold makes applyDecisions keep the resolved failures whose runs are still on hold for them.
	keepsResolvedOnHold bool
	// groupsToleratedApart keeps tolerated failures and others with the same error in separate groups.
	groupsToleratedApart bool
	// mayHaveMoreHarmless is set if the search may have skipped tolerated failures and compensated flows.
	mayHaveMoreHarmless bool
	// skippedRoutes are the routes whose jobs in backoff were not all read.
	skippedRoutes []int32
	// mayHaveMoreUntolerated is set if the search in one run may have missed failures that are not tolerated.
	mayHaveMoreUntolerated bool
	// failedSearchedTo is the end time at which the search for jobs that have failed for good stopped.
	// retryingSearchedTo is the creation time at which the search for the others stopped. Each is zero
	// if its search has read all jobs.
	failedSearchedTo, retryingSearchedTo time.Time
}

// readFailures reads the jobs that have failed for good and those that will be retried. It reads
// both in one snapshot, each with a budget of its own.
func (v *Views) readFailures(ctx context.Context, f *jobFilter) (*failures, error) {
	found := &failures{}
	err := v.inSnapshot(ctx, func(q *db.Queries) error {
		if err := found.addFailed(ctx, q, f); err != nil {
			return err
		}
		if err := found.dropHandled(ctx, q, f.anyRoute); err != nil {
			return err
		}
		return found.addRetrying(ctx, q, f)
	})
	if err != nil {
		return nil, err
	}
	found.all, err = withoutForeignWaits(ctx, v, found.all, func(f *failure) (uid.Workflow, int32) { return f.job.Workflow, f.route })
	return found, err
}

func (fs *failures) addFailed(ctx context.Context, q *db.Queries, f *jobFilter) error {
	search := paging.Search[db.FailedErrorsRow, paging.EndKey]{
		Bound: unsuccessfulBound(q, f, dag.Failed, paging.EndKey{At: time.Unix(0, 0)}),
		Between: func(ctx context.Context, from, low paging.EndKey, limit int) ([]db.FailedErrorsRow, error) {
			params := failedErrorsOf(f)
			params.FinishedAt, params.WorkflowID, params.Node = tables.TimeParam(from.At), from.ID, from.Node
			params.LowFinishedAt, params.LowWorkflowID, params.LowNode = tables.TimeParam(low.At), low.ID, low.Node
			params.MaxRows = int32(limit)
			return q.FailedErrors(ctx, params)
		},
		Position: positionOfFailed,
	}
	rows, next, err := search.Scan(ctx, paging.LastEnd, maxGroupedRows, time.Now().Add(paging.Budget))
	for i := range rows {
		fs.all = append(fs.all, failureOfFailed(&rows[i]))
	}
	if next != nil {
		fs.failedSearchedTo = next.At
	}
	return err
}

// failedErrorsOf returns the parameters that select all failed jobs in the routes of a filter.
func failedErrorsOf(f *jobFilter) db.FailedErrorsParams {
	return db.FailedErrorsParams{AnyRoute: f.anyRoute, Routes: f.routes, LastID: paging.LastKey.ID, LastNode: maxNode, LowFinishedAt: tables.TimeParam(time.Unix(0, 0))}
}

func positionOfFailed(r *db.FailedErrorsRow) paging.EndKey {
	return paging.EndKey{At: r.FinishedAt.Time, Key: paging.Key{ID: r.WorkflowID, Node: r.Node}}
}

func failureOfFailed(r *db.FailedErrorsRow) failure {
	return failure{
		job:   uid.Job{Workflow: r.WorkflowID, Node: r.Node},
		route: r.Route,
		key:   r.Key,
		error: r.Error,
		first: r.FinishedAt.Time,
		last:  r.FinishedAt.Time,
		node:  nestedNode{container: r.Batch, flags: r.Flags, outcome: dag.Failed},
	}
}

func failureOfRetrying(r *db.RetryingErrorsRow) failure {
	return failure{
		job:      uid.Job{Workflow: r.WorkflowID, Node: r.Node},
		route:    r.Route,
		key:      r.Key,
		error:    r.Error,
		first:    r.Since.Time,
		last:     r.FinishedAt.Time,
		attempts: r.Attempt,
		due:      r.Due,
		stuck:    r.Stuck,
	}
}

func (fs *failures) addRetrying(ctx context.Context, q *db.Queries, f *jobFilter) error {
	search := paging.Search[db.RetryingErrorsRow, paging.Key]{
		Bound: f.boundAboveFloor(q, attemptedBound),
		Between: func(ctx context.Context, from, low paging.Key, limit int) ([]db.RetryingErrorsRow, error) {
			return q.RetryingErrors(ctx, db.RetryingErrorsParams{
				WorkflowID:    from.ID,
				Node:          from.Node,
				LowWorkflowID: low.ID,
				LowNode:       low.Node,
				AnyRoute:      f.anyRoute,
				Routes:        f.routes,
				ChunkRows:     paging.MaxChunkRows,
				MaxRows:       int32(limit),
			})
		},
		Keep:     func(r *db.RetryingErrorsRow) bool { return r.Failed },
		Position: func(r *db.RetryingErrorsRow) paging.Key { return paging.Key{ID: r.WorkflowID, Node: r.Node} },
	}
	rows, next, err := search.Scan(ctx, paging.LastKey, maxGroupedRows, time.Now().Add(paging.Budget))
	for i := range rows {
		fs.all = append(fs.all, failureOfRetrying(&rows[i]))
	}
	if next != nil {
		fs.retryingSearchedTo = uid.Time(next.ID)
	}
	return err
}

// causeGap is the pause between two failures from which on their cause counts as a new occurrence.
const causeGap = time.Hour

// cause is a group of failures with the same kind and, apart from details such as ids, the same error.
type cause struct {
	*heddlev1.FailureGroup
	began          time.Time             // the first failure after the last long pause
	earliest       *failure              // the first job since then that has failed permanently
	repeated       bool                  // a job has failed permanently, or more than once
	waitsForPerson bool                  // one of the failures has left a flow with an open mark, or is on hold
	heldRuns       map[uid.Workflow]bool // the runs that its failures hold
	inFailedRuns   int64                 // how many of the jobs are in runs that the overview lists
	firstEnd       time.Time             // when the first of the jobs failed permanently; zero if none has
	lastEnd        time.Time             // when the last of them did
	hasResolved    bool                  // some of the jobs are resolved, but still on hold
	undone         int64                 // how many of the jobs are flows that have undone their work
}

// groupByCause groups failures by kind and error. The cause with the latest failure comes first.
func (v *Views) groupByCause(ctx context.Context, found *failures) ([]*cause, error) {
	slices.SortStableFunc(found.all, func(a, b failure) int { return b.last.Compare(a.last) })
	var causes []*cause
	type causeKey struct {
		kind, error string
		isTolerated bool
	}
	byKey := map[causeKey]*cause{}
	for _, f := range found.all {
		route, err := v.writer.Route(ctx, f.route)
		if err != nil {
			return nil, err
		}
		if !isWaitRoute(f.route) && !scopeOf(ctx).HasQueue(route.Queue) {
			continue
		}
		key := causeKey{kind: route.Kind, error: tables.ErrorGroup(f.error), isTolerated: f.isTolerated && found.groupsToleratedApart}
		uses := resource.Unpack(f.key).Uses
		c := byKey[key]
		if c == nil {
			c = &cause{began: f.first, heldRuns: map[uid.Workflow]bool{}, FailureGroup: &heddlev1.FailureGroup{
				Kind:    key.kind,
				Error:   key.error,
				Jobs:    &heddlev1.Count{},
				First:   tables.ProtoTime(f.first),
				Last:    tables.ProtoTime(f.last),
				Example: f.job.String(),
				Uses:    uses,

				CommonError:  firstLine(f.error),
				ExampleError: firstLine(f.error),
			}}
			byKey[key] = c
			causes = append(causes, c)
		}
		c.add(&f, uses)
		c.Jobs.More = c.Jobs.More || found.mayHaveMoreLike(&f)
	}
	return causes, nil
}

// mayHaveMoreLike reports whether the search that found a failure has stopped before its end.
func (fs *failures) mayHaveMoreLike(f *failure) bool {
	if f.attempts == 0 {
		return !fs.failedSearchedTo.IsZero() || (f.isTolerated || f.isUndone) && fs.mayHaveMoreHarmless
	}
	return !fs.retryingSearchedTo.IsZero() || slices.Contains(fs.skippedRoutes, f.route)
}

// add counts a failure whose job uses the given resources. Failures must be added newest first.
func (c *cause) add(f *failure, uses []string) {
	c.Jobs.N++
	if f.attempts > 0 {
		c.Retrying++
	}
	if f.due {
		c.Due++
	}
	if f.isUndone {
		c.undone++
	}
	if f.isTolerated {
		c.Tolerated++
	}
	if firstLine(f.error) != c.GetCommonError() {
		c.CommonError = ""
	}
	if f.node.outcome == dag.Failed {
		c.firstEnd, c.lastEnd = f.last, laterOf(c.lastEnd, f.last)
	}
	c.waitsForPerson = c.waitsForPerson || f.hasOpenMark || f.isOnHold
	if f.isOnHold {
		c.heldRuns[f.job.Workflow] = true
	}
	if f.isInFailedRun {
		c.inFailedRuns++
	}
	c.hasResolved = c.hasResolved || f.isResolved
	c.repeated = c.repeated || f.attempts != 1
	c.Uses = slices.DeleteFunc(c.Uses, func(name string) bool { return !slices.Contains(uses, name) }) // what all jobs use
	if f.first.Before(c.First.AsTime()) {
		c.First = tables.ProtoTime(f.first)
	}
	if f.first.Before(c.began) && c.began.Sub(f.last) < causeGap {
		c.began = f.first
	}
	if f.attempts == 0 && c.began.Sub(f.last) < causeGap {
		c.earliest = f
	}
}

// setFilter gives a cause the filter that selects its permanently failed jobs. part has the conditions of the
// search that found them, and may be nil. Resolved jobs must not have been counted.
func (c *cause) setFilter(part *heddlev1.JobFilter) {
	if c.lastEnd.IsZero() || strings.TrimSpace(c.GetError()) == "" {
		return
	}
	c.Filter = &heddlev1.JobFilter{States: []heddlev1.State{heddlev1.State_STATE_FAILED}, Kind: new(c.GetKind()), ErrorGroup: new(c.GetError()), Resolved: new(false)}
	if c.hasResolved {
		c.Filter.Resolved = nil
	}
	if part != nil {
		proto.Merge(c.Filter, part)
	}
	if !c.GetJobs().GetMore() { // otherwise the count is only a lower bound, and is shown as one
		c.Filter.EndedFrom, c.Filter.EndedTo = tables.ProtoTime(c.firstEnd), tables.ProtoTime(c.lastEnd.Add(time.Microsecond))
	}
}

// backdateCauses moves the beginning of each cause back to the first attempt of its earliest job
// that failed with the same error. Until then, only the last attempt of that job was known.
func (v *Views) backdateCauses(ctx context.Context, causes []*cause) error {
	var params db.FirstFailuresParams
	var asked []*cause
	for _, c := range causes {
		if f := c.earliest; f != nil && !f.isTolerated && len(asked) < maxGroups {
			params.Ids = append(params.Ids, f.job.Workflow)
			params.Nodes = append(params.Nodes, f.job.Node)
			params.Errors = append(params.Errors, f.error)
			asked = append(asked, c)
		}
	}
	if len(asked) == 0 {
		return nil
	}
	params.First, params.Last = tables.BoundsOf(params.Ids)
	rows, err := v.readDB.FirstFailures(ctx, params)
	for _, r := range rows {
		if c := asked[r.Ord-1]; r.Since.Time.Before(c.began) {
			c.began = r.Since.Time
		}
	}
	return err
}
