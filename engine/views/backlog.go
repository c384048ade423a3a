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
	"github.com/heddle-io/heddle/internal/resource"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// A backlog has so many of the largest lanes and keys.
	backlogLanes, backlogKeys = 5000, 100
	// pacePeriod is how far back the ends go that say how fast a batch is.
	pacePeriod = 5 * time.Minute
	// streamsCounted is how many streams Due counts.
	streamsCounted = 2000
)

// The sorts of rows of BacklogOf.
const (
	byRoute = iota
	byLane
	byKey
)

// Backlog returns what is open in a batch, 0 being the root; nil if it has ended.
func (v *Views) Backlog(ctx context.Context, id uid.Workflow, node int32) (*forecast.Backlog, error) {
	v, done, err := v.still(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	b, err := v.backlog(ctx, id, node)
	if err != nil {
		return nil, fmt.Errorf("batch %s/%d: %w", id, node, err)
	}
	return b, nil
}

func (v *Views) backlog(ctx context.Context, id uid.Workflow, node int32) (*forecast.Backlog, error) {
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	w, row, err := v.batchRow(ctx, id, node)
	if err != nil || row.State == tables.StateEnded {
		return nil, err
	}
	b := &forecast.Backlog{Keys: map[string]forecast.Jobs{}}
	open, err := v.rdb.HasOpenBatch(ctx, db.HasOpenBatchParams{WorkflowID: id, Lo: row.Lo, Hi: row.Hi})
	switch {
	case err != nil:
		return nil, err
	case w.Flags&tables.FlagPaused != 0:
		b.Unknown = "the workflow is paused"
	case row.State == tables.StateBlocked:
		b.Unknown = "the batch has not started yet"
	case open || row.Flags&tables.FlagOpen != 0:
		b.Unknown = "more jobs may be added until it is sealed"
	}
	rows, err := v.rdb.BacklogOf(ctx, db.BacklogOfParams{
		WorkflowID: id, Batch: node, Lo: row.Lo, Hi: row.Hi, Now: tables.TimeParam(now), Leased: v.leasedNodes(id), MostLanes: backlogLanes, MostKeys: backlogKeys,
	})
	if err != nil {
		return nil, err
	}
	kinds := map[int32]int{} // their places, by route
	for _, r := range rows {
		jobs, lane := forecast.Jobs{Open: r.Open, Due: r.Due - r.Running, Blocked: r.Blocked, Running: r.Running}, resource.Unpack(r.Key)
		switch r.Sort {
		case byRoute:
			kinds[r.Route] = len(b.Kinds)
			if err := v.addKind(ctx, b, r.Route, jobs, r.LastDue.Time, now); err != nil {
				return nil, err
			}
		case byLane:
			k := &b.Kinds[kinds[r.Route]]
			k.Lanes = append(k.Lanes, forecast.Lane{Uses: lane.Names(), Jobs: jobs})
		case byKey:
			jobs.Add(b.Keys[resource.Key+lane.Key])
			b.Keys[resource.Key+lane.Key] = jobs
		}
	}
	lately, err := v.rdb.RanLately(ctx, db.RanLatelyParams{WorkflowID: id, Lo: row.Lo, Hi: row.Hi, Since: tables.TimeParam(now.Add(-pacePeriod))})
	for _, r := range lately {
		if i, open := kinds[r.Route]; open && r.Route >= 0 {
			k := &b.Kinds[i]
			k.Pace = float64(r.Jobs) / max(now.Sub(r.First.Time), time.Second).Seconds()
			k.Ran, k.Longest = time.Duration(r.Mean*float64(time.Second)), time.Duration(r.Longest*float64(time.Second))
		}
	}
	return b, err
}

// addKind adds the jobs of a route. last is when the last of its released ones is due.
func (v *Views) addKind(ctx context.Context, b *forecast.Backlog, id int32, jobs forecast.Jobs, last, now time.Time) error {
	if model.AwaitsSignal(id) {
		b.Unknown = cmp.Or(b.Unknown, "it waits for a signal or a decision")
		return nil
	}
	if last.After(now) {
		b.Timer = max(b.Timer, last.Sub(now))
	}
	if id == model.RouteSleep {
		if jobs.Blocked > 0 {
			b.Unknown = cmp.Or(b.Unknown, "it has a pause that has not begun")
		}
		return nil
	}
	route, err := v.writer.Route(ctx, id)
	if err != nil {
		return err
	}
	paused, err := v.rdb.QueuePaused(ctx, route.Queue)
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
	streams, err := v.rdb.DueByStream(ctx, db.DueByStreamParams{Now: tables.TimeParam(now), MostStreams: streamsCounted, MaxRows: counted})
	if err != nil {
		return nil, fmt.Errorf("count the due jobs: %w", err)
	}
	due := &forecast.Due{Jobs: map[string]int64{}, More: map[string]bool{}, Partial: len(streams) == streamsCounted}
	for _, s := range streams {
		route, err := v.writer.Route(ctx, s.Route)
		if err != nil {
			return nil, err
		}
		lane := resource.Unpack(s.Key)
		for _, name := range append(lane.Names(), resource.Queue+route.Queue, resource.Kind+route.Kind) {
			due.Jobs[name] += s.Due
			if s.Due == counted {
				due.More[name] = true
			}
		}
	}
	return due, nil
}
