// Package rules (internal to the engine, not API) stores the defaults of kinds, the limits that people set, which resources are
// closed, and the starts that long rates count. It has nothing to do with the rules of graphs in package dag.
//
// Only the leader writes them. It passes all limits to its dispatcher after each change, and a new leader
// reads them when it takes over. The package starts no goroutine.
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

// maxLimits is how many limits may exist. Each change makes the dispatcher go through all of them.
const maxLimits = 10_000

// Limits reads and writes the tables limits, closings and starts. It is safe for concurrent use.
type Limits struct {
	store        *store.Store
	queries      *db.Queries
	inDispatcher atomic.Pointer[[]dispatch.Limit] // the limits as of the takeover, or of the last change since
}

// New returns the Limits for a database.
func New(s *store.Store, server *pg.Server) *Limits {
	r := &Limits{store: s, queries: db.New(server.Flush)}
	r.inDispatcher.Store(new([]dispatch.Limit))
	return r
}

// LoadLimits reads all limits for a new leader, and caches them.
func (r *Limits) LoadLimits(ctx context.Context) ([]dispatch.Limit, error) {
	all, err := r.ListLimits(ctx)
	if err == nil {
		r.inDispatcher.Store(&all)
	}
	return all, err
}

// CachedLimits returns the limits that the leader's dispatcher has been given. It does not read the database.
func (r *Limits) CachedLimits() []dispatch.Limit { return *r.inDispatcher.Load() }

// ListLimits reads all limits, ordered by Match.
func (r *Limits) ListLimits(ctx context.Context) ([]dispatch.Limit, error) {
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

// PutLimit stores a limit, and replaces the one with the same Match.
//
// overwrite is set if a person sets the limit. Otherwise it comes from a program, which sets the same limit at
// each start. That must not undo a person's change, so a program's limit is ignored if it equals the one that the
// person has overwritten.
//
// inForce is the limit that applies afterwards. all has all limits, or is nil if nothing has changed.
func (r *Limits) PutLimit(ctx context.Context, reign model.Reign, limit dispatch.Limit, overwrite bool) (inForce dispatch.Limit, all []dispatch.Limit, err error) {
	all, err = r.changeLimits(ctx, reign, "set limit", auditNote(limit), func(q *db.Queries) (int64, error) {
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

// auditNote describes a limit for the audit log.
func auditNote(limit dispatch.Limit) string {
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
	return note
}

// lockLimit locks the row of a limit, and returns the limit. fromProgram has the encoded settings that a program
// has set last, even if a person has overwritten them since. It is empty if no program has set any.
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

// encodeSettings returns the settings of a limit as the column overwritten stores them. The format must not
// change, because stored values are compared with new ones.
func encodeSettings(l dispatch.Limit) string {
	return fmt.Sprintf("running=%d rate=%d per_us=%d smooth=%t weight=%v", l.Running, l.Rate, l.Per, l.Smooth, l.Weight)
}

// DeleteLimit removes a limit, and returns the remaining ones.
func (r *Limits) DeleteLimit(ctx context.Context, reign model.Reign, match string) ([]dispatch.Limit, error) {
	return r.changeLimits(ctx, reign, "delete limit", match, func(q *db.Queries) (int64, error) {
		n, err := q.DeleteLimit(ctx, match)
		if err == nil && n == 0 {
			err = fmt.Errorf("%w: there is no limit for %q", model.ErrNotFound, match)
		}
		return n, err
	})
}

// changeLimits calls write in a transaction of the leader. write returns how many rows it has changed. If there
// are any, changeLimits adds a line to the audit log and returns all limits. Otherwise it returns nil.
func (r *Limits) changeLimits(ctx context.Context, reign model.Reign, action, note string, write func(q *db.Queries) (int64, error)) (all []dispatch.Limit, err error) {
	err = r.store.InFencedTx(ctx, reign, func(tx pgx.Tx) error {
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
