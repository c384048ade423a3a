package schedule

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/recur"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxApplied is the most schedules of one Apply.
const maxApplied = 10_000

// put is a schedule on its way into the table.
type put struct {
	name       string
	nodes      int32
	spec, work []byte
	digest     []byte    // of what the program put
	onCreate   time.Time // the time that it has if it is new; zero: none
}

// prepare checks a schedule as a whole.
func (k *Keeper) prepare(s *heddlev1.Schedule, now time.Time) (*put, error) {
	rules, err := recur.New(s, now)
	if err != nil {
		return nil, outward(err)
	}
	nodes, err := checkWork(s.GetWork())
	if err != nil {
		return nil, err
	}
	if _, err := k.limits.Submission(proto.CloneOf(s.GetWork())); err != nil {
		return nil, wire.Within("work", err)
	}
	p := &put{name: s.GetName(), nodes: int32(nodes), onCreate: rules.OnCreate()}
	p.spec, p.work, err = encode(s)
	if err != nil {
		return nil, err
	}
	sum := sha256.New()
	sum.Write(p.spec)
	sum.Write(p.work)
	p.digest = sum.Sum(nil)
	return p, nil
}

// change is a transaction that changes schedules. What is due of them is decided
// first, as they were, or it would never have a fate.
type change struct {
	*tick
	tx pgx.Tx
	q  *db.Queries
}

func (k *Keeper) change(ctx context.Context, reign model.Reign, now time.Time, do func(c *change) error) (*Turned, error) {
	t := &tick{k: k, now: now}
	err := k.store.Within(ctx, reign, func(tx pgx.Tx) error {
		return do(&change{tick: t, tx: tx, q: db.New(tx)})
	})
	if err != nil {
		return nil, err
	}
	return t.done(), nil
}

// upToNow decides what the clock has reached of locked schedules, jitter or not.
func (c *change) upToNow(ctx context.Context, rows []db.Schedule) error {
	var due []locked
	for _, r := range rows {
		if !r.PausedAt.Valid {
			due = append(due, lockedRow(&r))
		}
	}
	c.atOnce = true
	return c.decide(ctx, c.tx, due)
}

func lockedRow(r *db.Schedule) locked {
	return locked{id: r.ID, created: r.CreatedAt.Time, decidedTo: r.DecidedTo.Time, nodes: int(r.Nodes), name: r.Name, spec: r.Spec, work: r.Work, runs: r.Runs}
}

// lock finds and locks one schedule.
func (c *change) lock(ctx context.Context, name string) (*db.Schedule, error) {
	rows, err := c.q.LockSchedule(ctx, name)
	if err != nil {
		return nil, err
	}
	if len(rows) == 0 {
		return nil, unknown(name)
	}
	return &rows[0], nil
}

func unknown(name string) error { return fmt.Errorf("%w: schedule %q", model.ErrNotFound, name) }

// note leaves an entry in the audit.
func (c *change) note(ctx context.Context, action, name, note string) error {
	if note != "" {
		name += ": " + note
	}
	_, err := c.tx.Exec(ctx, db.AddAuditSQL, uid.Workflow{}, nil, action, name, access.From(ctx).Name)
	return err
}

// Put creates or changes a schedule. Unless overwrite is set, what the program put
// last decides whether anything changed, so that edits by hand survive its restart.
// A repeated Put changes nothing, whatever version it names.
func (k *Keeper) Put(ctx context.Context, reign model.Reign, now time.Time, req *heddlev1.ScheduleServicePutRequest) (changed bool, done *Turned, err error) {
	overwrite := req.GetOverwrite()
	p, err := k.prepare(req.GetSchedule(), now)
	if err != nil {
		return false, nil, wire.Within("schedule", err)
	}
	done, err = k.change(ctx, reign, now, func(c *change) error {
		back, err := c.restore(ctx, "", []string{p.name})
		if err != nil {
			return err
		}
		rows, err := c.q.LockSchedule(ctx, p.name)
		if err != nil {
			return err
		}
		want := req.GetVersion()
		if len(rows) == 0 || back[p.name] {
			if want != "" && want != newVersion {
				return unknown(p.name)
			}
			want = ""
		}
		if len(rows) == 0 {
			digest := p.digest
			if overwrite {
				digest = nil
			}
			changed = true
			return c.insert(ctx, p, "", digest)
		}
		differs := p.differs(&rows[0], overwrite)
		changed = differs || back[p.name]
		if !differs {
			return nil
		}
		if err := isStill(&rows[0], want); err != nil {
			return err
		}
		if !back[p.name] { // what still waits of one that is back gets the new work
			if err := c.upToNow(ctx, rows); err != nil {
				return err
			}
		}
		return c.replace(ctx, &rows[0], p, rows[0].Owner, overwrite)
	})
	return changed, done, err
}

