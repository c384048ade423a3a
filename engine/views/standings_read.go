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

// readStandings returns where the open flows among some jobs stand. Other jobs are left out.
func readStandings(ctx context.Context, q *db.Queries, keys []paging.Key, withErrors bool) (map[paging.Key]*db.StandingsOfRow, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	params := db.StandingsOfParams{WithErrors: withErrors}
	for _, k := range keys {
		params.Ids = append(params.Ids, k.ID)
		params.Nodes = append(params.Nodes, k.Node)
	}
	params.First, params.Last = tables.BoundsOf(params.Ids)
	rows, err := q.StandingsOf(ctx, params)
	if err != nil {
		return nil, fmt.Errorf("where flows stand: %w", err)
	}
	byKey := make(map[paging.Key]*db.StandingsOfRow, len(rows))
	for i := range rows {
		byKey[keys[rows[i].Ord-1]] = &rows[i]
	}
	return byKey, nil
}

// showStandings reads where flows stand. For each that is open, it calls show with its index in ids and nodes.
func (v *Views) showStandings(ctx context.Context, ids []uid.Workflow, nodes []int32, show func(int, *heddlev1.Standing)) error {
	keys := make([]paging.Key, len(ids))
	for i := range ids {
		keys[i] = paging.Key{ID: ids[i], Node: nodes[i]}
	}
	const withErrors = true
	standings, err := readStandings(ctx, v.readDB, keys, withErrors)
	if err != nil {
		return err
	}
	shown := make(map[uid.Job]*heddlev1.Standing, len(standings))
	for i, k := range keys {
		if r := standings[k]; r != nil {
			job := uid.Job{Workflow: k.ID, Node: k.Node}
			shown[job] = standingFromRow(r)
			show(i, shown[job])
		}
	}
	return v.showAwaitedLocks(ctx, shown)
}

func standingFromRow(r *db.StandingsOfRow) *heddlev1.Standing {
	return &heddlev1.Standing{
		Call:       r.Call,
		Undoing:    r.Undoing,
		Stopping:   r.Flags&(tables.FlagStopping|tables.FlagCancelled) != 0,
		WaitingFor: heddlev1.WaitingFor(r.WaitingFor),
		Since:      tables.ProtoTimeOfColumn(r.Since),
		Error:      firstLine(r.Error),
	}
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return line
}

// standingGroup is the set of a route's open flows that have the same key in the index of standings.
// The name of most groups has three parts: a digit for what the flows wait for, "t" or "f" for
// whether they are undoing, and the name of the call. The migration that adds the view standings defines it.
type standingGroup struct {
	route int32
	name  string
}

const (
	// groupReleased has the flows that are due, running or scheduled.
	groupReleased = ""
	// groupUnknown has those whose standing the leader has yet to work out.
	groupUnknown = "0"
	// maxStandingGroups bounds the groups that are read for each route and each thing that flows wait for.
	maxStandingGroups = 200
	// maxFailingJobsRead bounds the failing jobs whose flows are looked for.
	maxFailingJobsRead = 2 * maxCount
)

// isOfOneCall reports whether all flows of the group stand at the same call, which its name then has.
func (g standingGroup) isOfOneCall() bool { return g.name != groupReleased && g.name != groupUnknown }

// The next three methods decode the name of a group for which isOfOneCall is true. Flows that wait
// for a job are in the same group whether or not that job is failing.

func (g standingGroup) waitingFor() heddlev1.WaitingFor { return heddlev1.WaitingFor(g.name[0] - '0') }
func (g standingGroup) undoing() bool                   { return g.name[1] == 't' }
func (g standingGroup) call() string                    { return g.name[2:] }

// waitsForJobs reports whether a failing child can be the reason for which flows of the group wait.
func (g standingGroup) waitsForJobs() bool {
	return g.name == groupUnknown || g.isOfOneCall() && g.waitingFor() == heddlev1.WaitingFor_WAITING_FOR_JOB
}

// readStandingGroups returns the groups of some routes. hasMore has the routes with too many groups to read them all.
func (v *Views) readStandingGroups(ctx context.Context, routes []int32) (groups []standingGroup, hasMore map[int32]bool, err error) {
	rows, err := v.readDB.StandGroups(ctx, db.StandGroupsParams{Routes: routes, Most: maxStandingGroups})
	hasMore = map[int32]bool{}
	for _, r := range rows {
		if r.BeyondBound {
			hasMore[r.Route] = true
		} else {
			groups = append(groups, standingGroup{route: r.Route, name: r.Name})
		}
	}
	for _, route := range routes {
		groups = append(groups, standingGroup{route: route, name: groupReleased})
	}
	return groups, hasMore, err
}

// callersOfFailingJobs returns the flows that wait for a child which is failing, and whether there may be more.
func (v *Views) callersOfFailingJobs(ctx context.Context) (callers []db.CallersOfFailingJobsRow, more bool, err error) {
	rows, err := v.readDB.CallersOfFailingJobs(ctx, maxFailingJobsRead)
	for _, r := range rows {
		if r.Node == 0 { // the query adds such a row if it has reached its limit
			more = true
		} else {
			callers = append(callers, r)
		}
	}
	return callers, more, err
}
