package views

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/internal/reach"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/resource"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// Lists, counts and operations keep to the scope of the caller in their context. A job is in a scope by its queue and its
// tenant. A workflow, a batch or a wait is in it if all jobs of its run are, and only such runs may be changed.

// scopeOf returns the scope to which the views keep for a caller. It is zero for a submitter, which can only name its own runs.
func scopeOf(ctx context.Context) access.Scope {
	if caller := access.From(ctx); caller.Role.Includes(access.Viewer) {
		return caller.Scope
	}
	return access.Scope{}
}

// runsInScope returns which of the runs lie wholly in the caller's scope.
func (v *Views) runsInScope(ctx context.Context, runs []uid.Workflow) (map[uid.Workflow]bool, error) {
	scope := scopeOf(ctx)
	by := &model.Restriction{Caller: access.From(ctx).Name, Queues: scope.Queues(), Tenant: scope.Tenant(), SeesScope: true}
	runs = slices.Compact(slices.SortedFunc(slices.Values(runs), uid.Compare))
	claims := make([]model.Claim, len(runs))
	for i, run := range runs {
		claims[i] = model.Claim{By: by, Run: run, NeedsScope: true}
	}
	answers, err := reach.Decide(ctx, v.readDB, claims)
	isInScope := make(map[uid.Workflow]bool, len(answers))
	for i, answer := range answers {
		isInScope[runs[i]] = answer == model.InReach
	}
	return isInScope, err
}

// jobsOfRunsInScope returns those of the jobs whose runs lie wholly in the caller's scope.
func (v *Views) jobsOfRunsInScope(ctx context.Context, jobs []uid.Job) ([]uid.Job, error) {
	if scopeOf(ctx).IsZero() {
		return jobs, nil
	}
	runs := make([]uid.Workflow, len(jobs))
	for i, job := range jobs {
		runs[i] = job.Workflow
	}
	isInScope, err := v.runsInScope(ctx, runs)
	return slices.DeleteFunc(slices.Clone(jobs), func(job uid.Job) bool { return !isInScope[job.Workflow] }), err
}

// searchInScope returns a search that leaves out the rows whose runs do not lie wholly in the caller's scope.
func searchInScope[R, K any](ctx context.Context, v *Views, search paging.Search[R, K], runOf func(*R) uid.Workflow) paging.Search[R, K] {
	if scopeOf(ctx).IsZero() {
		return search
	}
	between, keep := search.Between, search.Keep
	var isInScope map[uid.Workflow]bool // for the rows that were read last
	search.Between = func(ctx context.Context, from, low K, limit int) ([]R, error) {
		rows, err := between(ctx, from, low, limit)
		if err != nil {
			return nil, err
		}
		var runs []uid.Workflow
		for i := range rows {
			if keep == nil || keep(&rows[i]) {
				runs = append(runs, runOf(&rows[i]))
			}
		}
		isInScope, err = v.runsInScope(ctx, runs)
		return rows, err
	}
	search.Keep = func(row *R) bool { return isInScope[runOf(row)] && (keep == nil || keep(row)) }
	return search
}

// narrowToScope narrows a filter to the jobs in the caller's scope. If the filter names a run that lies wholly in that
// scope, it stays as it is.
func (f *jobFilter) narrowToScope(ctx context.Context, v *Views) error {
	scope := scopeOf(ctx)
	if scope.IsZero() {
		return nil
	}
	if f.workflow != nil {
		isInScope, err := v.runsInScope(ctx, []uid.Workflow{*f.workflow})
		if err != nil || isInScope[*f.workflow] {
			return err
		}
	}
	if scope.Tenant() != "" {
		ofTenant := newLaneFilter(&heddlev1.JobFilter{Tenant: new(scope.Tenant())})
		f.resources = append(f.resources, ofTenant.resources...)
		if f.laneHint == "" {
			f.laneHint = ofTenant.laneHint
		}
	}
	takesWaits := f.takesWaitsInScope && scope.Tenant() == "" // a wait has no tenant, so the condition above leaves it out
	routes, err := v.routesWhere(ctx, func(r dispatch.Route) bool {
		if isWaitRoute(r.ID) {
			return takesWaits
		}
		return scope.HasQueue(r.Queue)
	})
	f.keepRoutes(routes)
	return err
}

func isWaitRoute(route int32) bool { return route < 0 }

