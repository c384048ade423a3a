package takeover

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

var (
	// ErrFenced is returned by fenced transactions when a newer reign has
	// taken over, or the database was promoted to a new timeline. Nothing was
	// changed.
	ErrFenced = errors.New("fenced by a newer reign")
	// ErrForeign is returned by Takeover of a database that another cluster
	// owns, as a *ForeignError.
	ErrForeign = errors.New("the database belongs to another cluster")
)

// ForeignError names the cluster that owns the database.
type ForeignError struct {
	Owner   uid.Workflow
	Cluster uid.Workflow // the cluster that tried to take over
}

// Error implements error.
func (e *ForeignError) Error() string {
	return fmt.Sprintf("%v: its owner is %s, but this cluster is %s", ErrForeign, e.Owner, e.Cluster)
}

// Unwrap returns ErrForeign.
func (e *ForeignError) Unwrap() error { return ErrForeign }

// CodeFenced is the SQLSTATE that heddle_fence raises in a transaction whose reign is over.
const CodeFenced = "HD001"

// A takeover waits for the transactions of older reigns before it ends them. No job
// starts meanwhile, and a leader that is frozen would never finish them, so the first
// wait is short. Each further try waits twice as long.
const (
	firstLockWait = 200 * time.Millisecond
	takeoverTries = 5
)

// Timeline returns the timeline of the Postgres server. It rises when a standby is promoted.
func (r *Reader) Timeline(ctx context.Context) (int32, error) {
	timeline, err := r.queries.Timeline(ctx)
	if err != nil {
		return 0, fmt.Errorf("read the timeline: %w", err)
	}
	return timeline, nil
}

// Owner returns the cluster that owns the database, and the epoch of its last takeover. The cluster is zero if there
// is no owner.
func (r *Reader) Owner(ctx context.Context) (cluster uid.Workflow, epoch uint64, err error) {
	state, err := r.queries.FenceState(ctx)
	if err != nil {
		return cluster, 0, fmt.Errorf("read which cluster owns the database: %w", err)
	}
	if state.ClusterID != nil {
		cluster = *state.ClusterID
	}
	return cluster, uint64(state.Epoch), nil
}

// Disown takes the database away from owner, and reports whether that cluster owned it. The next cluster that takes
// over becomes the new owner, and the old one is refused from then on.
//
// The leases of the old cluster are lost. With mayHold, the same transaction therefore puts the cluster on hold, if any
// job may have been running.
func (r *Reader) Disown(ctx context.Context, owner uid.Workflow, mayHold bool) (wasOwner bool, err error) {
	err = pg.InTx(ctx, r.pool, func(tx pgx.Tx) error {
		q := db.New(tx)
		if _, err := q.LockClusterHold(ctx); err != nil { // before the fence's row, as in HoldForPausedStart
			return err
		}
		if err := q.RetireLeases(ctx, &owner); err != nil {
			return err
		}
		rows, err := q.DisownFence(ctx, &owner)
		wasOwner = rows > 0
		if err != nil || !wasOwner || !mayHold {
			return err
		}
		if mayHave, err := q.MayHaveRunningJobs(ctx); err != nil || !mayHave {
			return err
		}
		return holdCluster(ctx, q, holdCause{text: adopted})
	})
	if err != nil {
		return false, fmt.Errorf("take over the database from the cluster that owns it: %w", err)
	}
	return wasOwner, nil
}

// Takeover shuts out all older reigns by storing epoch in the fence. It first takes the fence's lock exclusively,
// which waits for their open transactions, and ends those that take too long. If no cluster owns the database yet,
// cluster becomes its owner.
//
// If the stored epoch is not below epoch, Takeover changes nothing and returns the stored one as floor; the next try
// must be above it. If the commit is in doubt, it returns model.ErrDoubt, and the caller tries a higher epoch. An
// engine below the level of abilities in use gets an error with CodeTooOld.
func (r *Reader) Takeover(ctx context.Context, cluster uid.Workflow, epoch uint64) (floor uint64, err error) {
	for try := 1; ; try++ {
		floor, err = r.tryTakeover(ctx, cluster, epoch, r.FirstLockWait<<(try-1))
		if pg.Code(err) != pg.CodeLockTimeout || try == takeoverTries {
			break
		}
		// Postgres does not let the engine end the transactions of another role. It ends those itself when they
		// have been idle for a while.
		if ended, endErr := r.queries.EndFenceHolders(ctx); endErr != nil {
			r.log.Warn("cannot end the transactions of an earlier leader", "epoch", epoch, "error", endErr)
		} else {
			r.log.Warn("ended the transactions of an earlier leader", "count", ended, "epoch", epoch)
		}
	}
	if err != nil {
		return 0, fmt.Errorf("take over with epoch %d: %w", epoch, err)
	}
	return floor, nil
}

// tryTakeover is one transaction of Takeover. It waits for the fence's lock no longer than wait.
func (r *Reader) tryTakeover(ctx context.Context, cluster uid.Workflow, epoch uint64, wait time.Duration) (floor uint64, err error) {
	tx, err := pg.Begin(ctx, r.pool)
	if err != nil {
		return 0, err
	}
	defer tx.Rollback(context.WithoutCancel(ctx))
	q := db.New(tx)
	if err := q.SetLockTimeout(ctx, fmt.Sprintf("%dms", wait.Milliseconds())); err != nil {
		return 0, err
	}
	// A foreign cluster must not wait for the owner's transactions, let alone end
	// them.
	state, err := q.FenceState(ctx)
	if err != nil {
		return 0, err
	}
	if err := checkOwner(state, cluster); err != nil {
		return 0, err
	}
	key, err := q.FenceKey(ctx)
	if err != nil {
		return 0, err
	}
	if err := q.FenceLock(ctx, key); err != nil {
		return 0, err
	}
	// The state is read again in a separate statement, so that its snapshot is taken after the lock is granted (C9).
	state, err = q.FenceState(ctx)
	if err != nil {
		return 0, err
	}
	if err := checkOwner(state, cluster); err != nil {
		return 0, err
	}
	if uint64(state.Epoch) >= epoch {
		return uint64(state.Epoch), nil
	}
	if err := q.TellAbilities(ctx, strconv.FormatUint(r.Abilities, 10)); err != nil {
		return 0, err
	}
	if err := q.SetFence(ctx, db.SetFenceParams{Cluster: &cluster, Epoch: int64(epoch)}); err != nil {
		return 0, err
	}
	return 0, tx.Commit(ctx)
}

// checkOwner refuses a database that another cluster owns.
func checkOwner(state db.FenceStateRow, cluster uid.Workflow) error {
	if state.ClusterID != nil && *state.ClusterID != cluster {
		return &ForeignError{Owner: *state.ClusterID, Cluster: cluster}
	}
	return nil
}
