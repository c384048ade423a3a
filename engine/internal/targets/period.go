package targets

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/recur"
)

// followPeriods corrects the targets of the waits of scheduled runs whose keys lead to the runs of other schedules. Such a
// wait needs the run for its own period, which need not be the newest one with the key, and may not exist.
func followPeriods(ctx context.Context, q *db.Queries, waits []Wait, withResults bool) error {
	var params db.ProgressOfTargetSchedulesParams
	var asked []int // indexes in waits
	for i := range waits {
		if w := &waits[i]; w.hasUnresolvedKey() && w.hasStoredTarget() && w.Other.Live != w.WorkflowID {
			params.Ids = append(params.Ids, w.WorkflowID)
			params.Targets = append(params.Targets, w.Other.Live)
			params.UniqueKeys = append(params.UniqueKeys, w.UniqueKey)
			asked = append(asked, i)
		}
	}
	if len(asked) == 0 {
		return nil
	}
	rows, err := q.ProgressOfTargetSchedules(ctx, params)
	if err != nil {
		return fmt.Errorf("read the periods of %d runs that others wait for: %w", len(asked), err)
	}
	denied, err := findDenied(ctx, q, waits)
	if err != nil {
		return err
	}
	var redirected []*Wait
	var addresses []address
	for i := range rows {
		row := &rows[i]
		index := asked[row.Ord-1]
		w := &waits[index]
		period, latest := periodOf(row)
		switch {
		case denied[index] != nil: // Decide refuses the wait, which must learn nothing of that schedule.
		case period == recur.PeriodPending:
			w.Other = &State{Phase: Missing, HasEarlierRun: true, IsScheduled: !row.IsPaused}
		case period == recur.PeriodLost:
			w.Other = &State{Phase: Missing, HasEarlierRun: true, LostTime: latest}
		case row.RanRun != w.Other.Live:
			redirected = append(redirected, w)
			addresses = append(addresses, address{run: row.RanRun, node: w.TargetNode, path: w.Path})
		}
	}
	states, err := readStates(ctx, q, addresses, withResults)
	if err != nil {
		return err
	}
	for i, w := range redirected {
		w.Other = states[addresses[i]]
	}
	return nil
}

// periodOf says what has become of the time that a waiter needs. A schedule that cannot be read has no periods, so its newest run counts.
func periodOf(row *db.ProgressOfTargetSchedulesRow) (period recur.Period, latest time.Time) {
	var schedule heddlev1.Schedule
	if proto.Unmarshal(row.Spec, &schedule) != nil {
		return recur.PeriodRan, time.Time{}
	}
	rules, err := recur.New(&schedule, row.CreatedAt.Time)
	if err != nil {
		return recur.PeriodRan, time.Time{}
	}
	return rules.PeriodAt(row.OwnTime.Time, recur.Progress{
		Ran: row.RanTime.Time, RanByTrigger: row.RanByTrigger, Waiting: row.WaitingTime.Time, Lost: row.LostTime.Time,
		DecidedTo: row.DecidedTo.Time, ChangedAt: row.ChangedAt.Time, IsPaused: row.IsPaused,
	})
}
