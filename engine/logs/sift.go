package logs

import (
	"context"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// writeSkippingRefused writes items, and leaves out those that the database refuses, for example because
// retention has removed their job's day. It only returns errors that may pass.
func writeSkippingRefused[T any](ctx context.Context, l *Logs, items []T, jobOf func(T) uid.Job, write func([]T) error) error {
	err := write(items)
	if !isRefusal(err) {
		return err
	}
	if half := len(items) / 2; half > 0 {
		if err := writeSkippingRefused(ctx, l, items[:half], jobOf, write); err != nil {
			return err
		}
		return writeSkippingRefused(ctx, l, items[half:], jobOf, write)
	}
	// A day from before the upgrade that added these tables has no partitions for them yet.
	job := jobOf(items[0])
	err = db.New(l.cfg.Write).CompletePartitions(ctx, pgtype.Date{Time: uid.Time(job.Workflow).UTC(), Valid: true})
	if err == nil {
		err = write(items)
	}
	if !isRefusal(err) {
		return err
	}
	if l.logThrottle.News("refused") {
		l.cfg.Logger.Warn("log lines or progress refused by the database", "workflow", job.Workflow, "node", job.Node, "error", err)
	}
	return nil
}

// isRefusal reports whether the database would answer a second try with the same error.
func isRefusal(err error) bool {
	return pg.Code(err) != "" && !pg.Transient(err) && pg.Code(err) != takeover.CodeFenced
}