// withoutForeignWaits leaves out the waits that are not in the caller's scope. A wait is in no queue, so it is in a scope if its whole run is.
// placeOf returns the run and the route of a row.
func withoutForeignWaits[R any](ctx context.Context, v *Views, rows []R, placeOf func(*R) (uid.Workflow, int32)) ([]R, error) {
	if scopeOf(ctx).IsZero() {
		return rows, nil
	}
	runs := runSet{}
	for i := range rows {
		if run, route := placeOf(&rows[i]); isWaitRoute(route) {
			runs[run] = true
		}
	}
	isInScope, err := v.runsInScope(ctx, runs.sorted())
	return slices.DeleteFunc(rows, func(row R) bool {
		run, route := placeOf(&row)
		return isWaitRoute(route) && !isInScope[run]
	}), err
}

func placeOfJobRow(r *jobRow) (uid.Workflow, int32) { return r.WorkflowID, r.Route }

// routesWhere returns the routes of jobs and waits that meet a condition.
func (v *Views) routesWhere(ctx context.Context, matches func(dispatch.Route) bool) ([]int32, error) {
	all, err := v.readDB.ListRoutes(ctx)
	if err != nil {
		return nil, fmt.Errorf("list routes: %w", err)
	}
	routes := []int32{}
	for _, r := range all {
		if matches(dispatch.Route{ID: r.ID, Queue: r.Queue, Kind: r.Kind}) {
			routes = append(routes, r.ID)
		}
	}
	return routes, nil
}

// routesOfPattern returns the routes that match a condition whose queue ends with *. As in a scope, that stands for any
// text, unless a queue has that very name.
func (v *Views) routesOfPattern(ctx context.Context, c routeNames) ([]int32, error) {
	isName := false
	routes, err := v.routesWhere(ctx, func(r dispatch.Route) bool {
		isName = isName || r.Queue == c.queue
		return !isWaitRoute(r.ID) && strings.HasPrefix(r.Queue, strings.TrimSuffix(c.queue, "*")) && (c.kind == "" || r.Kind == c.kind)
	})
	if isName {
		return nil, err
	}
	return routes, err
}

// filterOfScope returns a filter for all jobs in the caller's scope.
func (v *Views) filterOfScope(ctx context.Context) (*jobFilter, error) {
	f := &jobFilter{anyRoute: true, top: paging.LastKey}
	return f, f.narrowToScope(ctx, v)
}

// withoutSharedRuns leaves out the rows that the caller may not change, because their runs have jobs outside its scope.
// It passes each of those to passOver. The rows themselves are in the scope, unless they were named by their ids.
func (v *Views) withoutSharedRuns(ctx context.Context, rows []jobRow, passOver func(*jobRow)) ([]jobRow, error) {
	scope := scopeOf(ctx)
	if scope.IsZero() {
		return rows, nil
	}
	own, err := v.filterOfScope(ctx)
	if err != nil {
		return nil, err
	}
	isOwnLoneJob := func(r *jobRow) bool { // such a job is its whole run, unless Again has continued it
		mayHaveContinued := r.Flags&tables.FlagFlow != 0 && r.State == tables.StateEnded
		return r.Batch < 0 && !mayHaveContinued && own.allowsRoute(r.Route) && (scope.Tenant() == "" || resource.Unpack(r.Key).Tenant == scope.Tenant())
	}
	var runs []uid.Workflow
	for i := range rows {
		if !isOwnLoneJob(&rows[i]) {
			runs = append(runs, rows[i].WorkflowID)
		}
	}
	isInScope, err := v.runsInScope(ctx, runs)
	if err != nil {
		return nil, err
	}
	var changeable []jobRow
	for i := range rows {
		if r := &rows[i]; isOwnLoneJob(r) || isInScope[r.WorkflowID] {
			changeable = append(changeable, *r)
		} else {
			passOver(r)
		}
	}
	return changeable, nil
}

// whySharedRunStays is the reason that a dry run gives for what withoutSharedRuns leaves out.
const whySharedRunStays = "its run has jobs outside your scope; ask somebody with a wider scope"

// inScope returns a context in which the views keep to the scope of the caller that has started the operation.
func (op *RunningOperation) inScope(ctx context.Context) context.Context {
	if op.scope.IsZero() {
		return ctx
	}
	return access.With(ctx, access.Caller{Name: op.Author, Role: access.Operator, Scope: op.scope})
}

// visibleAuthor returns the only author whose operations the caller may see, or "" if it may see all.
func visibleAuthor(ctx context.Context) string {
	if scopeOf(ctx).IsZero() {
		return ""
	}
	return access.From(ctx).Name
}
