package views

import (
	"context"
	"fmt"
	"net/url"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// A look reads the last fewFires times of schedulesRead schedules. Of the first schedulesTraced
// that have a problem it reads manyFires, to tell since when.
const (
	schedulesRead   = 5000
	schedulesTraced = 50
	fewFires        = 4
	manyFires       = 100
)

// ActiveSchedules returns the names of up to n schedules that are not paused.
func (v *Views) ActiveSchedules(ctx context.Context, n int32) ([]string, error) {
	rows, err := v.rdb.ActiveSchedules(ctx, n)
	if err != nil {
		return nil, fmt.Errorf("list schedules: %w", err)
	}
	names := make([]string, len(rows))
	for i, r := range rows {
		names[i] = r.Name
	}
	return names, nil
}

// troubledSchedules adds the schedules that fail or keep skipping, unless they are paused.
func (v *Views) troubledSchedules(ctx context.Context, _ model.ProblemSearch, found *model.Problems) error {
	all, err := v.rdb.ActiveSchedules(ctx, schedulesRead)
	if err != nil {
		return err
	}
	problems, troubled, err := v.judgeSchedules(ctx, all, fewFires)
	if err != nil {
		return err
	}
	n := min(len(troubled), schedulesTraced)
	traced, _, err := v.judgeSchedules(ctx, troubled[:n], manyFires)
	found.All = append(append(found.All, traced...), problems[n:]...)
	return err
}

// judgeSchedules returns the problems that the last times of schedules show, and the schedule of each.
func (v *Views) judgeSchedules(ctx context.Context, all []db.ActiveSchedulesRow, times int32) (problems []*heddlev1.Problem, of []db.ActiveSchedulesRow, err error) {
	if len(all) == 0 {
		return nil, nil, nil
	}
	ask := db.LatestFiresParams{MaxRows: times}
	for _, s := range all {
		ask.Ids = append(ask.Ids, s.ID)
	}
	rows, err := v.rdb.LatestFires(ctx, ask)
	if err != nil {
		return nil, nil, err
	}
	fires := map[int64][]db.ScheduleFire{}
	var runs []uid.Workflow
	for _, f := range rows {
		fires[f.Schedule] = append(fires[f.Schedule], f)
		if f.Run != nil {
			runs = append(runs, *f.Run)
		}
	}
	ends, err := v.rdb.StatesOfRuns(ctx, runs)
	if err != nil {
		return nil, nil, err
	}
	states := make(map[uid.Workflow]heddlev1.State, len(ends))
	for _, r := range ends {
		states[r.ID] = tables.BatchState(r.State, r.Outcome)
	}
	for _, s := range all {
		if p := judgeSchedule(s.Name, fires[s.ID], states, int(times)); p != nil {
			problems, of = append(problems, p), append(of, s)
		}
	}
	return problems, of, nil
}

// judgeSchedule returns the problem of a schedule, or nil. Its times come newest first; most is how many were asked for.
func judgeSchedule(name string, fires []db.ScheduleFire, states map[uid.Workflow]heddlev1.State, most int) *heddlev1.Problem {
	skips, fails := streak{}, streak{}
	for i := range fires {
		f := &fires[i]
		var state heddlev1.State
		if f.Run != nil {
			state = states[*f.Run]
		}
		switch fate := heddlev1.Fate(f.Fate); {
		case fate == heddlev1.Fate_FATE_WAITING:
		case fate == heddlev1.Fate_FATE_SKIPPED, fate == heddlev1.Fate_FATE_MISSED:
			skips.add(f)
		case fate == heddlev1.Fate_FATE_FAILED, state == heddlev1.State_STATE_FAILED:
			skips.over = true
			fails.add(f)
		default:
			skips.over = true
			fails.over = fails.over || state != heddlev1.State_STATE_RUNNING
		}
	}
	p := &heddlev1.Problem{Subject: name, Ongoing: true, Path: "/recurring/schedule?name=" + url.QueryEscape(name)}
	var s streak
	switch {
	case skips.times >= 2:
		s, p.Type, p.Title = skips, heddlev1.ProblemType_PROBLEM_TYPE_SCHEDULE_SKIPS, "Schedule "+name+" keeps skipping"
	case fails.times >= 1:
		s, p.Type, p.Title = fails, heddlev1.ProblemType_PROBLEM_TYPE_SCHEDULE_FAILS, "Schedule "+name+" fails"
	default:
		return nil
	}
	p.Count = &heddlev1.Count{N: s.times, More: !s.over && len(fires) == most}
	p.First, p.Last, p.Cause = tables.ProtoTimeOfColumn(s.first.FireAt), tables.ProtoTimeOfColumn(s.last.FireAt), text(s.last.Reason)
	if s.first.Since.Valid {
		p.First = tables.ProtoTimeOfColumn(s.first.Since)
	}
	if heddlev1.Fate(s.last.Fate) == heddlev1.Fate_FATE_STARTED {
		p.Cause = "its last run has failed"
	}
	return p
}

// streak is the latest times of a schedule that went wrong in the same way.
type streak struct {
	times       int64
	first, last *db.ScheduleFire
	over        bool // an older time went otherwise
}

func (s *streak) add(f *db.ScheduleFire) {
	if s.over {
		return
	}
	if s.last == nil {
		s.last = f
	}
	s.times, s.first = s.times+int64(max(f.Times, 1)), f
}
