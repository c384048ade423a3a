package store

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
)

// PublishLimits stores this engine's limits as the comment of the table submissions, where programs read them that
// submit in their own transactions. Of several engines, the last one to start counts. The level that the comment
// already has never falls, so an engine that starts takes back nothing that the leader has announced.
func (s *Store) PublishLimits(ctx context.Context, limits bounds.Engine) error {
	_, differs, err := limitsComment(ctx, s.urgentQueries, limits)
	if err == nil && differs {
		err = pgx.BeginFunc(ctx, s.urgentPool, func(tx pgx.Tx) error { return writeLimitsComment(ctx, tx, limits) })
	}
	if err != nil {
		return fmt.Errorf("publish the submission size limits: %w", err)
	}
	return nil
}

// limitsComment returns the comment that the table submissions should have, and whether the present one differs.
func limitsComment(ctx context.Context, q *db.Queries, limits bounds.Engine) (comment string, differs bool, err error) {
	present, err := q.SubmissionLimits(ctx)
	if err != nil {
		return "", false, err
	}
	comment = limits.Replacing(present)
	return comment, comment != present, nil
}

// writeLimitsComment reads the comment again under the lock that COMMENT takes, and then writes it. Otherwise it could
// overwrite what another engine has written in the same moment.
func writeLimitsComment(ctx context.Context, tx pgx.Tx, limits bounds.Engine) error {
	if _, err := tx.Exec(ctx, "LOCK TABLE submissions IN SHARE UPDATE EXCLUSIVE MODE"); err != nil {
		return err
	}
	comment, differs, err := limitsComment(ctx, db.New(tx), limits)
	if err != nil || !differs {
		return err
	}
	// COMMENT takes no parameters. This one has only plain words and numbers, so it needs no escaping.
	_, err = tx.Exec(ctx, "COMMENT ON TABLE submissions IS '"+comment+"'")
	return err
}
