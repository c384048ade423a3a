package views

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// maxWaitingPerQueue bounds the count of one queue's waiting jobs, and maxWaitingInAll the counts of all
// queues together. With very many routes, each is counted less far, but at least to minCountPerRoute.
const (
	maxWaitingPerQueue = 10_000
	maxWaitingInAll    = 1_000_000
	minCountPerRoute   = 100
	// maxLeasesRead bounds the leases that are read to tell running jobs from waiting ones.
	maxLeasesRead = 50_000
)

// Queues returns every queue in the caller's scope to which a job was ever submitted, with its waiting jobs. The count of
// running jobs is left empty, since the scheduler has it.
func (v *Views) Queues(ctx context.Context) ([]*heddlev1.Queue, error) {
	return v.QueuesUpTo(ctx, maxWaitingPerQueue)
}

// QueuesUpTo is Queues with another bound for the count of each queue's waiting jobs.
func (v *Views) QueuesUpTo(ctx context.Context, upTo int64) ([]*heddlev1.Queue, error) {
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	names, err := v.readDB.ListQueues(ctx)
	if err != nil {
		return nil, fmt.Errorf("list queues: %w", err)
	}
	scope := scopeOf(ctx)
	names = slices.DeleteFunc(names, func(q db.ListQueuesRow) bool { return !scope.HasQueue(q.Name) })
	queues := make([]*heddlev1.Queue, len(names))
	byName := make(map[string]*heddlev1.Queue, len(names))
	for i, q := range names {
		queues[i] = &heddlev1.Queue{Name: q.Name, Paused: q.Paused}
		byName[q.Name] = queues[i]
	}
	routes, err := v.writer.Routes(ctx)
	if err != nil {
		return nil, fmt.Errorf("list queues: %w", err)
	}
	routes = slices.DeleteFunc(routes, func(r dispatch.Route) bool { return !scope.HasQueue(r.Queue) })
	ended, err := v.endedPerSecond(ctx, now)
	if err != nil {
		return nil, err
	}
	ids := make([]int32, len(routes))
	queueOf := make(map[int32]string, len(routes))
	for i, r := range routes {
		ids[i] = r.ID
		queueOf[r.ID] = r.Queue
	}
	p := db.QueuesWaitingParams{Routes: ids, Now: tables.TimeParam(now), LeasedIds: []uid.Workflow{}, LeasedNodes: []int32{}}
	for _, l := range v.leases().LeasedBefore(uid.Job{Workflow: paging.LastKey.ID, Node: paging.LastKey.Node}, maxLeasesRead) {
		p.LeasedIds = append(p.LeasedIds, l.Job.Workflow)
		p.LeasedNodes = append(p.LeasedNodes, l.Job.Node)
	}
	waiting, limit, err := v.waitingByRoute(ctx, p, upTo)
	if err != nil {
		return nil, fmt.Errorf("jobs of queues: %w", err)
	}
	for _, w := range waiting {
		q := byName[queueOf[w.Route]]
		if q == nil {
			continue // the queue was created between the two reads
		}
		q.Rate += ended[w.Route]
		q.Available += w.Jobs
		q.More = q.More || w.Jobs >= limit
		if q.Available >= upTo {
			q.Available = upTo
			q.More = true
		}
		if oldest := tables.ProtoTimeOfColumn(w.Oldest); oldest != nil && (q.Oldest == nil || oldest.AsTime().Before(q.Oldest.AsTime())) {
			q.Oldest = oldest
		}
	}
	return queues, nil
}

// waitingByRoute counts the waiting jobs of routes, and returns the limit to which it has counted
// each. The routes share a budget of rows equally. If upTo is above the admin page's limit, the
// routes that have used up their shares are counted again, and share the whole budget.
func (v *Views) waitingByRoute(ctx context.Context, p db.QueuesWaitingParams, upTo int64) (rows []db.QueuesWaitingRow, limit int64, err error) {
	share := func() int64 { return min(upTo, max(minCountPerRoute, maxWaitingInAll/int64(max(1, len(p.Routes))))) }
	limit = share()
	p.MaxRows = int32(limit)
	rows, err = v.readDB.QueuesWaiting(ctx, p)
	if err != nil {
		return nil, 0, err
	}
	full := func(r db.QueuesWaitingRow) bool { return r.Jobs >= limit }
	p.Routes = nil
	for _, r := range rows {
		if full(r) {
			p.Routes = append(p.Routes, r.Route)
		}
	}
	if len(p.Routes) == 0 || share() < 2*limit || upTo <= maxWaitingPerQueue {
		return rows, limit, nil
	}
	p.MaxRows = int32(share())
	further, err := v.readDB.QueuesWaiting(ctx, p)
	return append(slices.DeleteFunc(rows, full), further...), share(), err
}

// endedPerSecond returns how many jobs of each route have ended per second, over the last one to two minutes.
func (v *Views) endedPerSecond(ctx context.Context, now time.Time) (map[int32]float64, error) {
	rows, err := v.readDB.EndedByRoute(ctx, tables.TimeParam(now))
	if err != nil {
		return nil, fmt.Errorf("pace of queues: %w", err)
	}
	seconds := now.Sub(now.Truncate(time.Minute).Add(-time.Minute)).Seconds()
	out := make(map[int32]float64, len(rows))
	for _, r := range rows {
		out[r.Route] = float64(r.Jobs) / seconds
	}
	return out, nil
}

// DueRoutes returns the routes that have due jobs, except those of paused queues.
func (v *Views) DueRoutes(ctx context.Context) ([]dispatch.Route, error) {
	rows, err := v.readDB.DueRoutes(ctx, int32(v.thresholds.StreamsProbed))
	if err != nil {
		return nil, fmt.Errorf("routes with due jobs: %w", err)
	}
	routes := make([]dispatch.Route, len(rows))
	for i, r := range rows {
		routes[i] = dispatch.Route{ID: r.ID, Queue: r.Queue, Kind: r.Kind}
	}
	return routes, nil
}
