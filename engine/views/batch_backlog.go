package views

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/heddle-io/heddle/engine/internal/forecast"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/rules/resource"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// maxBacklogLanes and maxBacklogKeys bound the lanes and keys of a backlog. It has the largest ones.
	maxBacklogLanes = 5000
	maxBacklogKeys  = 100
	// maxHoldingNodes bounds the failures on hold that a backlog names.
	maxHoldingNodes = 3
	// pacePeriod is the period over which the speed of a batch is measured.
	pacePeriod = 5 * time.Minute
	// maxStreamsCounted bounds the streams that Due reads.
	maxStreamsCounted = 2000
)

// Each row of the query BacklogOf counts the jobs of a route, a lane or a key. Its column Sort says which.
const (
	backlogRowOfRoute = iota
	backlogRowOfLane
	backlogRowOfKey
)

// Backlog returns the open jobs of a batch, counted for a forecast of its end. Node 0 is the root.
// It returns nil if the batch has ended.
func (v *Views) Backlog(ctx context.Context, id uid.Workflow, node int32) (*forecast.Backlog, error) {
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	b, err := v.readBacklog(ctx, id, node)
	if err != nil {
		return nil, fmt.Errorf("batch %s/%d: %w", id, node, err)
	}
	return b, nil
}

func (v *Views) readBacklog(ctx context.Context, id uid.Workflow, node int32) (*forecast.Backlog, error) {
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	w, row, err := v.readBatchRow(ctx, id, node)
	if err != nil || row.State == tables.StateEnded {
		return nil, err
	}
	b := &forecast.Backlog{Keys: map[string]forecast.Jobs{}}
	open, err := v.readDB.HasOpenBatch(ctx, db.HasOpenBatchParams{WorkflowID: id, Lo: row.Lo, Hi: row.Hi})
	switch {
	case err != nil:
		return nil, err
	case w.Flags&tables.FlagPaused != 0:
		b.Unknown = "the workflow is paused"
	case row.State == tables.StateBlocked:
		b.Unknown = "the batch has not started yet"
	case open || row.Flags&tables.FlagOpen != 0:
		b.Unknown = "more jobs may be added until it is sealed (closed to new jobs)"
	}
	if err := v.addHoldsToBacklog(ctx, b, row); err != nil {
		return nil, err
	}
	rows, err := v.readDB.BacklogOf(ctx, db.BacklogOfParams{
		WorkflowID: id,
		Batch:      node,
		Lo:         row.Lo,
		Hi:         row.Hi,
		Now:        tables.TimeParam(now),
		Leased:     v.leasedNodes(id),
		MostLanes:  maxBacklogLanes,
		MostKeys:   maxBacklogKeys,
		ParkedFlag: tables.FlagParked,
	})
	if err != nil {
		return nil, err
	}
	kinds := map[int32]int{} // indexes into b.Kinds, by route
	for _, r := range rows {
		jobs := forecast.Jobs{Open: r.Open, Due: r.Due - r.Running, Blocked: r.Blocked, Running: r.Running}
		lane := resource.Unpack(r.Key)
		switch r.Sort {
		case backlogRowOfRoute:
			kinds[r.Route] = len(b.Kinds)
			if err := v.addToBacklog(ctx, b, r.Route, jobs, r.LastDue.Time, now); err != nil {
				return nil, err
			}
			if err := v.addWaitingToBacklog(ctx, b, &r); err != nil {
				return nil, err
			}
		case backlogRowOfLane:
			k := &b.Kinds[kinds[r.Route]]
			k.Lanes = append(k.Lanes, forecast.Lane{Uses: lane.Names(), Jobs: jobs})
		case backlogRowOfKey:
			jobs.Add(b.Keys[resource.Key+lane.Key])
			b.Keys[resource.Key+lane.Key] = jobs
		}
	}
	recentEnds, err := v.readDB.RanLately(ctx, db.RanLatelyParams{
		WorkflowID: id,
		Lo:         row.Lo,
		Hi:         row.Hi,
		Since:      tables.TimeParam(now.Add(-pacePeriod)),
	})
	for _, r := range recentEnds {
		if i, open := kinds[r.Route]; open && r.Route >= 0 {
			k := &b.Kinds[i]
			k.Pace = float64(r.Jobs) / max(now.Sub(r.First.Time), time.Second).Seconds()
			k.Ran = time.Duration(r.Mean * float64(time.Second))
			k.Longest = time.Duration(r.Longest * float64(time.Second))
		}
	}
	return b, err
}

