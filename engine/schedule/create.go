package schedule

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/recur"
	"github.com/heddle-io/heddle/internal/uid"
)

// runToStart is a time whose run is to be created.
type runToStart struct {
	*recur.Fire
	row     *lockedSchedule
	rules   *recur.Rules
	lastRan time.Time // the newest earlier time that ran
	startBy time.Time // of its first job; zero: no limit
}

// createRuns writes the runs that start. Who is at fault gets the fate failed.
func (t *tick) createRuns(ctx context.Context, tx pgx.Tx, all []decidedSchedule) error {
	var starts []*runToStart
	for _, d := range all {
		for i := range d.decision.Fires {
			switch f := &d.decision.Fires[i]; {
			case f.Fate != heddlev1.Fate_FATE_STARTED:
			case t.createErr != nil:
				markFailed(f, t.createErr)
			default:
				starts = append(starts, &runToStart{Fire: f, row: d.row, rules: d.situation.Rules})
			}
		}
	}
	if err := findLastRuns(ctx, db.New(tx), starts); err != nil {
		return err
	}
	var subs []model.Submission
	var startOfSub []*runToStart
	for _, s := range starts {
		sub, err := t.keeper.submissionFor(s)
		if err != nil {
			markFailed(s.Fire, err)
			continue
		}
		if sub.Unique != nil && s.Asked != recur.ByClock { // what somebody asked for waits until the key is free
			sub.Unique.Conflict = heddlev1.OnConflict_ON_CONFLICT_REFUSE
		}
		subs, startOfSub = append(subs, sub), append(startOfSub, s)
	}
	if len(subs) == 0 {
		return nil
	}
	creation, err := t.keeper.store.CreateWithin(ctx, tx, subs)
	if err != nil {
		return err
	}
	t.creation = creation
	var timely db.AddTimelyRunsParams
	for i, created := range creation.Each() {
		s := startOfSub[i]
		s.Run = created.Run
		switch {
		case created.Moving: // it may go on in a moment
			s.Fate, s.Run, s.Reason = heddlev1.Fate_FATE_WAITING, uid.Workflow{}, "its unique key was just changing hands"
		case errors.Is(created.Err, model.ErrKeyTaken) && s.Asked != recur.ByClock:
			s.Fate, s.Run, s.Reason = heddlev1.Fate_FATE_WAITING, uid.Workflow{}, reasonKeyTaken
		case created.Err != nil:
			markFailed(s.Fire, created.Err)
		case created.Joined:
			s.Fate, s.Reason = heddlev1.Fate_FATE_JOINED, reasonKeyTaken
		case s.Asked == recur.ByClock && !s.startBy.IsZero():
			timely.Runs, timely.StartBys = append(timely.Runs, s.Run), append(timely.StartBys, tables.TimeParam(s.startBy))
			timely.Reasons = append(timely.Reasons, s.rules.TooLate())
		}
	}
	if len(timely.Runs) == 0 {
		return nil
	}
	return db.New(tx).AddTimelyRuns(ctx, timely)
}

// findLastRuns tells each time which one before it ran last, those that start with it included.
// The times of one schedule stand together.
func findLastRuns(ctx context.Context, q *db.Queries, starts []*runToStart) error {
	if len(starts) == 0 {
		return nil
	}
	var params db.LastTimesThatRanParams
	for _, s := range starts {
		params.Schedules, params.FireAts = append(params.Schedules, s.row.id), append(params.FireAts, tables.TimeParam(s.At))
	}
	rows, err := q.LastTimesThatRan(ctx, params)
	if err != nil {
		return err
	}
	for _, r := range rows {
		starts[r.Ord-1].lastRan = r.FireAt.Time
	}
	for i := 1; i < len(starts); i++ {
		if s, before := starts[i], starts[i-1]; before.row == s.row && before.At.Before(s.At) && before.At.After(s.lastRan) {
			s.lastRan = before.At
		}
	}
	return nil
}

const reasonKeyTaken = "another run held its unique key"

func markFailed(f *recur.Fire, err error) {
	f.Fate, f.Run, f.Reason = heddlev1.Fate_FATE_FAILED, uid.Workflow{}, reasonText(err)
}

// submissionFor makes the run of a schedule's work for a time, and notes by when it must begin.
func (k *Keeper) submissionFor(s *runToStart) (model.Submission, error) {
	var work heddlev1.Submission
	if err := proto.Unmarshal(s.row.work, &work); err != nil {
		return model.Submission{}, explainDamage(err)
	}
	s.rules.Stamp(&work, s.At, s.lastRan)
	sub, err := k.limits.Submission(&work)
	if err == nil {
		s.startBy = s.rules.StartBy(s.At, &work)
	}
	return sub, err
}
