package schedule

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/recur"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// schedulesPerTick and rowsPerTurn bound one transaction.
	schedulesPerTick = 500
	nodesPerTick     = 4000
	tickTimeout      = 30 * time.Second
)

// errAlreadyDecided: a time had a fate already. The schedule's lock keeps it from coming
// to this.
var errAlreadyDecided = errors.New("a time of a schedule had a fate already")

// lockedSchedule is a schedule whose row is locked.
type lockedSchedule struct {
	id         int64
	created    time.Time
	decidedTo  time.Time
	nodes      int
	name       string
	spec, work []byte
	runs       []uid.Workflow
	fault      error // of the stored schedule
}

// parseRules reads the stored schedule.
func (l *lockedSchedule) parseRules() (*recur.Rules, error) {
	var s heddlev1.Schedule
	if err := proto.Unmarshal(l.spec, &s); err != nil {
		return nil, explainDamage(err)
	}
	return recur.New(&s, l.created)
}

// tick is one transaction that decides about locked schedules.
type tick struct {
	keeper    *Keeper
	now       time.Time
	createErr error // why the runs of the one schedule could not be created; nil: nothing failed yet
	// beforeChange decides all times that the clock has reached, whatever their jitter and
	// however many there are: the schedules are about to change.
	beforeChange bool

	moreIsDue      bool
	creation       *store.Creation
	runsToCancel   []uid.Workflow
	awaited        map[uid.Workflow]int64
	hasWaitingTime bool
	fates          map[heddlev1.Fate]int64
	skipped        map[string]int64
	late           []time.Duration
	aside          map[string]error
	blocked        map[string]string
}

func (t *tick) result() *Turned {
	d := &Turned{Cancel: t.runsToCancel, Awaited: t.awaited, Waits: t.hasWaitingTime, More: t.moreIsDue, Fates: t.fates, Skipped: t.skipped, Late: t.late, Aside: t.aside, Blocked: t.blocked}
	if t.creation != nil {
		d.Submitted = t.creation.Committed()
	}
	return d
}

// decide what is due of the schedules, create the runs and write every fate.
func (t *tick) decide(ctx context.Context, tx pgx.Tx, due []lockedSchedule) error {
	if len(due) == 0 {
		return nil
	}
	situations, err := t.readSituations(ctx, tx, due)
	if err != nil {
		return err
	}
	all := make([]decidedSchedule, 0, len(due))
	remainingNodes := nodesPerTick
	for i := range due {
		if remainingNodes <= 0 && !t.beforeChange {
			t.moreIsDue = true
			break
		}
		if due[i].fault != nil {
			if err := t.setAside(ctx, tx, &due[i]); err != nil {
				return err
			}
			continue
		}
		s, nodes := situations[i], max(due[i].nodes, 1)
		s.Room = max(remainingNodes, 0) / nodes
		if remainingNodes == nodesPerTick {
			s.Room = max(s.Room, 1)
		}
		d := decidedSchedule{row: &due[i], situation: s, decision: recur.Decide(s)}
		if s.Room == 0 && d.decision.Due.Equal(t.now) {
			d.decision.Due = t.now.Add(-time.Microsecond) // next time, before those that took the room
		}
		for _, f := range d.decision.Fires {
			if f.Fate == heddlev1.Fate_FATE_STARTED {
				remainingNodes -= nodes
			}
		}
		all = append(all, d)
	}
	if err := t.explainSkips(ctx, db.New(tx), all); err != nil {
		return err
	}
	if err := t.createRuns(ctx, tx, all); err != nil {
		return err
	}
	t.recordDecisions(all)
	return writeDecisions(ctx, db.New(tx), t.now, all)
}

