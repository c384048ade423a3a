package takeover

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/internal/gen/db"
)

// startedPaused is the cause of a hold that Config.Paused has set.
const startedPaused = "an engine was started with --paused (Config.Paused), which sets the hold at every start"

// adopted is the cause of a hold that an adoption has set.
const adopted = "the database was adopted from another cluster, and jobs that may have been running there will run again, even if they allow only one attempt"

// holdCause is why the cluster is put on hold.
type holdCause struct {
	text string
	// timeline is 0, unless the cause is only that the server has this new timeline. The previous leader can then end the hold.
	timeline int32
}

// holdCluster sets the hold in a transaction that has locked the table bearings.
func holdCluster(ctx context.Context, q *db.Queries, cause holdCause) error {
	if err := q.HoldCluster(ctx, db.HoldClusterParams{Cause: cause.text, Timeline: cause.timeline}); err != nil {
		return err
	}
	return q.AddAudit(ctx, db.AddAuditParams{Action: "hold cluster", Note: cause.text})
}

// HoldForPausedStart puts the cluster on hold, because this engine was started with Config.Paused. Call it before
// TakeBearings. With depose, the next write of a running leader fails, so that it takes over again and reads the hold.
func (r *Reader) HoldForPausedStart(ctx context.Context, depose bool) error {
	err := pg.InTx(ctx, r.pool, func(tx pgx.Tx) error {
		q := db.New(tx)
		wasHeld, err := q.LockClusterHold(ctx)
		if err != nil {
			return err
		}
		if depose && !wasHeld {
			if err := q.DeposeLeader(ctx); err != nil {
				return err
			}
		}
		return holdCluster(ctx, q, holdCause{text: startedPaused})
	})
	if err != nil {
		return fmt.Errorf("put the cluster on hold: %w", err)
	}
	return nil
}

// ClusterHold returns the cluster's hold, or nil if there is none.
func (r *Reader) ClusterHold(ctx context.Context) (*model.ClusterHold, error) {
	rows, err := r.queries.ClusterHold(ctx)
	if err != nil {
		return nil, fmt.Errorf("read whether the cluster is on hold: %w", err)
	}
	if len(rows) == 0 {
		return nil, nil
	}
	return &model.ClusterHold{Cause: rows[0].Cause, SetAt: rows[0].HeldAt.Time, IsNeedless: rows[0].Needless}, nil
}
