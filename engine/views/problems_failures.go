package views

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/thresholds"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// failureSearch finds the failures for the overview. Tolerated failures and compensated flows count towards none of its
// limits. After the first page, Postgres skips such flows, and the ordinary jobs in the tolerant batches that were found.
//
// It first reads the recent failures, newest first. If there are older ones, it continues from the runs that have not
// succeeded, and with the standalone jobs. It therefore returns no old failures of runs that have succeeded.
type failureSearch struct {
	v      *Views
	limits *thresholds.Problems
	filter *jobFilter
	// narrow reads the containers of a page of failures, and then removes those that the search is not about.
	narrow func(context.Context, *failures) error
	// recentFrom is the time before which a failure is ongoing only if it waits for a person.
	recentFrom time.Time
	// undoneBefore is the time before which a compensated flow is not a problem.
	undoneBefore time.Time
	deadline     time.Time // of the present stage

	failed failures
	isRead map[uid.Job]bool
	// tolerant has the results of tolerantAmong.
	tolerant map[uid.Job]bool
	// counted is how many failures the present stage has kept that are not tolerated.
	counted int
}

func (v *Views) newFailureSearch(filter *jobFilter) *failureSearch {
	return &failureSearch{v: v, limits: &v.thresholds.Problems, filter: filter, isRead: map[uid.Job]bool{}, tolerant: map[uid.Job]bool{}}
}

// newProblemSearch returns a search for the failures that the overview lists.
func (v *Views) newProblemSearch() *failureSearch {
	s := v.newFailureSearch(&jobFilter{anyRoute: true, takesWaitsInScope: true, top: paging.LastKey})
	s.narrow = func(ctx context.Context, page *failures) error {
		page.keepsResolvedOnHold = true
		return page.dropHandled(ctx, v.readDB, s.filter.anyRoute)
	}
	return s
}

// searchFailures returns the failed jobs that still matter, and the jobs in backoff. It records in found what it has not read.
func (v *Views) searchFailures(ctx context.Context, found *model.Problems) (*failures, error) {
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	s := v.newProblemSearch()
	s.recentFrom, s.undoneBefore = found.At.Add(-model.OngoingWithoutSuccess), found.At.Add(-ongoingAfterFailure)
	if err := s.filter.narrowToScope(ctx, v); err != nil {
		return nil, err
	}
	if err := s.readFailed(ctx, found); err != nil {
		return nil, err
	}
	found.FailuresUnreadUntil = s.failed.failedSearchedTo
	if err := s.readBackoff(ctx, found); err != nil {
		return nil, err
	}
	s.failed.all, err = withoutForeignWaits(ctx, v, s.failed.all, func(f *failure) (uid.Workflow, int32) { return f.job.Workflow, f.route })
	return &s.failed, err
}

func (s *failureSearch) beginStage() {
	s.counted, s.deadline = 0, time.Now().Add(s.limits.FailureSearchTime)
}

func (s *failureSearch) timeIsOver() bool { return !time.Now().Before(s.deadline) }

// noteUnread records that failures up to a time may be missing.
func (s *failureSearch) noteUnread(until time.Time) {
	s.failed.failedSearchedTo = laterOf(s.failed.failedSearchedTo, until)
}

func (s *failureSearch) readFailed(ctx context.Context, found *model.Problems) error {
	s.beginStage()
	position := paging.LastEnd
	all := failedErrorsOf(s.filter)
	if more, err := s.readPage(ctx, all, &position); err != nil || !more { // most databases need only this page
		return err
	}
	s.failed.mayHaveMoreHarmless = true
	recent := all
	recent.LowFinishedAt = tables.TimeParam(s.recentFrom)
	hasAllRecent, err := s.readPages(ctx, recent, &position, s.limits.MaxFailures)
	if err != nil {
		return err
	}
	if hasAllRecent {
		if position.At.After(s.recentFrom) {
			position = paging.EndKey{At: s.recentFrom}
		}
		standalone, from := all, position
		standalone.LastNode = 1
		if _, err := s.readPages(ctx, standalone, &from, s.limits.MaxFailures); err != nil {
			return err
		}
	}
	runs, err := s.v.readDB.RunsWithFailures(ctx, db.RunsWithFailuresParams{
		CreatedBy: tables.TimeParam(position.At), WithFailedFlows: hasAllRecent, MaxRows: int32(s.limits.MaxUnsuccessfulRuns + 1),
	})
	if err != nil {
		return err
	}
	for _, mayNeedPerson := range []bool{true, false} {
		group := slices.DeleteFunc(slices.Clone(runs), func(r db.RunsWithFailuresRow) bool { return r.MayNeedPerson != mayNeedPerson })
		hasAll, err := s.readRuns(ctx, group, position)
		if err != nil {
			return err
		}
		if hasAll && len(group) <= s.limits.MaxUnsuccessfulRuns {
			continue
		}
		s.noteUnread(position.At)
		if mayNeedPerson {
			found.MarkUnread(heddlev1.ProblemType_PROBLEM_TYPE_FAILURES)
		}
	}
	return nil
}

