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

// standingScanFactor is how many open jobs a search scans for each flow that it wants.
const standingScanFactor = 20

// standingFilter has the conditions on where open flows stand. A nil pointer means that the condition is not set.
type standingFilter struct {
	// openFlowsOnly is set if the request has any of the conditions below.
	openFlowsOnly      bool
	at                 *string // the name of the call that a flow stands at
	waitingFor         *heddlev1.WaitingFor
	undoing            *bool
	sinceFrom, sinceTo *time.Time
	mailboxFilling     bool
	// arrivedBy is the time at which an operation started. Flows that came to their calls later do not match.
	arrivedBy *time.Time
	// calls, unless it is nil, collects the call at which each matching flow stands.
	calls map[paging.Key]string
}

func newStandingFilter(asked *heddlev1.JobFilter) standingFilter {
	if asked == nil {
		return standingFilter{}
	}
	f := standingFilter{
		at:         asked.At,
		waitingFor: asked.WaitingFor,
		undoing:    asked.Undoing,
		sinceFrom:  timeOrNil(asked.GetStandingFrom()),
		sinceTo:    timeOrNil(asked.GetStandingTo()),
	}
	f.mailboxFilling = asked.GetMailboxFilling()
	f.openFlowsOnly = f.mailboxFilling || f.at != nil || f.waitingFor != nil || f.undoing != nil || f.sinceFrom != nil || f.sinceTo != nil
	return f
}

// checkStanding refuses conditions on where flows stand that no flow can match.
func checkStanding(asked *heddlev1.JobFilter) error {
	if asked.WaitingFor != nil && (asked.GetWaitingFor() == 0 || heddlev1.WaitingFor_name[int32(asked.GetWaitingFor())] == "") {
		return tables.Invalid("filter.waiting_for is %v, which is not something that flows wait for; give one such as WAITING_FOR_MESSAGE, or omit it", asked.GetWaitingFor())
	}
	return errors.Join(tables.CheckText("filter.at", asked.GetAt(), tables.MaxNameBytes),
		tables.CheckTime("filter.standing_from", asked.GetStandingFrom()), tables.CheckTime("filter.standing_to", asked.GetStandingTo()))
}

// matchesStanding reports whether a flow stands where the filter asks, and since when it asks.
func (f *standingFilter) matchesStanding(r *db.StandingsOfRow) bool {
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
	// A flow that stands at no call may have begun a round since arrivedBy. That matters only if
	// the filter asks for the call, or for what the flow waits for.
	if r.Call == "" && f.at == nil && f.waitingFor == nil {
		return true
	}
	return f.arrivedBy == nil || !since.After(*f.arrivedBy)
}

// dropStandingElsewhere removes the rows of all jobs but the open flows that match the filter.
func (f *standingFilter) dropStandingElsewhere(ctx context.Context, q *db.Queries, rows map[paging.Key]*jobRow) error {
	if !f.openFlowsOnly {
		return nil
	}
	if f.mailboxFilling {
		filling, _, err := readFillingMailboxes(ctx, q, maxCount)
		if err != nil {
			return err
		}
		maps.DeleteFunc(rows, func(k paging.Key, _ *jobRow) bool { return filling[k].Node == 0 })
	}
	const withErrors = false
	standings, err := readStandings(ctx, q, slices.Collect(maps.Keys(rows)), withErrors)
	maps.DeleteFunc(rows, func(k paging.Key, _ *jobRow) bool { return standings[k] == nil || !f.matchesStanding(standings[k]) })
	if f.calls != nil {
		for k := range rows {
			f.calls[k] = standings[k].Call
		}
	}
	return err
}

// allowsWaitingFor reports whether the filter allows flows that wait for the given thing.
func (f *standingFilter) allowsWaitingFor(waitingFor heddlev1.WaitingFor) bool {
	return f.waitingFor == nil || *f.waitingFor == waitingFor
}

// asksForFailing reports whether the filter asks for flows that wait for a failing job.
func (f *standingFilter) asksForFailing() bool {
	return f.waitingFor != nil && *f.waitingFor == heddlev1.WaitingFor_WAITING_FOR_FAILING_JOB
}

// allowsGroup reports whether flows of a group can match. The groups do not say whether a child is
// failing, so the callers handle that condition.
func (f *standingFilter) allowsGroup(g standingGroup) bool {
	switch g.name {
	case groupReleased:
		return f.allowsWaitingFor(heddlev1.WaitingFor_WAITING_FOR_WORKER) || f.allowsWaitingFor(heddlev1.WaitingFor_WAITING_FOR_TIME)
	case groupUnknown:
		return f.at == nil || *f.at == ""
	}
	return f.allowsWaitingFor(g.waitingFor()) && (f.at == nil || *f.at == g.call()) && (f.undoing == nil || *f.undoing == g.undoing())
}

