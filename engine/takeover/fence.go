package takeover

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

type pgTime = pgtype.Timestamptz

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
	Cluster uid.Workflow // that wanted to take over
}

// Error implements error.
func (e *ForeignError) Error() string {
	return fmt.Sprintf("%v: its owner is %s, but this cluster is %s", ErrForeign, e.Owner, e.Cluster)
}

// Unwrap gives ErrForeign.
func (e *ForeignError) Unwrap() error { return ErrForeign }

// CodeFenced is raised by heddle_fence.
const CodeFenced = "HD001"

// A takeover waits for the transactions of older reigns before it ends them. No job
// starts meanwhile, and a leader that is frozen would never finish them, so the first
// wait is short. Each further try waits twice as long.
const (
	firstLockWait = 200 * time.Millisecond
	takeoverTries = 5
)

// Timeline is the database's timeline: a promotion raises it.
func (r *Reader) Timeline(ctx context.Context) (int32, error) {
	timeline, err := r.queries.Timeline(ctx)
	if err != nil {
		return 0, fmt.Errorf("read the timeline: %w", err)
	}
	return timeline, nil
}

// Owner is the cluster that has taken the database over, and the epoch under
// which it did so last; zero: none has.
func (r *Reader) Owner(ctx context.Context) (cluster uid.Workflow, epoch uint64, err error) {
	state, err := r.queries.FenceState(ctx)
	if err != nil {
		return cluster, 0, fmt.Errorf("read whose database it is: %w", err)
	}
	if state.ClusterID != nil {
		cluster = *state.ClusterID
	}
	return cluster, uint64(state.Epoch), nil
}

// Disown makes the database nobody's if owner owns it: the cluster that takes
// over next has it, and it is foreign to owner from then on. done tells whether
// it was owner's.
func (r *Reader) Disown(ctx context.Context, owner uid.Workflow) (done bool, err error) {
	if err := r.queries.RetireLeases(ctx, &owner); err != nil {
		return false, fmt.Errorf("set aside what the owner's attempts have logged: %w", err)
	}
	rows, err := r.queries.DisownFence(ctx, &owner)
	if err != nil {
		return false, fmt.Errorf("take the database from its owner: %w", err)
	}
	return rows > 0, nil
}

// Takeover fences out every older reign: it takes the fence's lock
// exclusively, which waits for the transactions under way, checks the cluster
// and that the stored epoch is below epoch, writes it and commits. A database
// that no cluster owns yet is adopted. If the stored epoch is not below, it is
// answered as the floor of the next try, and nothing has changed. Transactions
// that hold the lock for too long are ended. A commit in doubt is
// model.ErrDoubt: the caller takes a higher epoch. An engine below the level of
// abilities in use gets CodeTooOld.
func (r *Reader) Takeover(ctx context.Context, cluster uid.Workflow, epoch uint64) (floor uint64, err error) {
	for try := 1; ; try++ {
		floor, err = r.tryTakeover(ctx, cluster, epoch, r.FirstWait<<(try-1))
		if pg.Code(err) != pg.CodeLockTimeout || try == takeoverTries {
			break
		}
		// Those of another role it may not end: the server does, when they have been
		// idle for a while.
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

func (r *Reader) tryTakeover(ctx context.Context, cluster uid.Workflow, epoch uint64, wait time.Duration) (floor uint64, err error) {
	tx, err := r.pool.BeginTx(ctx, pgx.TxOptions{IsoLevel: pgx.ReadCommitted})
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
	if state, err := q.FenceState(ctx); err != nil {
		return 0, err
	} else if err := checkOwner(state, cluster); err != nil {
		return 0, err
	}
	key, err := q.FenceKey(ctx)
	if err != nil {
		return 0, err
	}
	if err := q.FenceLock(ctx, key); err != nil {
		return 0, err
	}
	// A statement of its own: its snapshot follows the lock (C9).
	state, err := q.FenceState(ctx)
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
	return 0, pg.Commit(ctx, tx)
}

// checkOwner refuses a database that another cluster owns.
func checkOwner(state db.FenceStateRow, cluster uid.Workflow) error {
	if state.ClusterID != nil && *state.ClusterID != cluster {
		return &ForeignError{Owner: *state.ClusterID, Cluster: cluster}
	}
	return nil
}
