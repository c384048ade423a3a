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

// SetQueuePaused stops or resumes the dispatch of a queue, which need not
// exist yet. The leader's dispatcher is told by its caller. A later reign reads
// what is paused behind the fence, so no older one may write it.
func (s *Store) SetQueuePaused(ctx context.Context, reign model.Reign, queue string, paused bool) error {
	if queue == "" {
		return tables.Invalid("queue is empty")
	}
	if err := tables.CheckText("queue", queue, tables.MaxNameBytes); err != nil {
		return err
	}
	set, name := db.ResumeQueueSQL, "resume queue"
	if paused {
		set, name = db.PauseQueueSQL, "pause queue"
	}
	tx, err := s.begin(ctx, &reign)
	if err == nil {
		defer tx.close()
		tx.queue(set, queue)
		tx.queue(db.AddAuditSQL, uid.Workflow{}, nil, name, queue, access.From(ctx).Name)
		err = tx.commit(ctx)
	}
	if err != nil {
		return fmt.Errorf("%s %q: %w", name, queue, err)
	}
	return nil
}
