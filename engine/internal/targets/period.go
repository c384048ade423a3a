package targets

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/recur"
)

// The work of a schedule is fixed, and so is its unique key. If the run of one schedule waits for the key of another, it
// therefore means the run for that schedule's latest time up to its own, and must not take an earlier one.

// ignoreEarlierPeriods lets the waits go on looking whose keys lead to runs of earlier periods.
func ignoreEarlierPeriods(ctx context.Context, q *db.Queries, waits []Wait) error {
	var params db.TimesOfRunsAndTargetsParams
	var asked []*Wait
	for i := range waits {
		if w := &waits[i]; w.hasUnresolvedKey() && w.hasStoredTarget() && w.Other.Live != w.WorkflowID {
			params.Ids = append(params.Ids, w.WorkflowID)
			params.Targets = append(params.Targets, w.Other.Live)
			asked = append(asked, w)
		}
	}
	if len(asked) == 0 {
		return nil
	}
	rows, err := q.TimesOfRunsAndTargets(ctx, params)
	if err != nil {
		return fmt.Errorf("read the periods of %d runs that others wait for: %w", len(asked), err)
	}
	for i := range rows {
		if row := &rows[i]; isOfEarlierPeriod(row) {
			asked[row.Ord-1].Other = &State{Phase: Missing, HasEarlierRun: true, IsScheduled: row.HasNextTime}
		}
	}
	return nil
}

// isOfEarlierPeriod reports whether a target is out of date for its waiter. A schedule that cannot be read has no periods.
func isOfEarlierPeriod(row *db.TimesOfRunsAndTargetsRow) bool {
	var schedule heddlev1.Schedule
	if proto.Unmarshal(row.Spec, &schedule) != nil {
		return false
	}
	rules, err := recur.New(&schedule, row.CreatedAt.Time)
	return err == nil && rules.IsSuperseded(row.TargetTime.Time, row.OwnTime.Time)
}
