// Package outofdate finds the results in a run that predate a repair. Status and plans both use it, so they agree.
//
// A job has changed when it succeeds or skips itself after a reset, and the batches around it change with it. A node is
// out of date if it keeps work that started before one of its parents changed. Waits read no results, so their children
// take their place. Nodes further downstream are not listed, because rerunning the listed nodes repeats them too.
//
// Nothing is stored for this, so runs without repairs cost nothing. The package only reads, and starts no goroutines.
package outofdate

import (
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/thresholds"
	"github.com/heddle-io/heddle/internal/uid"
)

// callClockError allows for the timestamps of flow calls, which workers estimate. All other times are from Postgres.
const callClockError = time.Second

// Node is a job or a batch, with its path.
type Node = db.PathsOfCurrentNodesRow

// Results lists what is out of date in one run.
type Results struct {
	Nodes []Node
	Calls []*heddlev1.OutOfDateCall
	// More is true if the search reached one of its limits.
	More bool
}

// Affected returns those of the runs that can be out of date, in their order.
func Affected(ctx context.Context, q *db.Queries, runs ...uid.Workflow) ([]uid.Workflow, error) {
	if len(runs) == 0 {
		return nil, nil
	}
	return q.RunsAffectedByRepairs(ctx, runs)
}

// Find returns what is out of date in a run now.
func Find(ctx context.Context, q *db.Queries, limits *thresholds.Reads, run uid.Workflow) (Results, error) {
	affected, err := Affected(ctx, q, run)
	if err != nil || len(affected) == 0 {
		return Results{}, err
	}
	s := &search{q: q, limits: limits, run: run}
	nodes, err := s.findNodes(ctx)
	if err != nil {
		return Results{}, err
	}
	calls, err := s.findCalls(ctx)
	return Results{Nodes: nodes, Calls: calls, More: s.more}, err
}

// Among returns those of the runs in which something is out of date.
func Among(ctx context.Context, q *db.Queries, limits *thresholds.Reads, runs []uid.Workflow) (outOfDate []uid.Workflow, err error) {
	affected, err := Affected(ctx, q, runs...)
	if err != nil {
		return nil, err
	}
	for _, run := range affected {
		found, err := Find(ctx, q, limits, run)
		if err != nil {
			return nil, err
		}
		if len(found.Nodes)+len(found.Calls) > 0 {
			outOfDate = append(outOfDate, run)
		}
	}
	return outOfDate, nil
}

// search examines one run.
type search struct {
	q      *db.Queries
	limits *thresholds.Reads
	run    uid.Workflow
	// repair is nil unless the search is a forecast.
	repair Repair
	more   bool
	// caused has the nodes that the repair makes out of date, or that it completes with out-of-date work.
	caused map[int32]bool
}

// noteLimit records whether a query has returned as many rows as it may.
func (s *search) noteLimit(rows int, limit int32) { s.more = s.more || rows >= int(limit) }

func (s *search) findNodes(ctx context.Context) ([]Node, error) {
	readers, err := s.findReaders(ctx)
	if err != nil {
		return nil, err
	}
	waits, err := s.findWaits(ctx)
	if err != nil {
		return nil, err
	}
	nodes := distinct(append(readers, waits...))
	s.more = s.more || len(nodes) > int(s.limits.OutOfDateNodes)
	return s.readPaths(ctx, nodes[:min(len(nodes), int(s.limits.OutOfDateNodes))])
}

