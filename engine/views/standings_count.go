package views

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

const (
	// firstCountLimit is the limit to which every group is counted. The groups that have more flows
	// are counted again, and share maxCountOfAllGroups.
	firstCountLimit     = 100
	maxCountOfAllGroups = 6 * maxCount
)

// standingKey is a call, and what the flows that stand at it wait for.
type standingKey struct {
	call       string
	undoing    bool
	waitingFor heddlev1.WaitingFor
}

// standingCount counts the flows of one group that have the same standing.
type standingCount struct {
	standingKey
	group   standingGroup
	flows   int64
	more    bool               // there are more than were counted
	oldest  pgtype.Timestamptz // since when the first of them stands there
	example paging.Key         // one of the flows
}

// countStandings counts the open flows of some routes. Each group has a bound of its own, so a large one hides no other.
// hasMore names the routes that have groups which were not read.
func (v *Views) countStandings(ctx context.Context, routes []int32) (counts []standingCount, hasMore map[int32]bool, err error) {
	groups, hasMore, err := v.readStandingGroups(ctx, routes)
	if err != nil {
		return nil, nil, err
	}
	counts, large, err := v.countStandingGroups(ctx, groups, firstCountLimit)
	if err != nil || len(large) == 0 {
		return counts, hasMore, err
	}
	if bound := min(maxCount, maxCountOfAllGroups/len(large)); bound > firstCountLimit {
		counts = slices.DeleteFunc(counts, func(c standingCount) bool { return c.more })
		var recounted []standingCount
		recounted, large, err = v.countStandingGroups(ctx, large, int32(bound))
		if err != nil {
			return nil, nil, err
		}
		counts = append(counts, recounted...)
	}
	counts, err = v.recountFailing(ctx, counts, slices.DeleteFunc(large, func(g standingGroup) bool { return !g.isOfOneCall() || !g.waitsForJobs() }))
	return counts, hasMore, err
}

// countStandingGroups counts each group up to a bound, and also returns those that have more flows.
func (v *Views) countStandingGroups(ctx context.Context, groups []standingGroup, bound int32) (counts []standingCount, large []standingGroup, err error) {
	params := db.CountStandGroupsParams{MaxRows: bound + 1}
	for _, g := range groups {
		params.Routes = append(params.Routes, g.route)
		params.Names = append(params.Names, g.name)
	}
	rows, err := v.readDB.CountStandGroups(ctx, params)
	if err != nil {
		return nil, nil, err
	}
	read := make([]int64, len(groups))
	for _, r := range rows {
		read[r.Ord-1] += r.Flows
	}
	for _, r := range rows {
		counts = append(counts, standingCount{
			standingKey: standingKey{call: r.Call, undoing: r.Undoing, waitingFor: heddlev1.WaitingFor(r.WaitingFor)},
			group:       groups[r.Ord-1],
			flows:       min(r.Flows, int64(bound)),
			more:        read[r.Ord-1] > int64(bound),
			oldest:      r.Oldest,
			example:     paging.Key{ID: r.ExampleID, Node: r.ExampleNode},
		})
	}
	for i, g := range groups {
		if read[i] > int64(bound) {
			large = append(large, g)
		}
	}
	return counts, large, nil
}

// recountFailing counts the flows with a failing child from the side of the children, for groups that were not read to
// their end. Otherwise a few of them would be lost among the many whose children are only waiting.
func (v *Views) recountFailing(ctx context.Context, counts []standingCount, large []standingGroup) ([]standingCount, error) {
	if len(large) == 0 {
		return counts, nil
	}
	callers, more, err := v.callersOfFailingJobs(ctx)
	if err != nil {
		return nil, err
	}
	for _, g := range large {
		standing := standingKey{call: g.call(), undoing: g.undoing(), waitingFor: heddlev1.WaitingFor_WAITING_FOR_FAILING_JOB}
		failing := standingCount{standingKey: standing, group: g, more: more}
		for _, c := range callers {
			if c.Route == g.route && c.StandGroup == g.name {
				failing.add(standingCount{flows: 1, oldest: c.Since, example: paging.Key{ID: c.WorkflowID, Node: c.Node}})
			}
		}
		i := slices.IndexFunc(counts, func(c standingCount) bool { return c.group == g && c.standingKey == standing })
		switch {
		case i < 0 && failing.flows > 0:
			counts = append(counts, failing)
		case i >= 0 && failing.flows >= counts[i].flows:
			counts[i] = failing
		}
	}
	return counts, nil
}

// add adds the flows of another count.
func (c *standingCount) add(other standingCount) {
	if c.flows == 0 {
		c.example = other.example
	}
	if other.oldest.Valid && (!c.oldest.Valid || other.oldest.Time.Before(c.oldest.Time)) {
		c.oldest = other.oldest
	}
	c.flows += other.flows
	c.more = c.more || other.more
}

func (c *standingCount) count() *heddlev1.Count { return &heddlev1.Count{N: c.flows, More: c.more} }
