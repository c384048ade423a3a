package views

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// standingSparseness is how many more open jobs a step of the search walks through than it reads whole.
const standingSparseness = 20

// standingFilter has the conditions on where open flows stand. A nil pointer is no condition.
type standingFilter struct {
	// openFlowsOnly is set with any of the others.
	openFlowsOnly      bool
	at                 *string
	waitingFor         *heddlev1.WaitingFor
	undoing            *bool
	sinceFrom, sinceTo *time.Time
	mailboxFilling     bool
	// arrivedBy is the start of an operation, which leaves alone the flows that have come to their calls later.
	arrivedBy *time.Time
	// calls, unless it is nil, gets the call of each flow that was read.
	calls map[paging.Key]string
}

func newStandingFilter(m *heddlev1.JobFilter) standingFilter {
	if m == nil {
		return standingFilter{}
	}
	f := standingFilter{at: m.At, waitingFor: m.WaitingFor, undoing: m.Undoing, sinceFrom: timeOf(m.GetStandingFrom()), sinceTo: timeOf(m.GetStandingTo())}
	f.mailboxFilling = m.GetMailboxFilling()
	f.openFlowsOnly = f.mailboxFilling || f.at != nil || f.waitingFor != nil || f.undoing != nil || f.sinceFrom != nil || f.sinceTo != nil
	return f
}

// checkStanding refuses conditions on where flows stand that no flow can match.
func checkStanding(m *heddlev1.JobFilter) error {
	if m.WaitingFor != nil && (m.GetWaitingFor() == 0 || heddlev1.WaitingFor_name[int32(m.GetWaitingFor())] == "") {
		return tables.Invalid("filter.waiting_for is %v, which is not something that flows wait for; give one such as WAITING_FOR_MESSAGE, or leave it out", m.GetWaitingFor())
	}
	return errors.Join(tables.CheckText("filter.at", m.GetAt(), tables.MaxNameBytes),
		tables.CheckTime("filter.standing_from", m.GetStandingFrom()), tables.CheckTime("filter.standing_to", m.GetStandingTo()))
}

// standsSo reports whether a flow matches.
func (f *standingFilter) standsSo(r *db.StandingsOfRow) bool {
	since := r.Since.Time
	switch {
	case f.at != nil && *f.at != r.Call, f.undoing != nil && *f.undoing != r.Undoing:
		return false
	case f.waitingFor != nil && *f.waitingFor != heddlev1.WaitingFor(r.WaitingFor):
		return false
	case f.sinceFrom != nil && (!r.Since.Valid || since.Before(*f.sinceFrom)):
		return false
	case f.sinceTo != nil && (!r.Since.Valid || !since.Before(*f.sinceTo)):
		return false
	}
	if r.Call == "" && f.at == nil && f.waitingFor == nil { // its round may have begun since, and the filter does not mind
		return true
	}
	return f.arrivedBy == nil || !since.After(*f.arrivedBy)
}

// dropStandingElsewhere removes the rows that do not match.
func (f *standingFilter) dropStandingElsewhere(ctx context.Context, q *db.Queries, rows map[paging.Key]*viewRow) error {
	if !f.openFlowsOnly {
		return nil
	}
	if f.mailboxFilling {
		filling, _, err := fillingFlows(ctx, q)
		if err != nil {
			return err
		}
		maps.DeleteFunc(rows, func(k paging.Key, _ *viewRow) bool { return filling[k].Node == 0 })
	}
	standings, err := readStandings(ctx, q, slices.Collect(maps.Keys(rows)), false)
	maps.DeleteFunc(rows, func(k paging.Key, _ *viewRow) bool { return standings[k] == nil || !f.standsSo(standings[k]) })
	if f.calls != nil {
		for k := range rows {
			f.calls[k] = standings[k].Call
		}
	}
	return err
}

// wants reports whether flows that wait for this can match.
func (f *standingFilter) wants(waitingFor heddlev1.WaitingFor) bool {
	return f.waitingFor == nil || *f.waitingFor == waitingFor
}

// asksForFailing reports whether only flows match that wait for a job which is failing.
func (f *standingFilter) asksForFailing() bool {
	return f.waitingFor != nil && *f.waitingFor == heddlev1.WaitingFor_WAITING_FOR_FAILING_JOB
}

// mayBeIn reports whether flows of a group can match. Failing children are left to findStanding.
func (f *standingFilter) mayBeIn(g standGroup) bool {
	switch g.name {
	case groupReleased:
		return f.wants(heddlev1.WaitingFor_WAITING_FOR_WORKER) || f.wants(heddlev1.WaitingFor_WAITING_FOR_TIME)
	case groupUnknown:
		return f.at == nil || *f.at == ""
	}
	return f.wants(g.waitingFor()) && (f.at == nil || *f.at == g.call()) && (f.undoing == nil || *f.undoing == g.undoing())
}