// readSituations reads what the decisions rest on, behind the locks.
func (t *tick) readSituations(ctx context.Context, tx pgx.Tx, due []lockedSchedule) ([]*recur.Situation, error) {
	q := db.New(tx)
	ids := make([]int64, len(due))
	indexByID := make(map[int64]int, len(due))
	for i, l := range due {
		ids[i], indexByID[l.id] = l.id, i
	}
	recentRuns, err := q.LatelyStarted(ctx, ids)
	if err != nil {
		return nil, err
	}
	for _, r := range recentRuns {
		if l := &due[indexByID[r.Schedule]]; !slices.Contains(l.runs, r.Run) {
			l.runs = append(l.runs, r.Run)
		}
	}
	openRuns, err := findOpenRuns(ctx, q, due)
	if err != nil {
		return nil, err
	}
	situations := make([]*recur.Situation, len(due))
	for i := range due {
		l := &due[i]
		s := &recur.Situation{DecidedTo: l.decidedTo, Now: t.now}
		s.Rules, l.fault = l.parseRules()
		if l.fault == nil && t.beforeChange {
			s.Rules.AtOnce()
		}
		for _, id := range l.runs {
			if run, isOpen := openRuns[id]; isOpen {
				s.Going = append(s.Going, recur.Run{ID: id, Asked: recur.Asked(run.Filled)})
				if run.DecidedAt.Time.After(s.Since) {
					s.Since = run.DecidedAt.Time
				}
			}
		}
		situations[i] = s
	}
	fires, err := q.WaitingFires(ctx, ids)
	if err != nil {
		return nil, err
	}
	for _, f := range fires {
		s := situations[indexByID[f.Schedule]]
		if f.Waits {
			s.Waits = append(s.Waits, recur.Wait{At: f.FireAt.Time, Asked: recur.Asked(f.Filled)})
		} else {
			s.Known = append(s.Known, f.FireAt.Time)
		}
	}
	return situations, nil
}

// findOpenRuns finds the runs of schedules that have not ended.
func findOpenRuns(ctx context.Context, q *db.Queries, due []lockedSchedule) (map[uid.Workflow]db.RunsThatGoOnRow, error) {
	var runs []uid.Workflow
	for _, l := range due {
		runs = append(runs, l.runs...)
	}
	if len(runs) == 0 {
		return nil, nil
	}
	rows, err := q.RunsThatGoOn(ctx, runs)
	if err != nil {
		return nil, err
	}
	openRuns := make(map[uid.Workflow]db.RunsThatGoOnRow, len(rows))
	for _, r := range rows {
		openRuns[r.ID] = r
	}
	return openRuns, nil
}

// recordDecisions notes which runs go on now, and who waits for them.
func (t *tick) recordDecisions(all []decidedSchedule) {
	for i := range all {
		d := &all[i]
		for _, r := range d.situation.Going {
			d.openRuns = append(d.openRuns, r.ID)
		}
		waits := d.decision.Waiting > 0
		for _, f := range d.decision.Fires {
			t.countFate(d.row.name, d.situation.Rules, &f)
			waits = waits || f.Fate == heddlev1.Fate_FATE_WAITING // for its unique key
			if f.Fate == heddlev1.Fate_FATE_STARTED {
				d.openRuns = append(d.openRuns, f.Run)
			}
		}
		t.runsToCancel = append(t.runsToCancel, d.decision.Cancel...)
		if !waits {
			continue
		}
		t.hasWaitingTime = true
		if t.awaited == nil {
			t.awaited = map[uid.Workflow]int64{}
		}
		for _, r := range d.openRuns {
			t.awaited[r] = d.row.id
		}
	}
}

func (t *tick) countFate(name string, rules *recur.Rules, f *recur.Fire) {
	if t.fates == nil {
		t.fates, t.skipped = map[heddlev1.Fate]int64{}, map[string]int64{}
	}
	t.fates[f.Fate] += int64(f.Times)
	if f.Fate == heddlev1.Fate_FATE_SKIPPED {
		t.skipped[name] += int64(f.Times)
	}
	if f.Fate == heddlev1.Fate_FATE_STARTED && f.Asked == recur.ByClock {
		t.late = append(t.late, max(t.now.Sub(rules.Due(f.At)), 0))
	}
}