// findReaders returns the nodes that started before a parent changed.
func (s *search) findReaders(ctx context.Context) (outOfDate []int32, err error) {
	finishTimes, err := s.readParents(ctx)
	if err != nil || len(finishTimes) == 0 {
		return nil, err
	}
	readers, err := s.q.ReadersOf(ctx, db.ReadersOfParams{ID: s.run, Sources: slices.Sorted(maps.Keys(finishTimes)), MaxRows: s.limits.OutOfDateRows})
	if err != nil {
		return nil, err
	}
	s.noteLimit(len(readers), s.limits.OutOfDateRows)
	finishedBefore := func(source int32, at time.Time) bool {
		finished := finishTimes[source]
		return finished.InfinityModifier == pgtype.Finite && !finished.Time.After(at)
	}
	// The start of a batch often settles the question, and saves reading all of its members.
	readers = slices.DeleteFunc(readers, func(r db.ReadersOfRow) bool {
		return !s.repair.keepsResult(r) || r.FirstStartedAt.Valid && finishedBefore(r.Source, r.FirstStartedAt.Time)
	})
	starts, err := s.readStartTimes(ctx, readers, finishTimes)
	if err != nil {
		return nil, err
	}
	// Most readers started after their parents had finished. That saves searching those parents for changes.
	readers = slices.DeleteFunc(readers, func(r db.ReadersOfRow) bool {
		started, hasStarted := starts[r.Node]
		return !hasStarted || finishedBefore(r.Source, started)
	})
	lastStarts := map[int32]time.Time{} // of the readers of each source
	for _, r := range readers {
		if !s.repair[r.Source].Succeeds && starts[r.Node].After(lastStarts[r.Source]) {
			lastStarts[r.Source] = starts[r.Node]
		}
	}
	changeTimes, err := s.readChangeTimes(ctx, s.run, lastStarts)
	for _, r := range readers {
		willChange := s.repair[r.Source].Succeeds
		if !willChange && !changeTimes[r.Source].After(starts[r.Node]) {
			continue
		}
		outOfDate = append(outOfDate, r.Node)
		if willChange || s.repair[r.Node].Succeeds {
			s.caused[r.Node] = true
		}
	}
	return outOfDate, err
}

// readParents returns the parents that may have changed or will change, with their finish times. Those in the future are infinity.
func (s *search) readParents(ctx context.Context) (map[int32]pgtype.Timestamptz, error) {
	rows, err := s.q.ResetParents(ctx, db.ResetParentsParams{ID: s.run, MaxRows: s.limits.OutOfDateRows})
	s.noteLimit(len(rows), s.limits.OutOfDateRows)
	times := map[int32]pgtype.Timestamptz{}
	for _, row := range rows {
		times[row.Node] = row.FinishedAt
	}
	for node, effect := range s.repair {
		if effect.Succeeds && effect.HasChildren {
			times[node] = pgtype.Timestamptz{InfinityModifier: pgtype.Infinity, Valid: true}
		}
	}
	return times, err
}

// readChangeTimes returns when some nodes of a run changed, and omits those that have not. since has the nodes, each with
// the time after which a change matters. The result is the last change, or at least one after that time.
func (s *search) readChangeTimes(ctx context.Context, run uid.Workflow, since map[int32]time.Time) (map[int32]time.Time, error) {
	times := make(map[int32]time.Time, len(since))
	nodes := slices.Sorted(maps.Keys(since))
	// A sample of a large batch usually has such a change. Only otherwise are all members read.
	for _, maxMembers := range []int32{s.limits.OutOfDateRows, math.MaxInt32} {
		if len(nodes) == 0 {
			break
		}
		rows, err := s.q.LastChanges(ctx, db.LastChangesParams{ID: run, Nodes: nodes, MaxMembers: maxMembers})
		if err != nil {
			return nil, err
		}
		for _, row := range rows {
			times[row.Node] = row.ChangedAt.Time
		}
		nodes = slices.DeleteFunc(nodes, func(node int32) bool { return times[node].After(since[node]) })
	}
	return times, nil
}

// findWaits returns the waits for other runs that finished before their targets changed.
func (s *search) findWaits(ctx context.Context) (outOfDate []int32, err error) {
	waits, err := s.q.WaitsBeforeRepairs(ctx, db.WaitsBeforeRepairsParams{ID: s.run, MaxRows: s.limits.OutOfDateWaits})
	if err != nil {
		return nil, err
	}
	s.noteLimit(len(waits), s.limits.OutOfDateWaits)
	for _, wait := range waits {
		changeTimes, err := s.readChangeTimes(ctx, wait.Target, map[int32]time.Time{wait.TargetNode: wait.FinishedAt.Time})
		if err != nil {
			return nil, err
		}
		if changeTimes[wait.TargetNode].After(wait.FinishedAt.Time) && !s.repair[wait.Node].DiscardsWork {
			outOfDate = append(outOfDate, wait.Node)
		}
	}
	return outOfDate, nil
}

// readPaths returns nodes with their paths, in order. It omits those that a flow has discarded.
func (s *search) readPaths(ctx context.Context, nodes []int32) ([]Node, error) {
	if len(nodes) == 0 {
		return nil, nil
	}
	return s.q.PathsOfCurrentNodes(ctx, db.PathsOfCurrentNodesParams{ID: s.run, Nodes: nodes})
}

func distinct(nodes []int32) []int32 {
	slices.Sort(nodes)
	return slices.Compact(nodes)
}
