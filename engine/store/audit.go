package store

import (
	"context"
	"fmt"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/internal/gen/db"
)

// Audit records an action that belongs to no workflow, or to one that has been deleted. The entry is stored under the
// zero id until retention moves it to the trail.
func (s *Store) Audit(ctx context.Context, action, note string) error {
	if err := addGlobalAudit(ctx, s.queries, action, note); err != nil {
		return fmt.Errorf("audit of %q: %w", action, err)
	}
	return nil
}

// addGlobalAudit adds an entry under the zero id. Its author comes from the context.
func addGlobalAudit(ctx context.Context, q *db.Queries, action, note string) error {
	return q.AddAudit(ctx, db.AddAuditParams{Action: action, Note: note, Author: access.From(ctx).Name})
}
