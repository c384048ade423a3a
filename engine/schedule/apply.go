package schedule

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/recur"
)

// maxSchedulesPerApply is the most schedules of one Apply.
const maxSchedulesPerApply = 10_000

// Applied names the schedules that an Apply creates, changes and deletes.
type Applied struct {
	Created, Changed, Deleted []string
	Warnings                  []*heddlev1.ScheduleWarning
}

// errDryRun ends a transaction that was only to tell what it would do.
var errDryRun = errors.New("dry run")

// Apply makes the schedules of an owner those given.
func (k *Keeper) Apply(ctx context.Context, reign model.Reign, now time.Time, owner string, schedules []*heddlev1.Schedule, dryRun bool) (*Applied, *Turned, error) {
	if err := wire.RequiredText("owner", owner); err != nil {
		return nil, nil, err
	}
	if len(schedules) > maxSchedulesPerApply {
		return nil, nil, wire.Invalid("schedules", "%d schedules are over the limit of %d", len(schedules), maxSchedulesPerApply)
	}
	puts := make(map[string]*checkedSchedule, len(schedules))
	names := make([]string, 0, len(schedules))
	for i, s := range schedules {
		p, err := k.checkSchedule(s, now)
		field := fmt.Sprintf("schedules[%d]", i)
		if err != nil {
			return nil, nil, wire.Within(field, err)
		}
		if puts[p.name] != nil {
			return nil, nil, wire.Invalid(field+".name", "%q is there twice", p.name)
		}
		puts[p.name], names = p, append(names, p.name)
	}
	var out *Applied
	createdAt := map[string]time.Time{}
	done, err := k.runChange(ctx, reign, now, func(c *change) (err error) {
		out, err = c.apply(ctx, owner, names, puts, createdAt)
		if err == nil && dryRun {
			err = errDryRun
		}
		return err
	})
	if errors.Is(err, errDryRun) {
		err, done = nil, &Turned{}
	}
	if err != nil {
		return nil, nil, err
	}
	for _, s := range schedules {
		rules, err := recur.New(s, cmp.Or(createdAt[s.GetName()], now))
		if err != nil {
			continue // prepare has checked it
		}
		for _, text := range rules.Warnings(s.GetWork(), now) {
			out.Warnings = append(out.Warnings, &heddlev1.ScheduleWarning{Name: s.GetName(), Text: text})
		}
	}
	return out, done, nil
}

// apply writes the schedules of an owner. It notes in created since when those exist that
// are not new.
func (c *change) apply(ctx context.Context, owner string, names []string, puts map[string]*checkedSchedule, createdAt map[string]time.Time) (*Applied, error) {
	restored, err := c.restore(ctx, owner, names)
	if err != nil {
		return nil, err
	}
	rows, err := c.q.LockSchedulesOf(ctx, db.LockSchedulesOfParams{Owner: owner, Names: names})
	if err != nil {
		return nil, err
	}
	out := &Applied{}
	var unlistedIDs []int64
	var changed, changedAndRestored []db.Schedule
	for _, r := range rows {
		createdAt[r.Name] = r.CreatedAt.Time
		switch p := puts[r.Name]; {
		case p == nil:
			unlistedIDs, out.Deleted = append(unlistedIDs, r.ID), append(out.Deleted, r.Name)
		case r.Owner != "" && r.Owner != owner:
			return nil, fmt.Errorf("%w: schedule %q belongs to the owner %q; choose another name, or delete it first", model.ErrAlreadyExists, r.Name, r.Owner)
		case r.Owner == owner && !p.differs(&r, false):
		case restored[r.Name]:
			changedAndRestored = append(changedAndRestored, r)
		default:
			changed, out.Changed = append(changed, r), append(out.Changed, r.Name)
		}
	}
	if err := c.decideUpToNow(ctx, changed); err != nil {
		return nil, err
	}
	for _, r := range slices.Concat(changed, changedAndRestored) {
		if err := c.replace(ctx, &r, puts[r.Name], owner, false); err != nil {
			return nil, err
		}
	}
	for _, name := range names {
		_, exists := createdAt[name]
		if !exists || restored[name] {
			out.Created = append(out.Created, name)
		}
		if !exists {
			if err := c.insert(ctx, puts[name], owner, puts[name].digest); err != nil {
				return nil, err
			}
		}
	}
	return out, c.removeRestorably(ctx, unlistedIDs, out.Deleted)
}
