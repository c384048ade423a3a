package logs

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// CreateToken stores and returns a read token for a workflow, which expires at until. If until is zero, the token
// has no expiry of its own, and the API derives one from the end of the workflow.
func (l *Logs) CreateToken(ctx context.Context, id uid.Workflow, until time.Time) (string, error) {
	token, hash := access.NewSecret(api.ReadTokenPrefix)
	expires := pgtype.Timestamptz{}
	if !until.IsZero() {
		expires = tables.TimeParam(until)
	}
	if err := db.New(l.cfg.WritePool).StoreReadToken(ctx, db.StoreReadTokenParams{Hash: hash, WorkflowID: id, ExpiresAt: expires}); err != nil {
		return "", fmt.Errorf("read token for workflow %s: %w", id, err)
	}
	return token, nil
}

// FindToken returns the workflow that a read token may read. hasOwnExpiry is false if it was created with a zero
// time.
func (l *Logs) FindToken(ctx context.Context, token string) (id uid.Workflow, hasOwnExpiry, found bool, err error) {
	rows, err := db.New(l.cfg.ReadPool).FindReadToken(ctx, access.Hash(token))
	switch {
	case err != nil:
		return id, false, false, fmt.Errorf("read token: %w", err)
	case len(rows) == 0:
		return id, false, false, nil
	}
	return rows[0].WorkflowID, rows[0].ExpiresAt.Valid, true, nil
}
