package views

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgtype"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Kinds compares the last minutes of each kind with those an hour and a day earlier. It reads only
// the statistics.
func (v *Views) Kinds(ctx context.Context, req *heddlev1.StatsServiceKindsRequest) (*heddlev1.StatsServiceKindsResponse, error) {
	limit, err := groupLimit(req.GetLimit())
	if err != nil {
		return nil, err
	}
	minutes := cmp.Or(req.GetMinutes(), 5)
	if minutes < 1 || minutes > 60 {
		return nil, tables.Invalid("minutes is %d, must be 1 to 60", minutes)
	}
	f := jobFilter{anyRoute: true}
	if err := f.narrowToRoutes(ctx, v, routeNames{queue: req.GetQueue()}); err != nil {
		return nil, err
	}
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	width := time.Duration(minutes) * time.Minute
	rows, err := v.readDB.KindPeriods(ctx, db.KindPeriodsParams{
		FromAt:   tables.TimeParam(now.Truncate(time.Minute).Add(-width)),
		Width:    pgtype.Interval{Microseconds: width.Microseconds(), Valid: true},
		AnyRoute: f.anyRoute,
		Routes:   f.routes,
	})
	if err != nil {
		return nil, fmt.Errorf("statistics of kinds: %w", err)
	}
	periods := map[string][3]*db.KindPeriodsRow{}
	for i, r := range rows {
		if strings.Contains(strings.ToLower(r.Kind), strings.ToLower(req.GetSearch())) {
			ofKind := periods[r.Kind]
			ofKind[r.Period] = &rows[i]
			periods[r.Kind] = ofKind
		}
	}
	var kinds []*heddlev1.KindStats
	for _, kind := range slices.Sorted(maps.Keys(periods)) {
		kinds = append(kinds, kindStats(kind, periods[kind]))
	}
	failures := func(p *heddlev1.KindPeriod) int64 { return p.GetFailed() + p.GetRetried() }
	slices.SortStableFunc(kinds, func(a, b *heddlev1.KindStats) int {
		return cmp.Or(cmp.Compare(b.Slower, a.Slower), cmp.Compare(failures(b.Now), failures(a.Now)), cmp.Compare(b.Now.GetSucceeded(), a.Now.GetSucceeded()))
	})
	shown := min(limit, len(kinds))
	return &heddlev1.StatsServiceKindsResponse{Kinds: kinds[:shown], More: int32(len(kinds) - shown)}, nil
}

// kindStats returns the statistics of a kind from the rows of three periods: now, an hour earlier and a day earlier.
func kindStats(kind string, rows [3]*db.KindPeriodsRow) *heddlev1.KindStats {
	var periods [3]*heddlev1.KindPeriod
	var times [3]tables.Times
	for i, r := range rows {
		if r == nil {
			continue
		}
		p := &heddlev1.KindPeriod{
			From:      tables.ProtoTimeOfColumn(r.Began),
			Succeeded: r.Succeeded,
			Failed:    r.Failed,
			Retried:   r.Retried,
			Cancelled: r.Cancelled,
		}
		periods[i] = p
		times[i] = tables.UnpackTimes(r.Times)
		if len(r.Times) > 0 {
			ran, waited := times[i].Percentile(50)
			p.RunP50 = durationpb.New(ran)
			p.WaitP50 = durationpb.New(waited)
			ran, waited = times[i].Percentile(95)
			p.RunP95 = durationpb.New(ran)
			p.WaitP95 = durationpb.New(waited)
		}
	}
	return &heddlev1.KindStats{
		Kind:        kind,
		Now:         periods[0],
		HourEarlier: periods[1],
		DayEarlier:  periods[2],
		Slower:      max(slowdownFactor(times[0], times[1]), slowdownFactor(times[0], times[2])),
	}
}

// slowdownFactor returns by which factor attempts take longer than before, at the median or the 95th
// percentile. It returns 0 if there are too few attempts, or the difference is too small to tell.
func slowdownFactor(now, before tables.Times) (factor float64) {
	for percent, needed := range map[int64]int64{50: 3, 95: 20} {
		current, _ := now.Percentile(percent)
		earlier, _ := before.Percentile(percent)
		if min(now.Count(), before.Count()) >= needed && current >= 2*earlier && current-earlier >= 10*time.Millisecond {
			factor = max(factor, float64(current)/float64(earlier))
		}
	}
	return factor
}
