package views

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/resource"
	"github.com/heddle-io/heddle/internal/uid"
)

// Groups of an answer, and the rows that making them may read.
const (
	defaultGroups = 50
	mostGroups    = 500
	groupedRows   = 10_000
	groupedStep   = 1_000
)

func groupLimit(asked int32) (int, error) {
	switch {
	case asked == 0:
		return defaultGroups, nil
	case asked < 0 || asked > mostGroups:
		return 0, tables.Invalid("limit is %d, must be 1 to %d", asked, mostGroups)
	}
	return int(asked), nil
}

// Failures groups by kind and error the jobs that have failed, for good or in their last attempt.
// Those that flows have handled are left out. The most frequent come first. It reads within a budget that begins at the latest.
func (v *Views) Failures(ctx context.Context, req *heddlev1.StatsServiceFailuresRequest) (*heddlev1.StatsServiceFailuresResponse, error) {
	limit, err := groupLimit(req.GetLimit())
	if err != nil {
		return nil, err
	}
	f := jobFilter{anyRoute: true, top: paging.LastKey}
	if err := f.readRoutes(ctx, v, [2]string{req.GetQueue(), req.GetKind()}); err != nil {
		return nil, err
	}
	resp := &heddlev1.StatsServiceFailuresResponse{}
	if f.nothing {
		return resp, nil
	}
	read, err := v.readFailures(ctx, &f)
	if err != nil {
		return nil, fmt.Errorf("failures: %w", err)
	}
	causes, err := v.causes(ctx, read)
	if err != nil {
		return nil, fmt.Errorf("failures: %w", err)
	}
	if back := later(read.failedBack, read.retryingBack); !back.IsZero() {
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
	first, last time.Time
	attempts    int16  // so far; 0: it has failed for good
	due         bool   // its next attempt
	stuck       bool   // it is a stuck flow
	place       placed // only of one that has failed for good
	owed        bool   // it is or lies in a flow with an open mark
}

// failures is what one look has read.
type failures struct {
	all []failure
	// Where the searches were left, by the end of failed jobs and by the creation of the
	// others. Zero: all were read.
	failedBack, retryingBack time.Time
}

// readFailures reads both sorts as they are at one moment, each within a budget of its own.
func (v *Views) readFailures(ctx context.Context, f *jobFilter) (*failures, error) {
	read := &failures{}
	return read, v.snapshot(ctx, func(q *db.Queries) error {
		if err := read.addFailed(ctx, q, f); err != nil {
			return err
		}
		if err := read.keepCauses(ctx, q, f.anyRoute); err != nil {
			return err
		}
		return read.addRetrying(ctx, q, f)
	})
}

func (read *failures) addFailed(ctx context.Context, q *db.Queries, f *jobFilter) error {
	search := paging.Search[db.FailedErrorsRow, paging.EndKey]{
		Bound: otherBound(q, f, dag.Failed, paging.EndKey{At: time.Unix(0, 0)}),
		Between: func(ctx context.Context, from, low paging.EndKey, limit int) ([]db.FailedErrorsRow, error) {
			return q.FailedErrors(ctx, db.FailedErrorsParams{
				FinishedAt: tables.TimeParam(from.At), WorkflowID: from.ID, Node: from.Node,
				LowFinishedAt: tables.TimeParam(low.At), LowWorkflowID: low.ID, LowNode: low.Node, AnyRoute: f.anyRoute, Routes: f.routes, MaxRows: int32(limit),
			})
		},
		Position: func(r *db.FailedErrorsRow) paging.EndKey {
			return paging.EndKey{At: r.FinishedAt.Time, Key: paging.Key{ID: r.WorkflowID, Node: r.Node}}
		},
	}
	rows, next, err := search.Back(ctx, paging.LastEnd, groupedRows, time.Now().Add(paging.Budget))
	for _, r := range rows {
		read.all = append(read.all, failure{
			job: uid.Job{Workflow: r.WorkflowID, Node: r.Node}, route: r.Route, key: r.Key, error: r.Error, first: r.FinishedAt.Time, last: r.FinishedAt.Time,
			place: placed{holder: r.Batch, flags: r.Flags, outcome: dag.Failed},
		})
	}
	if next != nil {
		read.failedBack = next.At
	}
	return err
}

func (read *failures) addRetrying(ctx context.Context, q *db.Queries, f *jobFilter) error {
	search := paging.Search[db.RetryingErrorsRow, paging.Key]{
		Bound: f.bounded(q, againBound),
		Between: func(ctx context.Context, from, low paging.Key, limit int) ([]db.RetryingErrorsRow, error) {
			return q.RetryingErrors(ctx, db.RetryingErrorsParams{
				WorkflowID: from.ID, Node: from.Node, LowWorkflowID: low.ID, LowNode: low.Node, AnyRoute: f.anyRoute, Routes: f.routes, MaxRows: int32(limit),
			})
		},
		Position: func(r *db.RetryingErrorsRow) paging.Key { return paging.Key{ID: r.WorkflowID, Node: r.Node} },
	}
	rows, next, err := search.Back(ctx, paging.LastKey, groupedRows, time.Now().Add(paging.Budget))
	for _, r := range rows {
		read.all = append(read.all, failure{
			job: uid.Job{Workflow: r.WorkflowID, Node: r.Node}, route: r.Route, key: r.Key, error: r.Error, first: r.Since.Time, last: r.FinishedAt.Time,
			attempts: r.Attempt, due: r.Due, stuck: r.Stuck,
		})
	}
	if next != nil {
		read.retryingBack = uid.Time(next.ID)
	}
	return err
}

// causeGap is the pause between two failures after which their cause has begun anew.
const causeGap = time.Hour

// cause is a group of failures.
type cause struct {
	*heddlev1.FailureGroup
	began    time.Time // the first failure after the last long pause
	earliest *failure  // of those since then that are for good
	repeated bool      // a job has failed for good, or more than once
	owed     bool      // a flow has left work behind because of it
}

// causes groups failures by kind and error, the one that happened last first.
func (v *Views) causes(ctx context.Context, read *failures) ([]*cause, error) {
	slices.SortStableFunc(read.all, func(a, b failure) int { return b.last.Compare(a.last) })
	var causes []*cause
	byKey := map[[2]string]*cause{}
	for _, f := range read.all {
		route, err := v.writer.Route(ctx, f.route)
		if err != nil {
			return nil, err
		}
		key, uses := [2]string{route.Kind, tables.ErrorGroup(f.error)}, resource.Unpack(f.key).Uses
		c := byKey[key]
		if c == nil {
			c = &cause{began: f.first, FailureGroup: &heddlev1.FailureGroup{
				Kind: key[0], Error: key[1], Jobs: &heddlev1.Count{}, First: tables.ProtoTime(f.first), Last: tables.ProtoTime(f.last), Example: f.job.String(), Uses: uses,
			}}
			byKey[key], causes = c, append(causes, c)
		}
		c.Jobs.N++
		c.Jobs.More = c.Jobs.More || !read.failedBack.IsZero() && f.attempts == 0 || !read.retryingBack.IsZero() && f.attempts > 0
		if f.attempts > 0 {
			c.Retrying++
		}
		if f.due {
			c.Due++
		}
		c.owed = c.owed || f.owed
		c.repeated = c.repeated || f.attempts != 1
		c.Uses = slices.DeleteFunc(c.Uses, func(name string) bool { return !slices.Contains(uses, name) })
		if f.first.Before(c.First.AsTime()) {
			c.First = tables.ProtoTime(f.first)
		}
		if f.first.Before(c.began) && c.began.Sub(f.last) < causeGap {
			c.began = f.first
		}
		if f.attempts == 0 && c.began.Sub(f.last) < causeGap {
			c.earliest = &f
		}
	}
	return causes, nil
}

// traceCauses moves the beginnings of causes back to the earlier attempts of jobs that have failed for good.
func (v *Views) traceCauses(ctx context.Context, causes []*cause) error {
	var ask db.FirstFailuresParams
	var of []*cause
	for _, c := range causes {
		if f := c.earliest; f != nil && len(of) < mostGroups {
			ask.Ids, ask.Nodes, ask.Errors, of = append(ask.Ids, f.job.Workflow), append(ask.Nodes, f.job.Node), append(ask.Errors, f.error), append(of, c)
		}
	}
	if len(of) == 0 {
		return nil
	}
	rows, err := v.rdb.FirstFailures(ctx, ask)
	for _, r := range rows {
		if c := of[r.Ord-1]; r.Since.Time.Before(c.began) {
			c.began = r.Since.Time
		}
	}
	return err
}

// JobGroups counts the jobs that a filter finds, the largest group first, within
// a budget.
func (v *Views) JobGroups(ctx context.Context, req *heddlev1.JobServiceGroupsRequest) (*heddlev1.JobServiceGroupsResponse, error) {
	limit, err := groupLimit(req.GetLimit())
	if err != nil {
		return nil, err
	}
	by := req.GetBy()
	if by != "kind" && by != "queue" && by != "error" && by != "state" && by != "call" {
		return nil, tables.Invalid("by is %q, must be kind, queue, error, state or call", by)
	}
	f, err := v.jobFilter(ctx, &heddlev1.JobServiceListRequest{Filter: req.GetFilter()})
	if err != nil {
		return nil, err
	}
	type groupKey struct{ key, kind string }
	groups := map[groupKey]*heddlev1.JobGroup{}
	resp := &heddlev1.JobServiceGroupsResponse{}
	add := func(row *viewRow) error {
		route, err := v.writer.Route(ctx, row.Route)
		if err != nil {
			return err
		}
		var k groupKey
		switch by {
		case "kind":
			k.key = route.Kind
		case "queue":
			k.key = route.Queue
		case "state":
			k.key = strings.ToLower(strings.TrimPrefix(v.shownState(row, f.now).String(), "STATE_"))
		case "error":
			k = groupKey{tables.ErrorGroup(row.Error), route.Kind}
		case "call":
			k = groupKey{f.calls[rowKey(row)], route.Kind}
		}
		g := groups[k]
		if g == nil {
			g = &heddlev1.JobGroup{Key: k.key, Kind: k.kind, Example: uid.Job{Workflow: row.WorkflowID, Node: row.Node}.String()}
			groups[k] = g
			resp.Groups = append(resp.Groups, g)
		}
		g.Jobs++
		return nil
	}
	if by == "error" {
		f.patterns = append(f.patterns, "_%") // any error
	}
	if by == "call" {
		f.openFlowsOnly, f.calls = true, map[paging.Key]string{}
	}
	var back time.Time
	for _, part := range f.parts() {
		left, err := v.eachOfGroups(ctx, part, add)
		if err != nil {
			return nil, fmt.Errorf("groups of jobs: %w", err)
		}
		back = later(back, left)
	}
	if !back.IsZero() {
		resp.SearchedBackTo = tables.ProtoTime(back)
	}
	slices.SortFunc(resp.Groups, func(a, b *heddlev1.JobGroup) int {
		return cmp.Or(cmp.Compare(b.Jobs, a.Jobs), cmp.Compare(a.Key, b.Key), cmp.Compare(a.Kind, b.Kind))
	})
	resp.Groups = resp.Groups[:min(limit, len(resp.Groups))]
	return resp, nil
}

// parts divides a search for errors into open jobs, those that ended badly, and the others. The
// first two have indexes, so that they are found behind any number of successes.
func (f *jobFilter) parts() []*jobFilter {
	if !f.ofErrors() {
		return []*jobFilter{f}
	}
	open, good := f.states, int32(dag.Succeeded)
	open.Outcomes = 0
	var parts []*jobFilter
	for _, states := range []tables.StateSet{open, {Outcomes: f.states.Outcomes &^ good}, {Outcomes: f.states.Outcomes & good}} {
		if states != (tables.StateSet{}) {
			part := *f
			part.states = states
			parts = append(parts, &part)
		}
	}
	return parts
}

// eachOfGroups reads the jobs of a filter within a budget. It returns where it stopped, or zero if it has read all.
func (v *Views) eachOfGroups(ctx context.Context, f *jobFilter, add func(*viewRow) error) (back time.Time, err error) {
	f.until = time.Now().Add(paging.Budget)
	token := ""
	for read := groupedStep; ; read += groupedStep {
		found, err := v.findJobs(ctx, f, token, groupedStep)
		if err != nil {
			return back, err
		}
		for i := range found.rows {
			if err := add(&found.rows[i]); err != nil {
				return back, err
			}
		}
		token = found.token
		if token == "" {
			return back, nil
		}
		if read >= groupedRows || !time.Now().Before(f.until) {
			return found.back, nil
		}
	}
}