// newVersion is what a change names that is to create its schedule.
const newVersion = "new"

// version names what a schedule is between two changes.
func version(changed pgtype.Timestamptz) string {
	return strconv.FormatInt(changed.Time.UnixMicro(), 36)
}

// isStill checks that a schedule has the version from which a change was made.
func isStill(row *db.Schedule, want string) error {
	switch want {
	case "", version(row.ChangedAt):
		return nil
	case newVersion:
		return fmt.Errorf("%w: schedule %q; choose another name, or change that schedule", model.ErrAlreadyExists, row.Name)
	}
	return fmt.Errorf("%w: schedule %q was last changed at %s; read it again, and repeat your change", model.ErrChanged, row.Name, row.ChangedAt.Time.UTC().Format(time.RFC3339))
}

// differs tells whether a Put changes a schedule.
func (p *put) differs(old *db.Schedule, overwrite bool) bool {
	if overwrite {
		return !bytes.Equal(p.spec, old.Spec) || !bytes.Equal(p.work, old.Work)
	}
	return !bytes.Equal(p.digest, old.PutDigest)
}

func (c *change) insert(ctx context.Context, p *put, owner string, digest []byte) error {
	ids, err := c.q.InsertSchedule(ctx, db.InsertScheduleParams{
		Now: tables.TimeParam(c.now), Nodes: p.nodes, Name: p.name, Owner: owner, PutDigest: digest, Spec: p.spec, Work: p.work,
	})
	if err == nil && len(ids) == 0 {
		return model.ErrOutdated // somebody has put it a moment ago
	}
	if err != nil {
		return err
	}
	if !p.onCreate.IsZero() { // the schedule is due now, so the next turn starts it
		fills := db.FillFiresParams{Schedule: ids[0], FireAts: timestamps([]time.Time{p.onCreate}), Now: tables.TimeParam(c.now), Filled: int16(recur.ByClock)}
		if _, err := c.q.FillFires(ctx, fills); err != nil {
			return err
		}
	}
	return c.note(ctx, "put schedule", p.name, "")
}

func (c *change) replace(ctx context.Context, old *db.Schedule, p *put, owner string, overwrite bool) error {
	digest := p.digest
	if overwrite {
		digest = old.PutDigest
	}
	err := c.q.ChangeSchedule(ctx, db.ChangeScheduleParams{
		ID: old.ID, Now: tables.TimeParam(c.now), Nodes: p.nodes, Owner: owner, PutDigest: digest, Spec: p.spec, Work: p.work,
	})
	if err != nil {
		return err
	}
	return c.note(ctx, "put schedule", p.name, "")
}

// Applied names the schedules that an Apply creates, changes and deletes.
type Applied struct {
	Created, Changed, Deleted []string
	Warnings                  []*heddlev1.ScheduleWarning
}

// errDry ends a transaction that was only to tell what it would do.
var errDry = errors.New("dry run")

