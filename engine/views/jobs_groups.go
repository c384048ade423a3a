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
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// JobGroups counts the jobs that match a filter by kind, queue, state, error or call. The largest
// group comes first. It stops when its budget of time or rows is spent.
func (v *Views) JobGroups(ctx context.Context, req *heddlev1.JobServiceGroupsRequest) (*heddlev1.JobServiceGroupsResponse, error) {
	limit, err := groupLimit(req.GetLimit())
	if err != nil {
		return nil, err
	}
	by := req.GetBy()
	if by != "kind" && by != "queue" && by != "error" && by != "state" && by != "call" {
		return nil, tables.Invalid("by is %q, must be kind, queue, error, state or call", by)
	}
	f, err := v.newJobFilter(ctx, &heddlev1.JobServiceListRequest{Filter: req.GetFilter(), HideReplaced: req.GetHideReplaced()})
	if err != nil {
		return nil, err
	}
	type groupKey struct{ key, kind string }
	groups := map[groupKey]*heddlev1.JobGroup{}
	resp := &heddlev1.JobServiceGroupsResponse{}
	add := func(row *jobRow) error {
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
			if by == "error" {
				g.ExampleError = firstLine(shortError(row.Error))
			}
			groups[k] = g
			resp.Groups = append(resp.Groups, g)
		}
		g.Jobs++
		return nil
	}
	if by == "error" {
		f.errorPatterns = append(f.errorPatterns, "_%") // any error
	}
	if by == "call" {
		f.openFlowsOnly = true
		f.calls = map[paging.Key]string{}
	}
	var searchedBackTo time.Time
	for _, part := range f.splitByIndex() {
		stoppedAt, err := v.forEachWithinBudget(ctx, part, paging.Budget, add)
		if err != nil {
			return nil, fmt.Errorf("groups of jobs: %w", err)
		}
		searchedBackTo = laterOf(searchedBackTo, stoppedAt)
	}
	if !searchedBackTo.IsZero() {
		resp.SearchedBackTo = tables.ProtoTime(searchedBackTo)
	}
	slices.SortFunc(resp.Groups, func(a, b *heddlev1.JobGroup) int {
		return cmp.Or(cmp.Compare(b.Jobs, a.Jobs), cmp.Compare(a.Key, b.Key), cmp.Compare(a.Kind, b.Kind))
	})
	resp.Groups = resp.Groups[:min(limit, len(resp.Groups))]
	return resp, nil
}

// splitByIndex divides a search for errors into three: for open jobs, for those that ended without
// success, and for those that succeeded. The first two have indexes of their own, so that their
// jobs are found however many have succeeded since. Any other search stays whole.
func (f *jobFilter) splitByIndex() []*jobFilter {
	if !f.asksForError() {
		return []*jobFilter{f}
	}
	open := f.states
	succeeded := int32(dag.Succeeded)
	open.Outcomes = 0
	var parts []*jobFilter
	for _, states := range []tables.StateSet{open, {Outcomes: f.states.Outcomes &^ succeeded}, {Outcomes: f.states.Outcomes & succeeded}} {
		if states != (tables.StateSet{}) {
			part := *f
			part.states = states
			parts = append(parts, &part)
		}
	}
	return parts
}

// forEachWithinBudget passes the jobs that match a filter to add, until the budget is spent. It returns
// how far back it has searched, or zero if it has read all.
func (v *Views) forEachWithinBudget(ctx context.Context, f *jobFilter, budget time.Duration, add func(*jobRow) error) (searchedBackTo time.Time, err error) {
	f.deadline = time.Now().Add(budget)
	token := ""
	for read := groupingPageSize; ; read += groupingPageSize {
		found, err := v.findJobs(ctx, f, token, groupingPageSize)
		if err != nil {
			return searchedBackTo, err
		}
		for i := range found.rows {
			if err := add(&found.rows[i]); err != nil {
				return searchedBackTo, err
			}
		}
		token = found.token
		if token == "" {
			return searchedBackTo, nil
		}
		if read >= maxGroupedRows || !time.Now().Before(f.deadline) {
			return found.searchedBackTo, nil
		}
	}
}
