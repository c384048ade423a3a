package logs

import (
	"context"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/internal/concurrency/group"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// writeSkippingRefused writes items, and drops those that the database refuses, for example because retention has
// removed their job's day. So it only returns errors after which another try may succeed.
func writeSkippingRefused[T any](ctx context.Context, l *Logs, items []T, jobOf func(T) uid.Job, write func([]T) error) error {
	return group.Bisect(items, write, isRefusal, func(item T, _ error) error {
		// A day from before the upgrade that added these tables has no partitions for them yet. Create them, and
		// try once more.
		job := jobOf(item)
		day := pgtype.Date{Time: uid.Time(job.Workflow).UTC(), Valid: true}
		err := db.New(l.cfg.WritePool).CompletePartitions(ctx, day)
		if err == nil {
			err = write([]T{item})
		}
		if !isRefusal(err) {
			return err
		}
		if l.logThrottle.News("refused") {
			l.cfg.Logger.Warn("log lines or progress refused by the database", "workflow", job.Workflow, "node", job.Node, "error", err)
		}
		return nil
	})
}

// isRefusal reports whether the database would answer a second try with the same error.
func isRefusal(err error) bool {
	return pg.Code(err) != "" && !pg.Transient(err) && pg.Code(err) != takeover.CodeFenced
}