// addHoldsToBacklog adds the nodes that have failed with HoldOnFailure, and whose continuations are waiting for a decision.
func (v *Views) addHoldsToBacklog(ctx context.Context, b *forecast.Backlog, batch *db.Batch) error {
	sums, err := v.readDB.BatchSums(ctx, []uid.Workflow{batch.WorkflowID})
	if err != nil || batch.Failed == 0 && sumOf(sums, batch.WorkflowID).Failed == 0 { // spares the scan of the finished jobs
		return err
	}
	nodes, err := v.readDB.HoldingNodes(ctx, db.HoldingNodesParams{ID: batch.WorkflowID, Lo: batch.Lo, Hi: batch.Hi, MaxRows: maxHoldingNodes})
	for _, n := range nodes {
		name, err := v.nameByPath(ctx, batch.WorkflowID, n.Node)
		if err != nil {
			return err
		}
		held := forecast.HeldFailure{Node: n.Node, Text: name + " has failed, and holds the jobs after it until it is retried or resolved (given up)"}
		if n.Route != 0 {
			route, err := v.writer.Route(ctx, n.Route)
			if err != nil {
				return err
			}
			held.Kind = route.Kind
		}
		b.Held = append(b.Held, held)
		b.Unknown = cmp.Or(b.Unknown, held.Text)
	}
	return err
}

// addWaitingToBacklog adds the waiting jobs that the row of a route counts.
func (v *Views) addWaitingToBacklog(ctx context.Context, b *forecast.Backlog, r *db.BacklogOfRow) error {
	route, err := v.writer.Route(ctx, r.Route)
	for _, w := range []forecast.Waiting{
		{Kind: route.Kind, Jobs: r.Due - r.Running, Example: r.DueNode},
		{Kind: route.Kind, Jobs: r.Open - r.Blocked - r.Due, Example: r.LaterNode},
		{Kind: route.Kind, Jobs: r.Parked, Example: r.ParkedNode},
	} {
		if w.Example != 0 {
			b.Waiting = append(b.Waiting, w)
		}
	}
	return err
}

// addToBacklog adds the jobs of a route to a backlog, or sets the reason why no forecast is possible.
// last is when the last of the route's released jobs is due.
func (v *Views) addToBacklog(ctx context.Context, b *forecast.Backlog, id int32, jobs forecast.Jobs, last, now time.Time) error {
	if id == model.RouteEnded {
		b.Unknown = cmp.Or(b.Unknown, "it waits for another run")
		return nil
	}
	if model.AwaitsSignal(id) {
		b.Unknown = cmp.Or(b.Unknown, "it contains a wait for a signal or an approval")
		return nil
	}
	if last.After(now) {
		b.Timer = max(b.Timer, last.Sub(now))
	}
	if id == model.RouteSleep {
		if jobs.Blocked > 0 {
			b.Unknown = cmp.Or(b.Unknown, "it contains a sleep that has not started")
		}
		return nil
	}
	route, err := v.writer.Route(ctx, id)
	if err != nil {
		return err
	}
	paused, err := v.readDB.QueuePaused(ctx, route.Queue)
	switch {
	case paused:
		b.Unknown = cmp.Or(b.Unknown, fmt.Sprintf("queue %q is paused", route.Queue))
	case strings.HasPrefix(route.Kind, flow.Prefix):
		b.Unknown = cmp.Or(b.Unknown, "its flows may make more calls")
	}
	b.Kinds = append(b.Kinds, forecast.Kind{Queue: route.Queue, Kind: route.Kind, Jobs: jobs})
	return err
}

// Due counts the due jobs of all workflows by resource.
func (v *Views) Due(ctx context.Context) (*forecast.Due, error) {
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	streams, err := v.readDB.DueByStream(ctx, db.DueByStreamParams{
		Now:         tables.TimeParam(now),
		MostStreams: maxStreamsCounted,
		MaxRows:     maxCount,
	})
	if err != nil {
		return nil, fmt.Errorf("count the due jobs: %w", err)
	}
	due := &forecast.Due{Jobs: map[string]int64{}, More: map[string]bool{}, Partial: len(streams) == maxStreamsCounted}
	for _, s := range streams {
		route, err := v.writer.Route(ctx, s.Route)
		if err != nil {
			return nil, err
		}
		lane := resource.Unpack(s.Key)
		for _, name := range lane.AllNames(route.Queue, route.Kind) {
			due.Jobs[name] += s.Due
			if s.Due == maxCount {
				due.More[name] = true
			}
		}
	}
	return due, nil
}
