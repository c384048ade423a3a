package rules

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// ListClosed reads the resources that are closed now, ordered by name.
func (r *Limits) ListClosed(ctx context.Context) ([]dispatch.Closed, error) {
	rows, err := r.queries.ListClosings(ctx)
	if err != nil {
		return nil, fmt.Errorf("read what is closed: %w", err)
	}
	all := make([]dispatch.Closed, len(rows))
	for i, row := range rows {
		all[i] = dispatch.Closed{Resource: row.Resource, Until: row.Until.Time.UnixMicro()}
	}
	return all, nil
}

// CloseResource stores that a resource is closed until the given time. The audit log only gets a line if a person has
// closed it, and not if a job has.
func (r *Limits) CloseResource(ctx context.Context, reign model.Reign, resource string, until time.Time, byPerson bool) error {
	err := r.store.InFencedTx(ctx, reign, func(tx pgx.Tx) error {
		err := db.New(tx).CloseResource(ctx, db.CloseResourceParams{Resource: resource, Until: tables.TimeParam(until)})
		if err != nil || !byPerson {
			return err
		}
		return addAudit(ctx, tx, "close resource", fmt.Sprintf("%s until %s", resource, until.UTC().Format(time.RFC3339)))
	})
	if err != nil {
		return fmt.Errorf("close %s: %w", resource, err)
	}
	return nil
}

// OpenResource stores that a resource is open again. It returns model.ErrNotFound if the resource is not closed.
func (r *Limits) OpenResource(ctx context.Context, reign model.Reign, resource string) error {
	err := r.store.InFencedTx(ctx, reign, func(tx pgx.Tx) error {
		n, err := db.New(tx).OpenResource(ctx, resource)
		if err == nil && n == 0 {
			return fmt.Errorf("%w: it is not closed", model.ErrNotFound)
		}
		if err != nil {
			return err
		}
		return addAudit(ctx, tx, "open resource", resource)
	})
	if err != nil {
		return fmt.Errorf("open %s: %w", resource, err)
	}
	return nil
}

// Refusals returns how often a resource has turned a job away since its last counted attempt or retry by hand, and
// when that first happened.
func (r *Limits) Refusals(ctx context.Context, job uid.Job) (times int, since time.Time, err error) {
	row, err := r.queries.Refusals(ctx, db.RefusalsParams{ID: job.Workflow, Node: job.Node})
	return int(row.Times), row.Since.Time, err
}

// addAudit adds a line to the audit log, in the name of the caller in ctx.
func addAudit(ctx context.Context, tx pgx.Tx, action, note string) error {
	_, err := tx.Exec(ctx, db.AddAuditSQL, uid.Workflow{}, nil, action, note, access.From(ctx).Name)
	return err
}
