package schedule

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime/debug"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/schedule/recur"
	"github.com/heddle-io/heddle/internal/text/textcut"
	"github.com/heddle-io/heddle/internal/uid"
)

// setAsideFor is how long a faulty schedule is left alone before the next try. A schedule that was valid when it was
// stored can become faulty, such as when this engine does not know its time zone.
const setAsideFor = time.Hour

// decideOneByOne gives each due schedule a transaction of its own, after their shared one has failed. So one faulty
// schedule does not hold up the others. It returns the first error for which it could not blame a schedule.
func (k *Keeper) decideOneByOne(ctx context.Context, reign model.Reign, now time.Time, woken []int64) (*TickResult, error) {
	due, err := k.queries.DueSchedules(ctx, db.DueSchedulesParams{
		Now:     tables.TimeParam(now),
		MaxRows: schedulesPerTick,
		Woken:   woken,
	})
	if err != nil {
		return nil, fmt.Errorf("schedules: %w", err)
	}
	// In a fixed order, schedules that fail slowly could use up the time before the same others on every try.
	rand.Shuffle(len(due), func(i, j int) { due[i], due[j] = due[j], due[i] })
	total := &TickResult{
		MoreIsDue:   len(due) >= schedulesPerTick,
		AwaitedRuns: map[uid.Workflow]int64{},
		Fates:       map[heddlev1.Fate]int64{},
		Skipped:     map[string]int64{},
		SetAside:    map[string]error{},
		Blocked:     map[string]string{},
	}
	var firstErr error
	began := time.Now()
	for _, s := range due {
		if time.Since(began) > tickTimeout {
			total.MoreIsDue = true
			break
		}
		result, err := k.decideOne(ctx, reign, now, s.ID, s.Name)
		if err == nil {
			total.add(result)
			pace.Progress(ctx)
			continue
		}
		err = fmt.Errorf("schedule %q: %w", s.Name, err)
		if stopsAllSchedules(ctx, err) {
			return total, err
		}
		firstErr = cmp.Or(firstErr, err)
	}
	return total, firstErr
}

// decideOne decides one schedule. If that fails through the schedule's own fault, it records the due times as failed.
// If even that fails, it sets the schedule aside.
func (k *Keeper) decideOne(ctx context.Context, reign model.Reign, now time.Time, id int64, name string) (*TickResult, error) {
	isOwnFault := func(err error) bool { return err != nil && !stopsAllSchedules(ctx, err) && !store.Transient(err) }
	const maxDue = 0 // no other schedule joins the transaction
	result, err := k.runTick(ctx, reign, &tick{keeper: k, now: now}, []int64{id}, maxDue)
	if isOwnFault(err) {
		result, err = k.runTick(ctx, reign, &tick{keeper: k, now: now, createErr: err}, []int64{id}, maxDue)
	}
	if !isOwnFault(err) {
		return result, err
	}
	t := &tick{keeper: k, now: now}
	faulty := &scheduleRow{id: id, name: name, fault: err}
	if err := k.store.InFencedTx(ctx, reign, func(tx pgx.Tx) error { return t.setAside(ctx, tx, faulty) }); err != nil {
		return nil, err
	}
	return t.result(), nil
}

// stopsAllSchedules reports whether an error ends the work on all schedules.
func stopsAllSchedules(ctx context.Context, err error) bool {
	return ctx.Err() != nil || errors.Is(err, takeover.ErrFenced) || errors.Is(err, model.ErrDoubt)
}

// setAside postpones a faulty schedule by setAsideFor, and records the fault as a failed time.
func (t *tick) setAside(ctx context.Context, tx pgx.Tx, schedule *scheduleRow) error {
	n, err := db.New(tx).SetScheduleAside(ctx, db.SetScheduleAsideParams{
		ID: schedule.id, Now: tables.TimeParam(t.now), Until: tables.TimeParam(t.now.Add(setAsideFor)), Reason: reasonText(schedule.fault),
	})
	if err != nil || n == 0 {
		return err
	}
	if t.setAsideErrs == nil {
		t.setAsideErrs = map[string]error{}
	}
	t.setAsideErrs[schedule.name] = schedule.fault
	t.countFate(schedule.name, nil, &recur.Fire{Fate: heddlev1.Fate_FATE_FAILED, Times: 1})
	return nil
}

// add merges the results of another transaction into r, whose maps must not be nil.
func (r *TickResult) add(more *TickResult) {
	r.Submitted = append(r.Submitted, more.Submitted...)
	r.RunsToCancel = append(r.RunsToCancel, more.RunsToCancel...)
	r.StartDelays = append(r.StartDelays, more.StartDelays...)
	r.HasWaitingTime = r.HasWaitingTime || more.HasWaitingTime
	r.MoreIsDue = r.MoreIsDue || more.MoreIsDue
	maps.Copy(r.AwaitedRuns, more.AwaitedRuns)
	maps.Copy(r.SetAside, more.SetAside)
	maps.Copy(r.Blocked, more.Blocked)
	for name, n := range more.Skipped {
		r.Skipped[name] += n
	}
	for fate, n := range more.Fates {
		r.Fates[fate] += n
	}
}

// recoverAsError turns a panic into an error, so that one schedule fails and the engine keeps running. It must be
// deferred.
func recoverAsError(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
	}
}

// explainDamage explains an error in reading a stored message. It returns nil for nil.
func explainDamage(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("the stored schedule is damaged: %w; delete it and save it again", err)
}

// reasonText returns the first line of an error, without the bytes that Postgres refuses in a text.
func reasonText(err error) string {
	line, _, _ := strings.Cut(err.Error(), "\n")
	return textcut.ForPostgres(line)
}
