package logs

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
)

// CreateToken stores and returns a read token.
func (l *Logs) CreateToken(ctx context.Context, allows model.ReadToken) (string, error) {
	token, hash := access.NewSecret(api.ReadTokenPrefix)
	expires := pgtype.Timestamptz{}
	if !allows.ExpiresAt.IsZero() {
		expires = tables.TimeParam(allows.ExpiresAt)
	}
	row := db.StoreReadTokenParams{Hash: hash, WorkflowID: allows.Workflow, ExpiresAt: expires, PublishedPath: allows.PublishedPath}
	if err := db.New(l.cfg.WritePool).StoreReadToken(ctx, row); err != nil {
		return "", fmt.Errorf("read token for workflow %s: %w", allows.Workflow, err)
	}
	return token, nil
}

// FindToken returns what a read token allows.
func (l *Logs) FindToken(ctx context.Context, token string) (allows model.ReadToken, found bool, err error) {
	rows, err := db.New(l.cfg.ReadPool).FindReadToken(ctx, access.Hash(token))
	switch {
	case err != nil:
		return allows, false, fmt.Errorf("read token: %w", err)
	case len(rows) == 0:
		return allows, false, nil
	}
	return model.ReadToken{Workflow: rows[0].WorkflowID, PublishedPath: rows[0].PublishedPath, ExpiresAt: rows[0].ExpiresAt.Time}, true, nil
}