// findStanding finds the next flows by where they stand, newest first. If their groups are small,
// it reads and sorts all their keys. Otherwise the flows are common enough to be found by scanning the open jobs.
func (v *Views) findStanding(ctx context.Context, f *jobFilter, at paging.Key, size int) (*foundJobs, error) {
	routes, err := v.readDB.FlowRoutes(ctx, flow.Prefix)
	if err != nil {
		return nil, err
	}
	routes = slices.DeleteFunc(routes, func(route int32) bool { return !f.allowsRoute(route) })
	if len(routes) == 0 || !f.states.Open() {
		return &foundJobs{}, nil
	}
	groups, complete, err := v.groupsToSearch(ctx, &f.standingFilter, routes)
	if err != nil {
		return nil, err
	}
	if f.workflow == nil && complete || f.mailboxFilling {
		keys, ok, err := v.standingKeys(ctx, &f.standingFilter, groups)
		if err != nil {
			return nil, err
		}
		if ok {
			return v.findByKeys(ctx, f, at, size, func(from paging.Key, n int32) (keyChunk, error) { return chunkOfKeys(keys, from, int(n)), nil })
		}
	}
	params := db.StandingKeysBetweenParams{Routes: routes, AnyGroup: !complete, Names: []string{}}
	for _, g := range groups {
		if f.allowsGroup(g) || f.asksForFailing() && g.waitsForJobs() {
			params.Names = append(params.Names, g.name)
		}
	}
	return v.findByKeys(ctx, f, at, size, func(from paging.Key, n int32) (keyChunk, error) {
		low, more, err := f.boundAboveFloor(v.readDB, openBound)(ctx, from, standingScanFactor*n)
		if err != nil {
			return keyChunk{}, err
		}
		params.WorkflowID = from.ID
		params.Node = from.Node
		params.LowWorkflowID = low.ID
		params.LowNode = low.Node
		params.MaxRows = n
		keys, err := keysOf(v.readDB.StandingKeysBetween(ctx, params))
		if len(keys) == int(n) {
			return chunkFromLimit(keys, int(n)), err
		}
		return keyChunk{keys: keys, end: low, isLast: !more}, err
	})
}

// groupsToSearch returns the groups that may have flows which match. If there are too many to list, complete is false.
func (v *Views) groupsToSearch(ctx context.Context, f *standingFilter, routes []int32) (groups []standingGroup, complete bool, err error) {
	if f.at != nil {
		return groupsAt(routes, *f.at), true, nil
	}
	groups, hasMore, err := v.readStandingGroups(ctx, routes)
	return groups, len(hasMore) == 0, err
}

// standingKeys returns the keys of all flows that may match, newest first. If there are too many, ok is false.
func (v *Views) standingKeys(ctx context.Context, f *standingFilter, groups []standingGroup) (keys []paging.Key, ok bool, err error) {
	if f.mailboxFilling {
		filling, _, err := readFillingMailboxes(ctx, v.readDB, maxCount)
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
	params := db.KeysOfStandGroupsParams{
		Timed:     f.sinceFrom != nil || f.sinceTo != nil,
		MaxRows:   maxCount + 1,
		SinceFrom: timeOrInfinity(f.sinceFrom, pgtype.NegativeInfinity),
		SinceTo:   timeOrInfinity(f.sinceTo, pgtype.Infinity),
	}
	for _, g := range groups {
		if f.allowsGroup(g) || childMayFail && g.waitsForJobs() {
			params.Routes = append(params.Routes, g.route)
			params.Names = append(params.Names, g.name)
		}
	}
	rows, err := v.readDB.KeysOfStandGroups(ctx, params)
	if err != nil || len(rows) > maxCount {
		return nil, false, err
	}
	for _, r := range rows {
		keys = append(keys, paging.Key{ID: r.WorkflowID, Node: r.Node})
	}
	slices.SortFunc(keys, func(a, b paging.Key) int { return b.Compare(a) })
	return slices.Compact(keys), true, nil
}

// groupsAt returns every group that can have flows which stand at a call. standingGroup explains their names.
func groupsAt(routes []int32, call string) []standingGroup {
	var groups []standingGroup
	for _, route := range routes {
		groups = append(groups, standingGroup{route, groupReleased}, standingGroup{route, groupUnknown})
		for digit := '1'; digit <= '9'; digit++ {
			groups = append(groups, standingGroup{route, string(digit) + "f" + call}, standingGroup{route, string(digit) + "t" + call})
		}
	}
	return groups
}
