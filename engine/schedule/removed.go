package schedule

import (
	"cmp"
	"context"
	"time"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/recur"
)

// removedRetention is how long a schedule can return at least. The rollback of a release may last
// for weeks.
const removedRetention = 30 * 24 * time.Hour

// removeRestorably removes schedules that their owner no longer lists, and keeps all about them: the
// list may be that of an old release, which is about to be replaced.
func (c *change) removeRestorably(ctx context.Context, ids []int64, names []string) error {
	if len(ids) == 0 {
		return nil
	}
	// An engine of an earlier release creates a schedule anew where this one restores it.
	if err := c.q.ForgetRemovedSchedules(ctx, db.ForgetRemovedSchedulesParams{Names: names, Before: timeOrMinusInfinity(time.Time{})}); err != nil {
		return err
	}
	if err := c.q.RemoveSchedules(ctx, db.RemoveSchedulesParams{Ids: ids, Now: tables.TimeParam(c.now)}); err != nil {
		return err
	}
	for _, name := range names {
		if err := c.audit(ctx, "delete schedule", name, ""); err != nil {
			return err
		}
	}
	return nil
}

// forgetRemoved keeps a removed schedule from returning as it was.
func (c *change) forgetRemoved(ctx context.Context, name string) error {
	if isRemoved, err := c.q.IsRemovedSchedule(ctx, name); err != nil || !isRemoved {
		return cmp.Or(err, notFoundError(name))
	}
	if err := c.q.ForgetRemovedSchedules(ctx, db.ForgetRemovedSchedulesParams{Names: []string{name}, Before: timeOrMinusInfinity(time.Time{})}); err != nil {
		return err
	}
	return c.audit(ctx, "delete schedule", name, "")
}

// restore brings back the removed schedules of these names, and returns which there were.
// The times in between are missed, and only a backfill starts them.
func (c *change) restore(ctx context.Context, owner string, names []string) (map[string]bool, error) {
	rows, err := c.q.RestoreSchedules(ctx, db.RestoreSchedulesParams{Names: names, Owner: owner, Now: tables.TimeParam(c.now)})
	if err != nil {
		return nil, err
	}
	restored, gaps := make(map[string]bool, len(rows)), newFireRows(c.now)
	for _, r := range rows {
		restored[r.Name] = true
		l := lockedSchedule{created: r.CreatedAt.Time, spec: r.Spec}
		if rules, err := l.parseRules(); err == nil && !r.PausedAt.Valid {
			if f := rules.Stretch(r.DecidedTo.Time, c.now, "its owner did not list the schedule"); f != (recur.Fire{}) {
				gaps.add(r.ID, f)
				c.countFate(r.Name, rules, &f)
			}
		}
		if err := c.audit(ctx, "put schedule", r.Name, "it is back, as it was when it was removed"); err != nil {
			return nil, err
		}
	}
	if len(gaps.Schedules) > 0 { // a time that has a fate keeps it
		_, err = c.q.AddFires(ctx, db.AddFiresParams(*gaps))
	}
	return restored, err
}
