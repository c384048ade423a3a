// Package rules (internal to the engine, not API) keeps the limits that people set. Only
// the leader writes them, and tells its dispatcher of all of them after each change; a new
// leader reads them when it takes over. The package starts no goroutine.
package rules

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// maxLimits is the most that there may be: each change makes the dispatcher look at all.
const maxLimits = 10_000

// Rules reads and writes them.
type Rules struct {
	store        *store.Store
	queries      *db.Queries
	inDispatcher atomic.Pointer[[]dispatch.Limit]
}

// New gives the rules of a database.
func New(s *store.Store, server *pg.Server) *Rules {
	r := &Rules{store: s, queries: db.New(server.Flush)}
	r.inDispatcher.Store(new([]dispatch.Limit))
	return r
}

// Load reads the rules for a new leader, which knows them from then on.
func (r *Rules) Load(ctx context.Context) ([]dispatch.Limit, error) {
	all, err := r.All(ctx)
	if err == nil {
		r.inDispatcher.Store(&all)
	}
	return all, err
}

// Known are the rules of which the leader's dispatcher has been told.
func (r *Rules) Known() []dispatch.Limit { return *r.inDispatcher.Load() }

// All reads the rules, by match.
func (r *Rules) All(ctx context.Context) ([]dispatch.Limit, error) {
	all, err := listLimits(ctx, r.queries)
	if err != nil {
		return nil, fmt.Errorf("read the limits: %w", err)
	}
	return all, nil
}

func listLimits(ctx context.Context, q *db.Queries) ([]dispatch.Limit, error) {
	rows, err := q.ListLimits(ctx)
	all := make([]dispatch.Limit, len(rows))
	for i, row := range rows {
		all[i] = dispatch.Limit{Match: row.Match, Running: row.Running, Rate: row.Rate, Per: row.PerUs, Smooth: row.Smooth, Weight: row.Weight}
	}
	return all, err
}

// Put writes a rule in the place of that of the same match. Unless overwrite is set, it
// is a program's: if that is what somebody has overwritten, their rule stays. Put returns the
// rule that counts, and all rules; nil if nothing has changed.
func (r *Rules) Put(ctx context.Context, reign model.Reign, limit dispatch.Limit, overwrite bool) (inForce dispatch.Limit, all []dispatch.Limit, err error) {
	note := limit.Match
	if limit.Running != 0 {
		note += fmt.Sprintf(", running %d", limit.Running)
	}
	if limit.Rate != 0 {
		note += fmt.Sprintf(", rate %d in %v", limit.Rate, time.Duration(limit.Per)*time.Microsecond)
	}
	if limit.Weight != 0 {
		note += fmt.Sprintf(", weight %v", limit.Weight)
	}
	all, err = r.changeLimits(ctx, reign, "set limit", note, func(q *db.Queries) (int64, error) {
		stored, fromProgram, err := lockLimit(ctx, q, limit.Match)
		if err != nil {
			return 0, err
		}
		if !overwrite && fromProgram == encodeSettings(limit) {
			inForce = stored
			return 0, nil
		}
		inForce = limit
		n, err := q.PutLimit(ctx, db.PutLimitParams{
			Match: limit.Match, Running: limit.Running, Rate: limit.Rate, PerUs: limit.Per, Smooth: limit.Smooth, Weight: limit.Weight,
		})
		if err != nil {
			return 0, err
		}
		overwritten := db.SetOverwrittenLimitParams{Match: limit.Match}
		if overwrite && fromProgram != encodeSettings(limit) {
			overwritten.Overwritten = &fromProgram
		}
		return n, q.SetOverwrittenLimit(ctx, overwritten)
	})
	return inForce, all, err
}

// lockLimit locks a rule. It returns the rule, and the settings that a program put last; they
// are empty if none has.
func lockLimit(ctx context.Context, q *db.Queries, match string) (l dispatch.Limit, fromProgram string, err error) {
	rows, err := q.LockLimit(ctx, match)
	if err != nil || len(rows) == 0 {
		return l, "", err
	}
	row := rows[0]
	l = dispatch.Limit{Match: match, Running: row.Running, Rate: row.Rate, Per: row.PerUs, Smooth: row.Smooth, Weight: row.Weight}
	if row.Overwritten != nil {
		return l, *row.Overwritten, nil
	}
	return l, encodeSettings(l), nil
}

// encodeSettings is the form in which a rule is remembered. It is stored, and must not change.
func encodeSettings(l dispatch.Limit) string {
	return fmt.Sprintf("running=%d rate=%d per_us=%d smooth=%t weight=%v", l.Running, l.Rate, l.Per, l.Smooth, l.Weight)
}

// Delete removes a rule, and returns the others.
func (r *Rules) Delete(ctx context.Context, reign model.Reign, match string) ([]dispatch.Limit, error) {
	return r.changeLimits(ctx, reign, "delete limit", match, func(q *db.Queries) (int64, error) {
		n, err := q.DeleteLimit(ctx, match)
		if err == nil && n == 0 {
			err = fmt.Errorf("%w: there is no limit for %q", model.ErrNotFound, match)
		}
		return n, err
	})
}

func (r *Rules) changeLimits(ctx context.Context, reign model.Reign, action, note string, write func(q *db.Queries) (int64, error)) (all []dispatch.Limit, err error) {
	err = r.store.Within(ctx, reign, func(tx pgx.Tx) error {
		q := db.New(tx)
		changed, err := write(q)
		if err != nil || changed == 0 {
			return err
		}
		all, err = listLimits(ctx, q)
		if err != nil {
			return err
		}
		if len(all) > maxLimits {
			return fmt.Errorf("%w: there are already %d limits; delete some, or replace several with one that ends in *", model.ErrRefused, maxLimits)
		}
		return addAudit(ctx, tx, action, note)
	})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", action, err)
	}
	if all != nil {
		r.inDispatcher.Store(&all)
	}
	return all, nil
}