// findStanding finds the next flows of a filter with such conditions, newest first. It sorts the keys of their
// groups if those are small. Otherwise there are enough of them to be found among all open jobs.
func (v *Views) findStanding(ctx context.Context, f *jobFilter, at paging.Key, size int) (*foundJobs, error) {
	routes, err := v.rdb.FlowRoutes(ctx, flow.Prefix)
	if err != nil {
		return nil, err
	}
	routes = slices.DeleteFunc(routes, func(route int32) bool { return !f.anyRoute && !slices.Contains(f.routes, route) })
	if len(routes) == 0 || !f.states.Open() {
		return &foundJobs{}, nil
	}
	groups, complete, err := v.groupsToSearch(ctx, &f.standingFilter, routes)
	if err != nil {
		return nil, err
	}
	if f.within == nil && complete || f.mailboxFilling {
		keys, few, err := v.standingKeys(ctx, &f.standingFilter, groups)
		if err != nil {
			return nil, err
		}
		if few {
			return v.findByKeys(ctx, f, at, size, func(from paging.Key, n int32) (keyPage, error) { return pageOfKeys(keys, from, int(n)), nil })
		}
	}
	ask := db.StandingKeysBetweenParams{Routes: routes, AnyGroup: !complete, Names: []string{}}
	for _, g := range groups {
		if f.mayBeIn(g) || f.asksForFailing() && g.waitsForJobs() {
			ask.Names = append(ask.Names, g.name)
		}
	}
	return v.findByKeys(ctx, f, at, size, func(from paging.Key, n int32) (keyPage, error) {
		low, more, err := f.bounded(v.rdb, openBound)(ctx, from, standingSparseness*n)
		if err != nil {
			return keyPage{}, err
		}
		ask.WorkflowID, ask.Node, ask.LowWorkflowID, ask.LowNode, ask.MaxRows = from.ID, from.Node, low.ID, low.Node, n
		keys, err := keysOf(v.rdb.StandingKeysBetween(ctx, ask))
		if len(keys) == int(n) {
			return wholePage(keys, int(n)), err
		}
		return keyPage{keys: keys, end: low, isLast: !more}, err
	})
}

// groupsToSearch returns the groups among which are those of the filter's flows. If there are too many, complete is false.
func (v *Views) groupsToSearch(ctx context.Context, f *standingFilter, routes []int32) (groups []standGroup, complete bool, err error) {
	if f.at != nil {
		return groupsAt(routes, *f.at), true, nil
	}
	groups, hasMore, err := v.standGroups(ctx, routes)
	return groups, len(hasMore) == 0, err
}

// standingKeys returns the keys of all flows that may match, newest first, unless there are too many.
func (v *Views) standingKeys(ctx context.Context, f *standingFilter, groups []standGroup) (keys []paging.Key, few bool, err error) {
	if f.mailboxFilling {
		filling, _, err := fillingFlows(ctx, v.rdb)
		return slices.SortedFunc(maps.Keys(filling), func(a, b paging.Key) int { return b.Compare(a) }), true, err
	}
	childMayFail := false
	if f.asksForFailing() {
		callers, more, err := v.callersOfFailingJobs(ctx)
		if err != nil {
			return nil, false, err
		}
		for _, c := range callers {
			keys = append(keys, paging.Key{ID: c.WorkflowID, Node: c.Node})
		}
		childMayFail = more
	}
	ask := db.KeysOfStandGroupsParams{
		Timed: f.sinceFrom != nil || f.sinceTo != nil, MaxRows: counted + 1,
		SinceFrom: anyTime(f.sinceFrom, pgtype.NegativeInfinity), SinceTo: anyTime(f.sinceTo, pgtype.Infinity),
	}
	for _, g := range groups {
		if f.mayBeIn(g) || childMayFail && g.waitsForJobs() {
			ask.Routes, ask.Names = append(ask.Routes, g.route), append(ask.Names, g.name)
		}
	}
	rows, err := v.rdb.KeysOfStandGroups(ctx, ask)
	if err != nil || len(rows) > counted {
		return nil, false, err
	}
	for _, r := range rows {
		keys = append(keys, paging.Key{ID: r.WorkflowID, Node: r.Node})
	}
	slices.SortFunc(keys, func(a, b paging.Key) int { return b.Compare(a) })
	return slices.Compact(keys), true, nil
}

// groupsAt returns every group that can have flows which stand at a call.
func groupsAt(routes []int32, call string) []standGroup {
	var groups []standGroup
	for _, route := range routes {
		groups = append(groups, standGroup{route, groupReleased}, standGroup{route, groupUnknown})
		for digit := '1'; digit <= '8'; digit++ {
			groups = append(groups, standGroup{route, string(digit) + "f" + call}, standGroup{route, string(digit) + "t" + call})
		}
	}
	return groups
}

// pageOfKeys returns the next n of some keys that are sorted newest first.
func pageOfKeys(keys []paging.Key, from paging.Key, n int) keyPage {
	start, found := slices.BinarySearchFunc(keys, from, func(k, from paging.Key) int { return from.Compare(k) })
	if found {
		start++
	}
	return wholePage(keys[start:min(start+n, len(keys))], n)
}
