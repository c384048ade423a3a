package views

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// These constants bound the points of a history, and the period that it covers.
const (
	defaultPoints    = 300
	maxPoints        = 2000
	maxHistoryPeriod = 366 * 24 * time.Hour
)

// History sums up the statistics into points of equal width, oldest first, including empty ones.
// If the period begins more than two days ago, each point covers whole hours.
func (v *Views) History(ctx context.Context, req *heddlev1.StatsServiceHistoryRequest) (*heddlev1.StatsServiceHistoryResponse, error) {
	points := int64(req.GetPoints())
	switch {
	case points == 0:
		points = defaultPoints
	case points < 1 || points > maxPoints:
		return nil, tables.Invalid("points is %d, must be 1 to %d", points, maxPoints)
	}
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(tables.CheckTime("from", req.GetFrom()), tables.CheckTime("to", req.GetTo())); err != nil {
		return nil, err
	}
	to := now.Add(time.Minute)
	if req.GetTo() != nil {
		to = req.GetTo().AsTime()
	}
	from := to.Add(-oneDay)
	if req.GetFrom() != nil {
		from = req.GetFrom().AsTime()
	}
	if !from.Before(to) || to.Sub(from) > maxHistoryPeriod {
		return nil, tables.Invalid("from %s to %s is not a period of up to 366 days", from.Format(time.RFC3339), to.Format(time.RFC3339))
	}
	// Older statistics are stored by the hour, so their points must cover whole hours.
	unit := time.Minute
	if from.Before(now.Add(-tables.StatsByMinuteFor)) {
		unit = time.Hour
	}
	from = from.Truncate(unit)
	to = to.Truncate(time.Minute)
	units := max(int64((to.Sub(from)+unit-1)/unit), 1)
	width := (units + points - 1) / points
	points = (units + width - 1) / width
	width *= int64(unit / time.Minute)
	f := jobFilter{anyRoute: true}
	if err := f.narrowToRoutes(ctx, v, routeNames{queue: req.GetQueue(), kind: req.GetKind()}); err != nil {
		return nil, err
	}
	resp := &heddlev1.StatsServiceHistoryResponse{WidthMinutes: int32(width)}
	resp.Points, err = v.sumStatistics(ctx, from, int(points), time.Duration(width)*time.Minute, &f)
	if err != nil {
		return nil, fmt.Errorf("history: %w", err)
	}
	return resp, nil
}

// LastMinutes returns the statistics of each of the last n minutes, including the present one.
func (v *Views) LastMinutes(ctx context.Context, n int) ([]*heddlev1.Minute, error) {
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	f, err := v.filterOfScope(ctx)
	if err != nil {
		return nil, err
	}
	points, err := v.sumStatistics(ctx, now.Truncate(time.Minute).Add(-time.Duration(n-1)*time.Minute), n, time.Minute, f)
	if err != nil {
		return nil, fmt.Errorf("last minutes: %w", err)
	}
	return points, nil
}

// LastDay sums up the last 24 hours.
func (v *Views) LastDay(ctx context.Context) (*heddlev1.Minute, error) {
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	if scopeOf(ctx).Tenant() != "" { // the statistics are not kept by tenant
		return &heddlev1.Minute{}, nil
	}
	f, err := v.filterOfScope(ctx)
	if err != nil {
		return nil, err
	}
	points, err := v.sumStatistics(ctx, now.Truncate(time.Minute).Add(-oneDay), 1, oneDay+time.Minute, f)
	if err != nil {
		return nil, fmt.Errorf("last day: %w", err)
	}
	return points[0], nil
}

// sumStatistics sums up the statistics of a filter's routes into n points of the given width, beginning at from.
func (v *Views) sumStatistics(ctx context.Context, from time.Time, n int, width time.Duration, f *jobFilter) ([]*heddlev1.Minute, error) {
	sums, err := v.readDB.SumMinutes(ctx, db.SumMinutesParams{
		FromAt:   tables.TimeParam(from),
		ToAt:     tables.TimeParam(from.Add(time.Duration(n) * width)),
		Width:    int32(width / time.Second),
		AnyRoute: f.anyRoute,
		Routes:   f.routes,
	})
	if err != nil {
		return nil, err
	}
	points := make([]*heddlev1.Minute, n)
	for i := range points {
		points[i] = &heddlev1.Minute{At: tables.ProtoTime(from.Add(time.Duration(i) * width))}
	}
	for _, sum := range sums {
		if sum.Point < 0 || int(sum.Point) >= n {
			continue
		}
		p := points[sum.Point]
		p.Succeeded = sum.Succeeded
		p.Failed = sum.Failed
		p.Cancelled = sum.Cancelled
		p.Retried = sum.Retried
		if all := sum.Succeeded + sum.Failed + sum.Cancelled + sum.Retried; all > 0 {
			p.RunUs = sum.RunUs / all
			p.WaitUs = sum.WaitUs / all
		}
	}
	return points, nil
}
