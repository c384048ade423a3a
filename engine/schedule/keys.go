package schedule

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/schedule/recur"
)

// These limit one page of KeysOfTimes: its schedules and, roughly, the nodes of all their runs.
const (
	schedulesOnKeysPage = 100
	nodesOnKeysPage     = 5000
)

// keysCursor is where a page of KeysOfTimes begins: at the first schedule whose name sorts after the field after, and at its
// first time that is not before from.
type keysCursor struct {
	after string
	from  time.Time
}

func (c keysCursor) String() string { return strconv.FormatInt(c.from.UnixMicro(), 10) + "/" + c.after }

func parseKeysCursor(token string) (keysCursor, error) {
	if token == "" {
		return keysCursor{}, nil
	}
	microsText, after, _ := strings.Cut(token, "/")
	micros, err := strconv.ParseInt(microsText, 10, 64)
	if err != nil {
		return keysCursor{}, wire.Invalid("page_token", "is not a token that this method returned; omit it to start from the first page")
	}
	return keysCursor{after: after, from: time.UnixMicro(micros)}, tables.CheckText("page_token", after, tables.MaxNameBytes)
}

// KeysOfTimes returns a page of the jobs that schedules would start for their times without a run: those that are
// waiting, and those from filter.open_at until now. After a restore, they may have run before.
func (k *Keeper) KeysOfTimes(ctx context.Context, now time.Time, filter *heddlev1.JobFilter, token string) (*heddlev1.JobServiceKeysResponse, error) {
	cursor, err := parseKeysCursor(token)
	if err != nil {
		return nil, err
	}
	listed, err := k.queries.ListSchedules(ctx, db.ListSchedulesParams{After: cursor.after, MaxRows: schedulesOnKeysPage})
	if err != nil {
		return nil, fmt.Errorf("list schedules: %w", err)
	}
	page := &heddlev1.JobServiceKeysResponse{}
	remainingNodes := nodesOnKeysPage
	for _, entry := range listed {
		rows, err := k.queries.GetSchedule(ctx, entry.Name)
		if err != nil {
			return nil, fmt.Errorf("schedule %q: %w", entry.Name, err)
		}
		for _, row := range rows { // there is none if the schedule has just been deleted
			schedule := toScheduleRow(&row)
			nodesPerRun := max(schedule.nodes, 1)
			maxTimes := max(remainingNodes, 0)/nodesPerRun + 1
			times, rules, err := k.timesWithoutRun(ctx, &schedule, filter.GetOpenAt().AsTime(), cursor.from, now, maxTimes+1)
			if err != nil {
				return nil, fmt.Errorf("schedule %q: %w", entry.Name, err)
			}
			for _, at := range times[:min(len(times), maxTimes)] {
				page.Work = append(page.Work, k.keysOfTime(&runToStart{Fire: &recur.Fire{At: at}, row: &schedule, rules: rules}, filter)...)
			}
			if len(times) > maxTimes {
				page.NextPageToken = keysCursor{after: cursor.after, from: times[maxTimes]}.String()
				return page, nil
			}
			remainingNodes -= len(times) * nodesPerRun
		}
		cursor = keysCursor{after: entry.Name}
	}
	if len(listed) == schedulesOnKeysPage {
		page.NextPageToken = cursor.String()
	}
	return page, nil
}

// timesWithoutRun returns the first times of a schedule that are waiting, or that were due between dueSince and now and have
// no run. It leaves out those before pageStart. A schedule that cannot be read starts nothing, and so has none.
func (k *Keeper) timesWithoutRun(ctx context.Context, schedule *scheduleRow, dueSince, pageStart, now time.Time, limit int) ([]time.Time, *recur.Rules, error) {
	rules, fault := schedule.parseRules()
	if fault != nil {
		return nil, nil, nil
	}
	if at := rules.FirstDueFrom(dueSince); !at.IsZero() && at.Before(dueSince) {
		dueSince = at
	}
	first := slices.MaxFunc([]time.Time{dueSince, pageStart, schedule.createdAt}, time.Time.Compare)
	decided, err := k.queries.FatesOfTimes(ctx, db.FatesOfTimesParams{Schedule: schedule.id, First: tables.TimeParam(first), Last: tables.TimeParam(now)})
	if err != nil {
		return nil, nil, err
	}
	ranOrWaits := make(map[int64]bool, len(decided))
	for _, at := range decided {
		ranOrWaits[at.Time.Unix()] = true
	}
	var times []time.Time
	for at := rules.Next(first.Add(-time.Nanosecond)); !at.IsZero() && !at.After(now) && len(times) < limit; at = rules.Next(at) {
		if !ranOrWaits[at.Unix()] {
			times = append(times, at)
		}
	}
	fires, err := k.queries.WaitingFires(ctx, []int64{schedule.id})
	for _, fire := range fires {
		if fire.Waits && !fire.FireAt.Time.Before(pageStart) {
			times = append(times, fire.FireAt.Time)
		}
	}
	slices.SortFunc(times, time.Time.Compare)
	return times[:min(len(times), limit)], rules, err
}

// keysOfTime returns those jobs of the run for a time that match a filter. Work that would be refused has none.
func (k *Keeper) keysOfTime(start *runToStart, filter *heddlev1.JobFilter) (all []*heddlev1.KeyedWork) {
	tooEarly := filter.GetFrom() != nil && start.At.Before(filter.GetFrom().AsTime())
	tooLate := filter.GetTo() != nil && !start.At.Before(filter.GetTo().AsTime())
	if tooEarly || tooLate {
		return nil
	}
	sub, err := k.submissionWithStableKeys(start)
	if err != nil {
		return nil
	}
	for i, key := range store.InheritedKeys(&sub) {
		job := sub.Nodes[i].Job
		if job == nil || job.Queue == model.WaitQueue || !matchesRoute(job, filter) {
			continue
		}
		work := &heddlev1.KeyedWork{Kind: job.Kind, Schedule: start.row.name, CreatedAt: tables.ProtoTime(start.At)}
		if !job.Flow { // only the steps of a flow see keys, and they are not known before it runs
			work.IdempotencyKey = key.String()
		}
		if sub.Unique != nil {
			work.Unique = sub.Unique.Key
		}
		all = append(all, work)
	}
	return all
}

func matchesRoute(job *model.Job, filter *heddlev1.JobFilter) bool {
	return (filter.Kind == nil || filter.GetKind() == job.Kind) && (filter.Queue == nil || filter.GetQueue() == job.Queue)
}

// AsksForTimes reports whether the keys for a filter include those of KeysOfTimes. The filter must have open_at, and no
// condition that only an existing job can meet.
func AsksForTimes(filter *heddlev1.JobFilter) bool {
	if filter.GetOpenAt() == nil {
		return false
	}
	supported := &heddlev1.JobFilter{OpenAt: filter.GetOpenAt(), Kind: filter.Kind, Queue: filter.Queue, From: filter.GetFrom(), To: filter.GetTo()}
	return proto.Equal(supported, filter)
}
