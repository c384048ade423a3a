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

// Points of a history.
const (
	defaultPoints = 300
	mostPoints    = 2000
	longestPast   = 366 * 24 * time.Hour
)

// History sums the statistics up into points of equal width, oldest first,
// empty ones as well. Points that begin more than two days ago are of whole
// hours.
func (v *Views) History(ctx context.Context, req *heddlev1.StatsServiceHistoryRequest) (*heddlev1.StatsServiceHistoryResponse, error) {
	points := int64(req.GetPoints())
	switch {
	case points == 0:
		points = defaultPoints
	case points < 1 || points > mostPoints:
		return nil, tables.Invalid("points is %d, must be 1 to %d", points, mostPoints)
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
	from := to.Add(-dayBack)
	if req.GetFrom() != nil {
		from = req.GetFrom().AsTime()
	}
	if !from.Before(to) || to.Sub(from) > longestPast {
		return nil, tables.Invalid("from %s to %s is not a period of up to 366 days", from.Format(time.RFC3339), to.Format(time.RFC3339))
	}
	// What is kept by the hour fits into points of whole hours.
	unit := time.Minute
	if from.Before(now.Add(-tables.StatsByMinuteFor)) {
		unit = time.Hour
	}
	from, to = from.Truncate(unit), to.Truncate(time.Minute)
	units := max(int64((to.Sub(from)+unit-1)/unit), 1)
	width := (units + points - 1) / points
	points = (units + width - 1) / width
	width *= int64(unit / time.Minute)
	f := jobFilter{anyRoute: true}
	if err := f.readRoutes(ctx, v, [2]string{req.GetQueue(), req.GetKind()}); err != nil {
		return nil, err
	}
	resp := &heddlev1.StatsServiceHistoryResponse{WidthMinutes: int32(width)}
	resp.Points, err = v.minutes(ctx, from, int(points), time.Duration(width)*time.Minute, f.anyRoute, f.routes)
	if err != nil {
		return nil, fmt.Errorf("history: %w", err)
	}
	return resp, nil
}

// LastMinutes are the last n minutes, the present one included.
func (v *Views) LastMinutes(ctx context.Context, n int) ([]*heddlev1.Minute, error) {
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	points, err := v.minutes(ctx, now.Truncate(time.Minute).Add(-time.Duration(n-1)*time.Minute), n, time.Minute, true, nil)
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
	points, err := v.minutes(ctx, now.Truncate(time.Minute).Add(-dayBack), 1, dayBack+time.Minute, true, nil)
	if err != nil {
		return nil, fmt.Errorf("last day: %w", err)
	}
	return points[0], nil
}

func (v *Views) minutes(ctx context.Context, from time.Time, n int, width time.Duration, anyRoute bool, routes []int32) ([]*heddlev1.Minute, error) {
	sums, err := v.rdb.SumMinutes(ctx, db.SumMinutesParams{
		FromAt: tables.TimeParam(from), ToAt: tables.TimeParam(from.Add(time.Duration(n) * width)), Width: int32(width / time.Second), AnyRoute: anyRoute, Routes: routes,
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
		p.Succeeded, p.Failed, p.Cancelled, p.Retried = sum.Succeeded, sum.Failed, sum.Cancelled, sum.Retried
		if all := sum.Succeeded + sum.Failed + sum.Cancelled + sum.Retried; all > 0 {
			p.RunUs, p.WaitUs = sum.RunUs/all, sum.WaitUs/all
		}
	}
	return points, nil
}
