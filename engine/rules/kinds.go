package rules

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/kinds"
)

const (
	// maxKinds is how many kinds may have stored defaults.
	maxKinds = 10_000
	// reloadTimeout bounds how long a Reload waits for Postgres, and so how long it holds up the next one.
	reloadTimeout = 30 * time.Second
)

// Kinds reads and writes the table kinds, and keeps this engine's copy of it. It is safe for concurrent use.
type Kinds struct {
	store  *store.Store
	server *pg.Server
	table  kinds.Table

	mu        sync.Mutex // keeps an earlier reading from replacing a later one, and guards what follows
	version   db.KindsVersionRow
	changedAt time.Time
}

// NewKinds returns the Kinds of a database. The copy is empty until Reload is called.
func NewKinds(s *store.Store, server *pg.Server) *Kinds { return &Kinds{store: s, server: server} }

// Table returns this engine's copy.
func (k *Kinds) Table() *kinds.Table { return &k.table }

// Reload brings the copy up to date. It returns when this engine has last found a change.
func (k *Kinds) Reload(ctx context.Context) (changedAt time.Time, err error) {
	ctx, cancel := context.WithTimeout(ctx, reloadTimeout)
	defer cancel()
	k.mu.Lock()
	defer k.mu.Unlock()
	// An idle follower has a connection only in this pool.
	version, err := db.New(k.server.Flush).KindsVersion(ctx)
	if err == nil && version != k.version {
		err = pgx.BeginTxFunc(ctx, k.server.Flush, pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadOnly}, func(tx pgx.Tx) error {
			return k.replaceCopy(ctx, db.New(tx))
		})
	}
	if err != nil {
		return changedAt, fmt.Errorf("read the job kind defaults: %w", err)
	}
	return k.changedAt, nil
}

// replaceCopy reads the defaults and their version, which q must see in one snapshot.
func (k *Kinds) replaceCopy(ctx context.Context, q *db.Queries) error {
	version, err := q.KindsVersion(ctx)
	if err != nil {
		return err
	}
	all, err := listKinds(ctx, q)
	if err != nil {
		return err
	}
	k.table.Replace(all)
	k.version = version
	k.changedAt = time.Now()
	return nil
}

// List reads all stored defaults from the database, sorted by kind.
func (k *Kinds) List(ctx context.Context) ([]*heddlev1.StoredKind, error) {
	return listKinds(ctx, db.New(k.server.Read))
}

func listKinds(ctx context.Context, q *db.Queries) ([]*heddlev1.StoredKind, error) {
	rows, err := q.ListKinds(ctx)
	if err != nil {
		return nil, fmt.Errorf("list kinds: %w", err)
	}
	all := make([]*heddlev1.StoredKind, len(rows))
	for i, row := range rows {
		all[i] = &heddlev1.StoredKind{Defaults: &heddlev1.KindDefaults{}, ChangedAt: timestamppb.New(row.ChangedAt.Time), ChangedBy: row.ChangedBy}
		if err := proto.Unmarshal(row.Defaults, all[i].GetDefaults()); err != nil {
			return nil, fmt.Errorf("the row %q of the table kinds is damaged; delete it: %w", row.Kind, err)
		}
	}
	return all, nil
}

// Put stores the defaults of a kind, and reports whether they have changed. It leaves the copy as it is.
func (k *Kinds) Put(ctx context.Context, reign model.Reign, defaults *heddlev1.KindDefaults) (changed bool, err error) {
	encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(defaults)
	if err != nil {
		return false, fmt.Errorf("put kind: %w", err)
	}
	return k.change(ctx, reign, "put kind", defaults.GetKind()+": "+kinds.Describe(defaults), func(q *db.Queries) (int64, error) {
		if err := checkKindInScope(ctx, q, defaults.GetKind(), encoded); err != nil {
			return 0, err
		}
		rows, err := q.PutKind(ctx, db.PutKindParams{Kind: defaults.GetKind(), Defaults: encoded, ChangedBy: access.From(ctx).Name})
		if err != nil || rows == 0 {
			return 0, err
		}
		version, err := q.KindsVersion(ctx)
		if version.Kinds > maxKinds {
			return 0, fmt.Errorf("%w: %d kinds have stored defaults already, which is the maximum; delete the defaults that are no longer used", model.ErrRefused, maxKinds)
		}
		return rows, err
	})
}

// Delete removes the defaults of a kind, and reports whether it had any. It leaves the copy as it is.
func (k *Kinds) Delete(ctx context.Context, reign model.Reign, kind string) (deleted bool, err error) {
	return k.change(ctx, reign, "delete kind", kind, func(q *db.Queries) (int64, error) {
		if err := checkKindInScope(ctx, q, kind, nil); err != nil {
			return 0, err
		}
		return q.DeleteKind(ctx, kind)
	})
}

// change calls write in a transaction of the leader. If write has changed a row, it adds an entry to the audit.
func (k *Kinds) change(ctx context.Context, reign model.Reign, action, note string, write func(q *db.Queries) (rows int64, err error)) (changed bool, err error) {
	err = k.store.InFencedTx(ctx, reign, func(tx pgx.Tx) error {
		rows, err := write(db.New(tx))
		changed = rows > 0
		if err != nil || !changed {
			return err
		}
		return addAudit(ctx, tx, action, note)
	})
	if err != nil {
		return false, fmt.Errorf("%s: %w", action, err)
	}
	return changed, nil
}