// readRuns reads the failures of some runs before a position, and reports whether it has read them all. Each large run gets at
// least one page, so that the failures of one run do not hide the other runs.
func (s *failureSearch) readRuns(ctx context.Context, runs []db.RunsWithFailuresRow, before paging.EndKey) (hasAll bool, err error) {
	s.beginStage()
	hasAll = true
	var small []uid.Workflow
	for _, run := range runs {
		if run.Nodes <= s.limits.SmallRunNodes {
			small = append(small, run.ID)
		}
	}
	for ids := range slices.Chunk(small, max(1, s.limits.FailurePage/10)) {
		if s.timeIsOver() || s.counted > s.limits.MaxFailures {
			hasAll = false
			break
		}
		params := db.FailedErrorsOfRunsParams{Ids: ids, AnyRoute: s.filter.anyRoute, Routes: s.filter.routes, EndedBy: tables.TimeParam(before.At)}
		params.First, params.Last = tables.BoundsOf(ids)
		rows, err := s.v.readDB.FailedErrorsOfRuns(ctx, params)
		if err != nil {
			return false, err
		}
		page := make([]db.FailedErrorsRow, len(rows))
		for i, r := range rows {
			page[i] = db.FailedErrorsRow(r)
		}
		if _, err := s.add(ctx, page); err != nil {
			return false, err
		}
	}
	for _, run := range runs {
		if run.Nodes <= s.limits.SmallRunNodes {
			continue
		}
		if s.timeIsOver() {
			return false, nil
		}
		params, from := failedErrorsOf(s.filter), before
		params.FirstID, params.LastID = run.ID, run.ID
		hasRun, err := s.readPages(ctx, params, &from, max(s.limits.MaxFailures, s.counted))
		if err != nil {
			return false, err
		}
		hasAll = hasAll && hasRun
	}
	return hasAll, nil
}

// readPages reads on from a position until the stage has counted more than maxCounted failures, or its time is over.
// It reports whether it has reached the end.
func (s *failureSearch) readPages(ctx context.Context, params db.FailedErrorsParams, position *paging.EndKey, maxCounted int) (bool, error) {
	for s.counted <= maxCounted && !s.timeIsOver() {
		if more, err := s.readPage(ctx, params, position); err != nil || !more {
			return true, err
		}
	}
	s.noteUnread(position.At)
	return false, nil
}

// readPage reads the failures that follow a position, and advances that position.
func (s *failureSearch) readPage(ctx context.Context, params db.FailedErrorsParams, position *paging.EndKey) (more bool, err error) {
	params.FinishedAt, params.WorkflowID, params.Node = tables.TimeParam(position.At), position.ID, position.Node
	params.MaxRows = int32(s.limits.FailurePage)
	for batch, mayBranch := range s.tolerant {
		params.TolerantIds, params.TolerantBatches = append(params.TolerantIds, batch.Workflow), append(params.TolerantBatches, batch.Node)
		params.TolerantMayBranch = append(params.TolerantMayBranch, mayBranch)
	}
	if len(s.tolerant) > 0 {
		params.First, params.Last = tables.BoundsOf(params.TolerantIds)
	}
	if s.failed.mayHaveMoreHarmless {
		params.UndoneBefore = tables.TimeParam(s.undoneBefore)
	}
	rows, err := s.v.readDB.FailedErrors(ctx, params)
	if err != nil || len(rows) == 0 {
		return false, err
	}
	*position = positionOfFailed(&rows[len(rows)-1])
	around, err := s.add(ctx, rows)
	if err != nil || len(rows) < s.limits.FailurePage {
		return false, err
	}
	return true, s.findTolerantBatches(ctx, rows, around)
}

