package schedule

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/schedule/recur"
)

// Preview returns the next times of a schedule, and warnings about it. The schedule does not have to be stored.
func (k *Keeper) Preview(now time.Time, req *heddlev1.ScheduleServicePreviewRequest) (*heddlev1.ScheduleServicePreviewResponse, error) {
	s := req.GetSchedule()
	rules, err := recur.New(&heddlev1.Schedule{Name: "preview", Cron: s.GetCron(), Zone: s.GetZone(), Start: s.GetStart(), End: s.GetEnd()}, now)
	if err != nil {
		return nil, wire.Within("schedule", toAPIError(err))
	}
	out := &heddlev1.ScheduleServicePreviewResponse{Words: rules.Spec.Words(), Next: rules.Coming(now, int(req.GetTimes()))}
	withAllFields := proto.CloneOf(s)
	withAllFields.Name = "preview"
	// The other fields only add warnings. If they are invalid, Put reports that.
	if fullRules, err := recur.New(withAllFields, now); err == nil {
		rules = fullRules
	}
	out.Warnings = rules.Warnings(s.GetWork(), now)
	return out, nil
}

const (
	calendarPageSize   = 1000 // schedules per query
	maxCalendarEntries = 5000
	maxCalendarSpan    = 31 * 24 * time.Hour
	week               = 7 * 24 * time.Hour
)

// Calendar returns the times of all schedules in a period, by default the next week. A schedule's times within one
// hour share an entry.
func (k *Keeper) Calendar(ctx context.Context, now time.Time, req *heddlev1.ScheduleServiceCalendarRequest) (*heddlev1.ScheduleServiceCalendarResponse, error) {
	from, err := wire.Timestamp("from", req.GetFrom())
	if err != nil {
		return nil, err
	}
	to, err := wire.Timestamp("to", req.GetTo())
	if err != nil {
		return nil, err
	}
	if from.IsZero() {
		from = now
	}
	if to.IsZero() {
		to = from.Add(week)
	}
	if !from.Before(to) || to.Sub(from) > maxCalendarSpan {
		return nil, wire.Invalid("to", "%s is not within 31 days after %s", to.Format(time.RFC3339), from.Format(time.RFC3339))
	}
	out := &heddlev1.ScheduleServiceCalendarResponse{}
	for after := ""; ; {
		rows, err := k.queries.ScheduleSpecs(ctx, db.ScheduleSpecsParams{After: after, MaxRows: calendarPageSize})
		if err != nil {
			return nil, fmt.Errorf("calendar: %w", err)
		}
		visible, err := keepInScope(ctx, k, slices.Clone(rows), func(r db.ScheduleSpecsRow) string { return r.Name })
		if err != nil {
			return nil, fmt.Errorf("calendar: %w", err)
		}
		for _, r := range visible {
			schedule := scheduleRow{createdAt: r.CreatedAt.Time, spec: r.Spec}
			if rules, err := schedule.parseRules(); err == nil {
				out.Entries = append(out.Entries, entriesByHour(r.Name, rules, from, to)...)
			}
		}
		if len(rows) < calendarPageSize {
			break
		}
		after = rows[len(rows)-1].Name
	}
	slices.SortStableFunc(out.Entries, func(a, b *heddlev1.CalendarEntry) int { return a.GetAt().AsTime().Compare(b.GetAt().AsTime()) })
	if len(out.Entries) > maxCalendarEntries {
		out.Entries = out.Entries[:maxCalendarEntries]
		out.More = true
	}
	return out, nil
}

// entriesByHour returns an entry for each hour in which the schedule has times in [from, to).
func entriesByHour(name string, rules *recur.Rules, from, to time.Time) []*heddlev1.CalendarEntry {
	var out []*heddlev1.CalendarEntry
	for at := rules.Next(from.Add(-time.Nanosecond)); !at.IsZero() && at.Before(to) && len(out) < maxCalendarEntries; {
		end := at.Truncate(time.Hour).Add(time.Hour)
		if end.After(to) {
			end = to
		}
		n := rules.Count(at.Add(-time.Second), end.Add(-time.Nanosecond))
		out = append(out, &heddlev1.CalendarEntry{Name: name, At: tables.ProtoTime(at), Times: int32(min(n, math.MaxInt32))})
		at = rules.Next(end.Add(-time.Nanosecond))
	}
	return out
}
