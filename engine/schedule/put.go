package schedule

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5/pgtype"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/recur"
)

// checkedSchedule is a schedule on its way into the table.
type checkedSchedule struct {
	name         string
	nodes        int32
	spec, work   []byte
	digest       []byte    // of what the program put
	timeOnCreate time.Time // the time that it has if it is new; zero: none
}

// checkSchedule checks a schedule as a whole.
func (k *Keeper) checkSchedule(s *heddlev1.Schedule, now time.Time) (*checkedSchedule, error) {
	rules, err := recur.New(s, now)
	if err != nil {
		return nil, toAPIError(err)
	}
	nodes, err := checkWork(s.GetWork())
	if err != nil {
		return nil, err
	}
	if _, err := k.limits.Submission(proto.CloneOf(s.GetWork())); err != nil {
		return nil, wire.Within("work", err)
	}
	p := &checkedSchedule{name: s.GetName(), nodes: int32(nodes), timeOnCreate: rules.OnCreate()}
	p.spec, p.work, err = encodeSchedule(s)
	if err != nil {
		return nil, err
	}
	sum := sha256.New()
	sum.Write(p.spec)
	sum.Write(p.work)
	p.digest = sum.Sum(nil)
	return p, nil
}

// Put creates or changes a schedule. Unless overwrite is set, what the program put
// last decides whether anything changed, so that edits by hand survive its restart.
// A repeated Put changes nothing, whatever version it names.
func (k *Keeper) Put(ctx context.Context, reign model.Reign, now time.Time, req *heddlev1.ScheduleServicePutRequest) (changed bool, done *Turned, err error) {
	overwrite := req.GetOverwrite()
	p, err := k.checkSchedule(req.GetSchedule(), now)
	if err != nil {
		return false, nil, wire.Within("schedule", err)
	}
	done, err = k.runChange(ctx, reign, now, func(c *change) error {
		restored, err := c.restore(ctx, "", []string{p.name})
		if err != nil {
			return err
		}
		rows, err := c.q.LockSchedule(ctx, p.name)
		if err != nil {
			return err
		}
		wantVersion := req.GetVersion()
		if len(rows) == 0 || restored[p.name] {
			if wantVersion != "" && wantVersion != newVersion {
				return notFoundError(p.name)
			}
			wantVersion = ""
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
		changed = differs || restored[p.name]
		if !differs {
			return nil
		}
		if err := checkVersion(&rows[0], wantVersion); err != nil {
			return err
		}
		if !restored[p.name] { // what still waits of one that is back gets the new work
			if err := c.decideUpToNow(ctx, rows); err != nil {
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

// checkVersion checks that a schedule has the version from which a change was made.
func checkVersion(row *db.Schedule, want string) error {
	switch want {
	case "", version(row.ChangedAt):
		return nil
	case newVersion:
		return fmt.Errorf("%w: schedule %q; choose another name, or change that schedule", model.ErrAlreadyExists, row.Name)
	}
	return fmt.Errorf("%w: schedule %q was last changed at %s; read it again, and repeat your change", model.ErrChanged, row.Name, row.ChangedAt.Time.UTC().Format(time.RFC3339))
}

// differs tells whether a Put changes a schedule.
func (p *checkedSchedule) differs(old *db.Schedule, overwrite bool) bool {
	if overwrite {
		return !bytes.Equal(p.spec, old.Spec) || !bytes.Equal(p.work, old.Work)
	}
	return !bytes.Equal(p.digest, old.PutDigest)
}

func (c *change) insert(ctx context.Context, p *checkedSchedule, owner string, digest []byte) error {
	ids, err := c.q.InsertSchedule(ctx, db.InsertScheduleParams{
		Now: tables.TimeParam(c.now), Nodes: p.nodes, Name: p.name, Owner: owner, PutDigest: digest, Spec: p.spec, Work: p.work,
	})
	if err == nil && len(ids) == 0 {
		return model.ErrOutdated // somebody has put it a moment ago
	}
	if err != nil {
		return err
	}
	if !p.timeOnCreate.IsZero() { // the schedule is due now, so the next turn starts it
		fills := db.FillFiresParams{Schedule: ids[0], FireAts: timestamps([]time.Time{p.timeOnCreate}), Now: tables.TimeParam(c.now), Filled: int16(recur.ByClock)}
		if _, err := c.q.FillFires(ctx, fills); err != nil {
			return err
		}
	}
	return c.audit(ctx, "put schedule", p.name, "")
}

func (c *change) replace(ctx context.Context, old *db.Schedule, p *checkedSchedule, owner string, overwrite bool) error {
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
	return c.audit(ctx, "put schedule", p.name, "")
}
