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
	// schedulesPerTurn and rowsPerTurn bound one transaction.
	schedulesPerTurn = 500
	rowsPerTurn      = 4000
	turnTime         = 30 * time.Second
)

// errDecided: a time had a fate already. The schedule's lock keeps it from coming
// to this.
var errDecided = errors.New("a time of a schedule had a fate already")

// locked is a schedule whose row is locked.
type locked struct {
	id         int64
	created    time.Time
	decidedTo  time.Time
	nodes      int
	name       string
	spec, work []byte
	runs       []uid.Workflow
	fault      error // of the stored schedule
}

// rules reads the stored schedule.
func (l *locked) rules() (*recur.Rules, error) {
	var s heddlev1.Schedule
	if err := proto.Unmarshal(l.spec, &s); err != nil {
		return nil, damaged(err)
	}
	return recur.New(&s, l.created)
}

// tick is one transaction that decides about locked schedules.
type tick struct {
	k     *Keeper
	now   time.Time
	fault error // why the runs of the one schedule could not be created; nil: nothing failed yet
	// atOnce decides all times that the clock has reached, whatever their jitter and
	// however many there are: the schedules are about to change.
	atOnce bool

	more     bool
	creation *store.Creation
	cancel   []uid.Workflow
	awaited  map[uid.Workflow]int64
	waits    bool
	fates    map[heddlev1.Fate]int64
	skipped  map[string]int64
	late     []time.Duration
	aside    map[string]error
	blocked  map[string]string
}

func (t *tick) done() *Turned {
	d := &Turned{Cancel: t.cancel, Awaited: t.awaited, Waits: t.waits, More: t.more, Fates: t.fates, Skipped: t.skipped, Late: t.late, Aside: t.aside, Blocked: t.blocked}
	if t.creation != nil {
		d.Submitted = t.creation.Committed()
	}
	return d
}

// decide what is due of the schedules, create the runs and write every fate.
func (t *tick) decide(ctx context.Context, tx pgx.Tx, due []locked) error {
	if len(due) == 0 {
		return nil
	}
	situations, err := t.look(ctx, tx, due)
	if err != nil {
		return err
	}
	all := make([]decided, 0, len(due))
	room := rowsPerTurn
	for i := range due {
		if room <= 0 && !t.atOnce {
			t.more = true
			break
		}
		if due[i].fault != nil {
			if err := t.setAside(ctx, tx, &due[i]); err != nil {
				return err
			}
			continue
		}
		s, nodes := situations[i], max(due[i].nodes, 1)
		s.Room = max(room, 0) / nodes
		if room == rowsPerTurn {
			s.Room = max(s.Room, 1)
		}
		d := decided{row: &due[i], in: s, out: recur.Decide(s)}
		if s.Room == 0 && d.out.Due.Equal(t.now) {
			d.out.Due = t.now.Add(-time.Microsecond) // next time, before those that took the room
		}
		for _, f := range d.out.Fires {
			if f.Fate == heddlev1.Fate_FATE_STARTED {
				room -= nodes
			}
		}
		all = append(all, d)
	}
	if err := t.explainSkips(ctx, db.New(tx), all); err != nil {
		return err
	}
	if err := t.create(ctx, tx, all); err != nil {
		return err
	}
	t.settle(all)
	return write(ctx, db.New(tx), t.now, all)
}

// look reads what the decisions rest on, behind the locks.
func (t *tick) look(ctx context.Context, tx pgx.Tx, due []locked) ([]*recur.Situation, error) {
	q := db.New(tx)
	ids := make([]int64, len(due))
	place := make(map[int64]int, len(due))
	for i, l := range due {
		ids[i], place[l.id] = l.id, i
	}
	lately, err := q.LatelyStarted(ctx, ids)
	if err != nil {
		return nil, err
	}
	for _, r := range lately {
		if l := &due[place[r.Schedule]]; !slices.Contains(l.runs, r.Run) {
			l.runs = append(l.runs, r.Run)
		}
	}
	going, err := goOn(ctx, q, due)
	if err != nil {
		return nil, err
	}
	out := make([]*recur.Situation, len(due))
	for i := range due {
		l := &due[i]
		s := &recur.Situation{DecidedTo: l.decidedTo, Now: t.now}
		s.Rules, l.fault = l.rules()
		if l.fault == nil && t.atOnce {
			s.Rules.AtOnce()
		}
		for _, id := range l.runs {
			if run, on := going[id]; on {
				s.Going = append(s.Going, recur.Run{ID: id, Asked: recur.Asked(run.Filled)})
				if run.DecidedAt.Time.After(s.Since) {
					s.Since = run.DecidedAt.Time
				}
			}
		}
		out[i] = s
	}
	fires, err := q.WaitingFires(ctx, ids)
	if err != nil {
		return nil, err
	}
	for _, f := range fires {
		s := out[place[f.Schedule]]
		if f.Waits {
			s.Waits = append(s.Waits, recur.Wait{At: f.FireAt.Time, Asked: recur.Asked(f.Filled)})
		} else {
			s.Known = append(s.Known, f.FireAt.Time)
		}
	}
	return out, nil
}

// goOn finds the runs of schedules that have not ended.
func goOn(ctx context.Context, q *db.Queries, due []locked) (map[uid.Workflow]db.RunsThatGoOnRow, error) {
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
	going := make(map[uid.Workflow]db.RunsThatGoOnRow, len(rows))
	for _, r := range rows {
		going[r.ID] = r
	}
	return going, nil
}

// settle notes which runs go on now, and who waits for them.
func (t *tick) settle(all []decided) {
	for i := range all {
		d := &all[i]
		for _, r := range d.in.Going {
			d.runs = append(d.runs, r.ID)
		}
		waits := d.out.Waiting > 0
		for _, f := range d.out.Fires {
			t.count(d.row.name, d.in.Rules, &f)
			waits = waits || f.Fate == heddlev1.Fate_FATE_WAITING // for its unique key
			if f.Fate == heddlev1.Fate_FATE_STARTED {
				d.runs = append(d.runs, f.Run)
			}
		}
		t.cancel = append(t.cancel, d.out.Cancel...)
		if !waits {
			continue
		}
		t.waits = true
		if t.awaited == nil {
			t.awaited = map[uid.Workflow]int64{}
		}
		for _, r := range d.runs {
			t.awaited[r] = d.row.id
		}
	}
}

func (t *tick) count(name string, rules *recur.Rules, f *recur.Fire) {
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
