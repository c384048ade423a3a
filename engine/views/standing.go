package views

import (
	"context"
	"fmt"
	"strings"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// readStandings returns where those of some jobs stand that are open flows.
func readStandings(ctx context.Context, q *db.Queries, keys []paging.Key, withErrors bool) (map[paging.Key]*db.StandingsOfRow, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	ask := db.StandingsOfParams{WithErrors: withErrors}
	for _, k := range keys {
		ask.Ids, ask.Nodes = append(ask.Ids, k.ID), append(ask.Nodes, k.Node)
	}
	rows, err := q.StandingsOf(ctx, ask)
	if err != nil {
		return nil, fmt.Errorf("where flows stand: %w", err)
	}
	byKey := make(map[paging.Key]*db.StandingsOfRow, len(rows))
	for i := range rows {
		byKey[keys[rows[i].Ord-1]] = &rows[i]
	}
	return byKey, nil
}

// showStandings calls show for each of the flows that is open, with its index.
func (v *Views) showStandings(ctx context.Context, ids []uid.Workflow, nodes []int32, show func(int, *heddlev1.Standing)) error {
	keys := make([]paging.Key, len(ids))
	for i := range ids {
		keys[i] = paging.Key{ID: ids[i], Node: nodes[i]}
	}
	standings, err := readStandings(ctx, v.rdb, keys, true)
	for i, k := range keys {
		if r := standings[k]; r != nil {
			show(i, viewStanding(r))
		}
	}
	return err
}

func viewStanding(r *db.StandingsOfRow) *heddlev1.Standing {
	return &heddlev1.Standing{
		Call: r.Call, Undoing: r.Undoing, Stopping: r.Flags&(tables.FlagStopping|tables.FlagCancelled) != 0,
		WaitingFor: heddlev1.WaitingFor(r.WaitingFor), Since: tables.ProtoTimeOfColumn(r.Since), Error: firstLine(r.Error),
	}
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return line
}

// standGroup is a part of the open flows of a route that one index finds. The migration that adds the view standings
// says how it is named.
type standGroup struct {
	route int32
	name  string
}

const (
	// groupReleased has the flows that are due, running or scheduled.
	groupReleased = ""
	// groupUnknown has those whose standing the leader has yet to work out.
	groupUnknown = "0"
	// groupsRead bounds the groups that are read for each route and reason.
	groupsRead = 200
	// failingRead bounds the failing jobs whose flows are looked for.
	failingRead = 2 * counted
)

// isOfOneCall reports whether the name says where all flows of the group stand.
func (g standGroup) isOfOneCall() bool { return g.name != groupReleased && g.name != groupUnknown }

// The next three are for a group of one call. Flows that wait for a job are in one group, whether or not that is failing.
func (g standGroup) waitingFor() heddlev1.WaitingFor { return heddlev1.WaitingFor(g.name[0] - '0') }
func (g standGroup) undoing() bool                   { return g.name[1] == 't' }
func (g standGroup) call() string                    { return g.name[2:] }

// waitsForJobs reports whether a failing child can be the reason for which flows of the group wait.
func (g standGroup) waitsForJobs() bool {
	return g.name == groupUnknown || g.isOfOneCall() && g.waitingFor() == heddlev1.WaitingFor_WAITING_FOR_JOB
}

// standGroups returns the groups of some routes, and for each route whether it has more.
func (v *Views) standGroups(ctx context.Context, routes []int32) (groups []standGroup, hasMore map[int32]bool, err error) {
	rows, err := v.rdb.StandGroups(ctx, db.StandGroupsParams{Routes: routes, Most: groupsRead})
	hasMore = map[int32]bool{}
	for _, r := range rows {
		if r.BeyondBound {
			hasMore[r.Route] = true
		} else {
			groups = append(groups, standGroup{route: r.Route, name: r.Name})
		}
	}
	for _, route := range routes {
		groups = append(groups, standGroup{route: route, name: groupReleased})
	}
	return groups, hasMore, err
}

// callersOfFailingJobs returns the flows that wait for a child which is failing, and whether there may be more.
func (v *Views) callersOfFailingJobs(ctx context.Context) (callers []db.CallersOfFailingJobsRow, more bool, err error) {
	rows, err := v.rdb.CallersOfFailingJobs(ctx, failingRead)
	for _, r := range rows {
		if r.Node == 0 {
			more = true
		} else {
			callers = append(callers, r)
		}
	}
	return callers, more, err
}