// findTolerantBatches examines the batches and roots that contain several of the failed jobs, at any depth.
func (s *failureSearch) findTolerantBatches(ctx context.Context, rows []db.FailedErrorsRow, around containers) error {
	var batches []uid.Job
	failuresIn := map[uid.Job]int{}
	for i := range rows {
		id := uid.Job{Workflow: rows[i].WorkflowID, Node: rows[i].Batch}
		for inside := true; inside; id.Node = around[id].container {
			failuresIn[id]++
			if _, isKnown := s.tolerant[id]; !isKnown && failuresIn[id] == 2 {
				batches = append(batches, id)
			}
			_, inside = around[id]
		}
	}
	tolerant, err := tolerantAmong(ctx, s.v.readDB, batches)
	maps.Copy(s.tolerant, tolerant)
	return err
}

// add keeps those of some failed jobs that still matter. It returns the batches and flows around all of them.
func (s *failureSearch) add(ctx context.Context, rows []db.FailedErrorsRow) (containers, error) {
	page := &failures{}
	for i := range rows {
		if f := failureOfFailed(&rows[i]); !s.isRead[f.job] {
			s.isRead[f.job] = true
			page.all = append(page.all, f)
		}
	}
	if err := s.narrow(ctx, page); err != nil {
		return nil, err
	}
	if err := page.applyDecisions(ctx, s.v.readDB); err != nil {
		return nil, err
	}
	s.failed.resolved += page.resolved
	for _, f := range page.all {
		root := page.rootOf(&f)
		isSettled := root != nil && root.Outcome == dag.Succeeded && f.last.Before(s.recentFrom) && !f.hasOpenMark
		if f.isTolerated || !isSettled {
			s.failed.all = append(s.failed.all, f)
		}
		if isHarmless := f.isTolerated || f.isUndone && f.last.Before(s.undoneBefore); !isHarmless && !isSettled {
			s.counted++
		}
	}
	return page.around, nil
}

// readBackoff reads the jobs whose last attempts have failed. Once it has read MaxFailures jobs, it skips the routes that
// have filled a page, so that the outage of one kind does not hide those of others.
func (s *failureSearch) readBackoff(ctx context.Context, found *model.Problems) error {
	s.beginStage()
	page := int32(s.limits.FailurePage)
	params := db.RetryingErrorsParams{WorkflowID: paging.LastKey.ID, Node: paging.LastKey.Node, AnyRoute: true, ChunkRows: page, MaxRows: page}
	if !s.filter.anyRoute {
		var err error
		params.SkippedRoutes, err = s.v.routesWhere(ctx, func(r dispatch.Route) bool { return !s.filter.allowsRoute(r.ID) })
		if err != nil {
			return err
		}
	}
	jobsOfRoute := map[int32]int32{}
	for {
		rows, err := s.v.readDB.RetryingErrors(ctx, params)
		for i := range rows {
			if rows[i].Failed {
				s.failed.all = append(s.failed.all, failureOfRetrying(&rows[i]))
			}
			jobsOfRoute[rows[i].Route]++
			params.WorkflowID, params.Node = rows[i].WorkflowID, rows[i].Node
		}
		if err != nil || len(rows) < int(page) {
			return err
		}
		if s.timeIsOver() {
			s.failed.retryingSearchedTo = uid.Time(params.WorkflowID)
			found.MarkUnread(heddlev1.ProblemType_PROBLEM_TYPE_FAILURES)
			return nil
		}
		s.counted += len(rows)
		for id, jobs := range jobsOfRoute {
			if s.counted < s.limits.MaxFailures || jobs < page {
				continue
			}
			route, err := s.v.writer.Route(ctx, id)
			if err != nil {
				return err
			}
			delete(jobsOfRoute, id)
			params.SkippedRoutes = append(params.SkippedRoutes, id)
			s.failed.skippedRoutes = append(s.failed.skippedRoutes, id)
			found.KindsWithUnreadBackoff = append(found.KindsWithUnreadBackoff, route.Kind)
		}
	}
}
