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
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// maxRows bounds the rows of one query.
	maxRows = 10_000
	// maxListed bounds Results.Nodes.
	maxListed = 1000
	// maxWaits bounds the waits for repaired runs, each of which needs its own query.
	maxWaits = 100
	// sampledMembers is how many members of a batch are read to find out when its work started.
	sampledMembers = 20
	// callClockError allows for the timestamps of flow calls, which workers estimate. All other times are from Postgres.
	callClockError = time.Second
)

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
	return q.RunsAffectedByRepairs(ctx, db.RunsAffectedByRepairsParams{Ids: runs, MaxRows: maxRows})
}

// Find returns what is out of date in a run now.
func Find(ctx context.Context, q *db.Queries, run uid.Workflow) (Results, error) {
	affected, err := Affected(ctx, q, run)
	if err != nil || len(affected) == 0 {
		return Results{}, err
	}
	s := &search{q: q, run: run}
	nodes, err := s.findNodes(ctx)
	if err != nil {
		return Results{}, err
	}
	calls, err := s.findCalls(ctx)
	return Results{Nodes: nodes, Calls: calls, More: s.more}, err
}

// Among returns those of the runs in which something is out of date. It examines only the first maxRuns affected runs.
func Among(ctx context.Context, q *db.Queries, runs []uid.Workflow, maxRuns int) (outOfDate []uid.Workflow, err error) {
	affected, err := Affected(ctx, q, runs...)
	if err != nil {
		return nil, err
	}
	for _, run := range affected[:min(len(affected), maxRuns)] {
		found, err := Find(ctx, q, run)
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
	q   *db.Queries
	run uid.Workflow
	// repair is nil unless the search is a forecast.
	repair Repair
	more   bool
	// caused has the nodes that the repair makes out of date, or that it completes with out-of-date work.
	caused map[int32]bool
}

// noteLimit records whether a query has returned as many rows as it may.
func (s *search) noteLimit(rows, limit int) { s.more = s.more || rows >= limit }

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
	s.more = s.more || len(nodes) > maxListed
	return s.readPaths(ctx, nodes[:min(len(nodes), maxListed)])
}

// findReaders returns the nodes that started before a parent changed.
func (s *search) findReaders(ctx context.Context) (outOfDate []int32, err error) {
	finishTimes, err := s.readParents(ctx)
	if err != nil || len(finishTimes) == 0 {
		return nil, err
	}
	readers, err := s.q.ReadersOf(ctx, db.ReadersOfParams{ID: s.run, Sources: slices.Sorted(maps.Keys(finishTimes)), MaxRows: maxRows})
	if err != nil {
		return nil, err
	}
	s.noteLimit(len(readers), maxRows)
	readers = slices.DeleteFunc(readers, func(r db.ReadersOfRow) bool { return !s.repair.keepsResult(r) })
	startTimes, err := s.readStartTimes(ctx, readers)
	if err != nil {
		return nil, err
	}
	// Most readers started after their parents had finished. That saves searching those parents for changes.
	readers = slices.DeleteFunc(readers, func(r db.ReadersOfRow) bool {
		started, hasStarted := startTimes[r.Node]
		finished := finishTimes[r.Source]
		return !hasStarted || finished.InfinityModifier == pgtype.Finite && !finished.Time.After(started)
	})
	var sources []int32
	for _, r := range readers {
		if !s.repair[r.Source].Succeeds {
			sources = append(sources, r.Source)
		}
	}
	changeTimes, err := s.readChangeTimes(ctx, s.run, distinct(sources)...)
	for _, r := range readers {
		willChange := s.repair[r.Source].Succeeds
		if !willChange && !changeTimes[r.Source].After(startTimes[r.Node]) {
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
	rows, err := s.q.ResetParents(ctx, db.ResetParentsParams{ID: s.run, MaxRows: maxRows})
	s.noteLimit(len(rows), maxRows)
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

// readStartTimes returns when each reader started the oldest work that it keeps. It omits those that keep none.
func (s *search) readStartTimes(ctx context.Context, readers []db.ReadersOfRow) (map[int32]time.Time, error) {
	if len(readers) == 0 {
		return nil, nil
	}
	nodes := make([]int32, len(readers))
	for i, r := range readers {
		nodes[i] = r.Node
	}
	rows, err := s.q.StartsOfKeptWork(ctx, db.StartsOfKeptWorkParams{ID: s.run, Nodes: distinct(nodes), MaxMembers: sampledMembers, MaxRows: maxRows})
	s.noteLimit(len(rows), maxRows)
	times := map[int32]time.Time{}
	keepEarliest := func(node int32, at time.Time) {
		if earliest, isKnown := times[node]; !isKnown || at.Before(earliest) {
			times[node] = at
		}
	}
	for _, row := range rows {
		if row.StartedAt.Valid {
			keepEarliest(row.Node, row.StartedAt.Time)
		}
		if row.ReadyAt.Valid && !s.repair[row.Node].IsHeldBack {
			keepEarliest(row.Node, row.ReadyAt.Time)
		}
		if call, _ := tables.DecodeCall(row.FirstCall, nil); call.GetAtUs() != 0 { // a damaged call has no time
			keepEarliest(row.Node, time.UnixMicro(call.GetAtUs()).Add(callClockError))
		}
	}
	return times, err
}

// readChangeTimes returns when some nodes of a run last changed. It omits those that have not.
func (s *search) readChangeTimes(ctx context.Context, run uid.Workflow, nodes ...int32) (map[int32]time.Time, error) {
	if len(nodes) == 0 {
		return nil, nil
	}
	rows, err := s.q.LastChanges(ctx, db.LastChangesParams{ID: run, Nodes: nodes, MaxMembers: maxRows})
	times := make(map[int32]time.Time, len(rows))
	for _, row := range rows {
		times[row.Node] = row.ChangedAt.Time
	}
	return times, err
}

// findWaits returns the waits for other runs that finished before their targets changed.
func (s *search) findWaits(ctx context.Context) (outOfDate []int32, err error) {
	waits, err := s.q.WaitsBeforeRepairs(ctx, db.WaitsBeforeRepairsParams{ID: s.run, MaxWaits: maxRows, MaxRows: maxWaits})
	if err != nil {
		return nil, err
	}
	s.noteLimit(len(waits), maxWaits)
	for _, wait := range waits {
		changeTimes, err := s.readChangeTimes(ctx, wait.Target, wait.TargetNode)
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
