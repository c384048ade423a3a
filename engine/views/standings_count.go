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
	// countedAtFirst is how far every group is counted. Those that have more share countedInAll.
	countedAtFirst = 100
	countedInAll   = 6 * counted
)

// standPlace is a call, and the reason for which flows stand there.
type standPlace struct {
	call       string
	undoing    bool
	waitingFor heddlev1.WaitingFor
}

// standCount counts the flows of one group that stand at one place.
type standCount struct {
	standPlace
	group   standGroup
	flows   int64
	more    bool
	oldest  pgtype.Timestamptz
	example paging.Key
}

// countStandings counts the open flows of some routes. Each group has a bound of its own, so a large one hides no other.
// hasMore names the routes that have groups which were not read.
func (v *Views) countStandings(ctx context.Context, routes []int32) (counts []standCount, hasMore map[int32]bool, err error) {
	groups, hasMore, err := v.standGroups(ctx, routes)
	if err != nil {
		return nil, nil, err
	}
	counts, large, err := v.countGroups(ctx, groups, countedAtFirst)
	if err != nil || len(large) == 0 {
		return counts, hasMore, err
	}
	if bound := min(counted, countedInAll/len(large)); bound > countedAtFirst {
		counts = slices.DeleteFunc(counts, func(c standCount) bool { return c.more })
		var again []standCount
		again, large, err = v.countGroups(ctx, large, int32(bound))
		if err != nil {
			return nil, nil, err
		}
		counts = append(counts, again...)
	}
	counts, err = v.recountFailing(ctx, counts, slices.DeleteFunc(large, func(g standGroup) bool { return !g.isOfOneCall() || !g.waitsForJobs() }))
	return counts, hasMore, err
}

// countGroups counts each group up to a bound, and also returns those that have more flows.
func (v *Views) countGroups(ctx context.Context, groups []standGroup, bound int32) (counts []standCount, large []standGroup, err error) {
	ask := db.CountStandGroupsParams{MaxRows: bound + 1}
	for _, g := range groups {
		ask.Routes, ask.Names = append(ask.Routes, g.route), append(ask.Names, g.name)
	}
	rows, err := v.rdb.CountStandGroups(ctx, ask)
	if err != nil {
		return nil, nil, err
	}
	read := make([]int64, len(groups))
	for _, r := range rows {
		read[r.Ord-1] += r.Flows
	}
	for _, r := range rows {
		counts = append(counts, standCount{
			standPlace: standPlace{call: r.Call, undoing: r.Undoing, waitingFor: heddlev1.WaitingFor(r.WaitingFor)},
			group:      groups[r.Ord-1], flows: min(r.Flows, int64(bound)), more: read[r.Ord-1] > int64(bound),
			oldest: r.Oldest, example: paging.Key{ID: r.ExampleID, Node: r.ExampleNode},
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
func (v *Views) recountFailing(ctx context.Context, counts []standCount, large []standGroup) ([]standCount, error) {
	if len(large) == 0 {
		return counts, nil
	}
	callers, more, err := v.callersOfFailingJobs(ctx)
	if err != nil {
		return nil, err
	}
	for _, g := range large {
		place := standPlace{call: g.call(), undoing: g.undoing(), waitingFor: heddlev1.WaitingFor_WAITING_FOR_FAILING_JOB}
		failing := standCount{standPlace: place, group: g, more: more}
		for _, c := range callers {
			if c.Route == g.route && c.StandGroup == g.name {
				failing.add(standCount{flows: 1, oldest: c.Since, example: paging.Key{ID: c.WorkflowID, Node: c.Node}})
			}
		}
		i := slices.IndexFunc(counts, func(c standCount) bool { return c.group == g && c.standPlace == place })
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
func (c *standCount) add(other standCount) {
	if c.flows == 0 {
		c.example = other.example
	}
	if other.oldest.Valid && (!c.oldest.Valid || other.oldest.Time.Before(c.oldest.Time)) {
		c.oldest = other.oldest
	}
	c.flows += other.flows
	c.more = c.more || other.more
}

func (c *standCount) count() *heddlev1.Count { return &heddlev1.Count{N: c.flows, More: c.more} }
