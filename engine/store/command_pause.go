package store

import (
	"context"
	"fmt"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// SetQueuePaused pauses or resumes a queue, which need not exist yet. The caller must tell the dispatcher.
// The write is fenced, because a new leader reads the pauses only at its takeover, and would miss a late write.
func (s *Store) SetQueuePaused(ctx context.Context, reign model.Reign, queue string, paused bool) error {
	if queue == "" {
		return tables.Invalid("queue is empty")
	}
	if err := tables.CheckText("queue", queue, tables.MaxNameBytes); err != nil {
		return err
	}
	sql := db.ResumeQueueSQL
	action := "resume queue"
	if paused {
		sql = db.PauseQueueSQL
		action = "pause queue"
	}
	tx, err := s.begin(ctx, &reign)
	if err == nil {
		defer tx.close()
		tx.queue(sql, queue)
		tx.queue(db.AddAuditSQL, uid.Workflow{}, nil, action, queue, access.From(ctx).Name)
		err = tx.commit(ctx)
	}
	if err != nil {
		return fmt.Errorf("%s %q: %w", action, queue, err)
	}
	return nil
}