// Apply makes the schedules of an owner those given.
func (k *Keeper) Apply(ctx context.Context, reign model.Reign, now time.Time, owner string, schedules []*heddlev1.Schedule, dry bool) (*Applied, *Turned, error) {
	if err := wire.RequiredText("owner", owner); err != nil {
		return nil, nil, err
	}
	if len(schedules) > maxApplied {
		return nil, nil, wire.Invalid("schedules", "%d schedules are over the limit of %d", len(schedules), maxApplied)
	}
	puts := make(map[string]*put, len(schedules))
	names := make([]string, 0, len(schedules))
	for i, s := range schedules {
		p, err := k.prepare(s, now)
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
	created := map[string]time.Time{}
	done, err := k.change(ctx, reign, now, func(c *change) (err error) {
		out, err = c.apply(ctx, owner, names, puts, created)
		if err == nil && dry {
			err = errDry
		}
		return err
	})
	if errors.Is(err, errDry) {
		err, done = nil, &Turned{}
	}
	if err != nil {
		return nil, nil, err
	}
	for _, s := range schedules {
		rules, err := recur.New(s, cmp.Or(created[s.GetName()], now))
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
func (c *change) apply(ctx context.Context, owner string, names []string, puts map[string]*put, created map[string]time.Time) (*Applied, error) {
	back, err := c.restore(ctx, owner, names)
	if err != nil {
		return nil, err
	}
	rows, err := c.q.LockSchedulesOf(ctx, db.LockSchedulesOfParams{Owner: owner, Names: names})
	if err != nil {
		return nil, err
	}
	out := &Applied{}
	var gone []int64
	var changed, changedAndBack []db.Schedule
	for _, r := range rows {
		created[r.Name] = r.CreatedAt.Time
		switch p := puts[r.Name]; {
		case p == nil:
			gone, out.Deleted = append(gone, r.ID), append(out.Deleted, r.Name)
		case r.Owner != "" && r.Owner != owner:
			return nil, fmt.Errorf("%w: schedule %q belongs to the owner %q; choose another name, or delete it first", model.ErrAlreadyExists, r.Name, r.Owner)
		case r.Owner == owner && !p.differs(&r, false):
		case back[r.Name]:
			changedAndBack = append(changedAndBack, r)
		default:
			changed, out.Changed = append(changed, r), append(out.Changed, r.Name)
		}
	}
	if err := c.upToNow(ctx, changed); err != nil {
		return nil, err
	}
	for _, r := range slices.Concat(changed, changedAndBack) {
		if err := c.replace(ctx, &r, puts[r.Name], owner, false); err != nil {
			return nil, err
		}
	}
	for _, name := range names {
		_, there := created[name]
		if !there || back[name] {
			out.Created = append(out.Created, name)
		}
		if !there {
			if err := c.insert(ctx, puts[name], owner, puts[name].digest); err != nil {
				return nil, err
			}
		}
	}
	return out, c.setApart(ctx, gone, out.Deleted)
}

// Delete removes a schedule and what is known of its times, for good. Its runs go on.
func (k *Keeper) Delete(ctx context.Context, reign model.Reign, now time.Time, name string) (*Turned, error) {
	return k.change(ctx, reign, now, func(c *change) error {
		row, err := c.lock(ctx, name)
		if errors.Is(err, model.ErrNotFound) {
			return c.forgetRemoved(ctx, name)
		}
		if err != nil {
			return err
		}
		if err := c.q.DeleteFires(ctx, []int64{row.ID}); err != nil {
			return err
		}
		if err := c.q.DeleteSchedules(ctx, []int64{row.ID}); err != nil {
			return err
		}
		return c.note(ctx, "delete schedule", name, "")
	})
}

// Pause lets the times of a schedule pass, without a fate.
func (k *Keeper) Pause(ctx context.Context, reign model.Reign, now time.Time, name, note string) (*Turned, error) {
	return k.change(ctx, reign, now, func(c *change) error {
		row, err := c.lock(ctx, name)
		if err != nil || row.PausedAt.Valid {
			return err
		}
		if err := c.upToNow(ctx, []db.Schedule{*row}); err != nil {
			return err
		}
		at := tables.TimeParam(now)
		if err := c.q.SetSchedulePaused(ctx, db.SetSchedulePausedParams{
			ID: row.ID, PausedAt: at, PausedBy: access.From(ctx).Name, PauseNote: note, DecidedTo: at,
		}); err != nil {
			return err
		}
		return c.note(ctx, "pause schedule", name, note)
	})
}

// Resume goes on from now. With catchUp, the newest time of the pause starts, too.
func (k *Keeper) Resume(ctx context.Context, reign model.Reign, now time.Time, name string, catchUp bool) (*Turned, error) {
	return k.change(ctx, reign, now, func(c *change) error {
		row, err := c.lock(ctx, name)
		if err != nil || !row.PausedAt.Valid {
			return err
		}
		l := lockedRow(row)
		rules, err := l.rules()
		if err != nil {
			return err
		}
		if passed := rules.Last(row.PausedAt.Time, now); catchUp && !passed.IsZero() {
			fills := db.FillFiresParams{Schedule: row.ID, FireAts: timestamps([]time.Time{passed}), Now: tables.TimeParam(now), Filled: int16(recur.ByClock)}
			if _, err := c.q.FillFires(ctx, fills); err != nil {
				return err
			}
		}
		at := tables.TimeParam(now)
		if err := c.q.SetSchedulePaused(ctx, db.SetSchedulePausedParams{ID: row.ID, DueAt: at, DecidedTo: at}); err != nil {
			return err
		}
		return c.note(ctx, "resume schedule", name, "")
	})
}
