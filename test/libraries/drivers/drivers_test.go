// Package drivers tests sdksql and large values with the drivers and libraries that users have. It is a module
// of its own, so that Heddle's go.mod does not name them.
package drivers

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"entgo.io/ent/dialect"
	entsql "entgo.io/ent/dialect/sql"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/jmoiron/sqlx"
	_ "github.com/lib/pq"
	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/pgdialect"
	"github.com/uptrace/bun/driver/pgdriver"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/payload"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdksql"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Main(m)) }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// transact runs a function in a transaction, which it commits if the function returns nil.
type transact func(ctx context.Context, fn func(tx sdksql.Tx) error) error

func end(tx interface {
	Commit() error
	Rollback() error
}, err error) error {
	if err != nil {
		return errors.Join(err, tx.Rollback())
	}
	return tx.Commit()
}

func plain(db *sql.DB) transact {
	return func(ctx context.Context, fn func(sdksql.Tx) error) error {
		tx := must(db.BeginTx(ctx, nil))
		return end(tx, fn(tx))
	}
}

func withGORM(prepare bool) func(db *sql.DB) transact {
	return func(db *sql.DB) transact {
		orm := must(gorm.Open(postgres.New(postgres.Config{Conn: db}), &gorm.Config{PrepareStmt: prepare}))
		return func(ctx context.Context, fn func(sdksql.Tx) error) error {
			return orm.WithContext(ctx).Transaction(func(tx *gorm.DB) error { return fn(tx.Statement.ConnPool) })
		}
	}
}

func withBun(db *sql.DB) transact {
	orm := bun.NewDB(db, pgdialect.New())
	return func(ctx context.Context, fn func(sdksql.Tx) error) error {
		return orm.RunInTx(ctx, nil, func(_ context.Context, tx bun.Tx) error { return fn(tx) })
	}
}

func withSqlx(db *sql.DB) transact {
	return func(ctx context.Context, fn func(sdksql.Tx) error) error {
		tx := must(sqlx.NewDb(db, "postgres").BeginTxx(ctx, nil))
		return end(tx, fn(tx))
	}
}

// withEnt passes the transaction to which the generated QueryContext of ent passes its calls.
func withEnt(db *sql.DB) transact {
	return func(ctx context.Context, fn func(sdksql.Tx) error) error {
		tx := must(entsql.OpenDB(dialect.Postgres, db).Tx(ctx))
		return end(tx, fn(tx.(sdksql.Tx)))
	}
}

// shop is an engine with a worker.
type shop struct {
	dsn    string
	client *heddle.Client
	worker *heddle.Worker
	engine *engine.Engine
}

func newShop(t *testing.T, codecs ...heddle.Codec) *shop {
	t.Helper()
	cfg := engine.DefaultConfig()
	cfg.Postgres, cfg.Ephemeral, cfg.Logger = enginetest.Database(t), true, slog.New(slog.DiscardHandler)
	s := &shop{dsn: cfg.Postgres, engine: must(engine.New(cfg))}
	s.client = must(heddle.NewClient(heddle.ClientConfig{Codecs: codecs, Addrs: []string{"http://engine"}, HTTPClient: s.engine.HTTPClient(), Logger: cfg.Logger}))
	t.Cleanup(func() { payload.HasClientWithCodecs.Store(false) }) // a later test submits without a client
	s.worker = heddle.NewWorker(s.client, heddle.WorkerConfig{})
	return s
}

func (s *shop) run(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	done := make(chan error, 1)
	go func() { done <- s.engine.Run(ctx, s.worker.Run) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return ctx
}

func TestDrivers(t *testing.T) {
	open := func(driver, more string) func(dsn string) *sql.DB {
		return func(dsn string) *sql.DB { return must(sql.Open(driver, dsn+more)) }
	}
	for _, c := range []struct {
		name    string
		open    func(dsn string) *sql.DB
		library func(*sql.DB) transact
	}{
		{"pgx", open("pgx", ""), plain},
		{"pgx without prepared statements", open("pgx", "&default_query_exec_mode=exec"), plain},
		{"pgx in the simple protocol", open("pgx", "&default_query_exec_mode=simple_protocol"), plain},
		{"pq", open("postgres", ""), plain},
		{"pq with binary parameters", open("postgres", "&binary_parameters=yes"), plain},
		{"GORM", open("pgx", ""), withGORM(false)},
		{"GORM with prepared statements", open("pgx", ""), withGORM(true)},
		{"bun", func(dsn string) *sql.DB { return sql.OpenDB(pgdriver.NewConnector(pgdriver.WithDSN(dsn))) }, withBun},
		{"sqlx", open("postgres", ""), withSqlx},
		{"ent", open("pgx", ""), withEnt},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
			db := c.open(s.dsn)
			t.Cleanup(func() { _ = db.Close() })
			submitAndFinish(t, s, db, c.library(db))
		})
	}
}

func submitAndFinish(t *testing.T, s *shop, db *sql.DB, inTx transact) {
	t.Helper()
	must(db.ExecContext(t.Context(), "create table parcels (n serial)"))
	undo := errors.New("roll back")
	ship := heddle.NewKind[string, string]("ship", heddle.JobOptions{Retry: &heddle.Retry{Backoff: heddle.Fixed, Initial: time.Millisecond}})
	var calls atomic.Int32
	ship.Handle(s.worker, func(ctx context.Context, order string) (string, error) {
		calls.Add(1)
		finish := func(then error) error {
			return inTx(ctx, func(tx sdksql.Tx) error {
				var result any
				if order != "" {
					result = order
				}
				_, err := tx.(entsql.ExecQuerier).ExecContext(ctx, "insert into parcels default values")
				return errors.Join(err, sdksql.Done(ctx, tx, result), then)
			})
		}
		if heddle.JobInfo(ctx).Attempt == 1 {
			return "", finish(undo)
		}
		if err := finish(nil); err != nil {
			t.Errorf("finish: %v", err)
		}
		if err := finish(nil); err == nil || strings.Contains(err.Error(), "duplicate key") {
			t.Errorf("finish again: %v", err)
		}
		return "", errors.New("the commit counts")
	})
	ctx := s.run(t)

	orders := []string{"it's $1 ? \\ \x00 🎁", "", strings.Repeat("large ", 100_000), "joins the first"}
	submit := func(then error) (runs []*heddle.Run, err error) {
		jobs := make([]heddle.Job, len(orders))
		for i, order := range orders {
			jobs[i] = ship.Job(order, heddle.JobOptions{Unique: fmt.Sprint(then, i%3), UniqueFor: time.Hour})
		}
		err = inTx(ctx, func(tx sdksql.Tx) (err error) {
			runs, err = sdksql.SubmitAll(ctx, tx, jobs, sdksql.Options{Client: s.client})
			return errors.Join(err, then)
		})
		return runs, err
	}
	undone, err := submit(undo)
	if !errors.Is(err, undo) || len(undone) != len(orders) {
		t.Fatalf("%d runs, %v", len(undone), err)
	}
	for i, run := range must(submit(nil)) {
		if outcome, err := run.Wait(ctx); outcome != heddle.Succeeded || err != nil {
			t.Fatalf("order %d: %v, %v", i, outcome, err)
		}
		var wantErr error
		if orders[i] == "" { // its handler has passed nil to Done
			wantErr = heddle.ErrNoResult
		}
		if got, err := ship.ResultOf(ctx, run, ""); got != orders[i%3] || !errors.Is(err, wantErr) {
			t.Errorf("order %d: %.50q, %v", i, got, err)
		}
		if _, err := undone[i].Get(ctx); !errors.Is(err, heddle.ErrNotFound) {
			t.Errorf("order %d, which was rolled back: %v", i, err)
		}
	}
	var parcels int
	if err := db.QueryRowContext(ctx, "select count(*) from parcels").Scan(&parcels); err != nil || parcels != 3 || calls.Load() != 6 {
		t.Errorf("%d parcels in %d calls, %v", parcels, calls.Load(), err)
	}
}

type order struct {
	ID   uint
	Fail bool
}

var confirm = heddle.NewKind[uint, heddle.None]("confirm")

func (o *order) AfterCreate(tx *gorm.DB) error {
	if _, err := sdksql.Submit(tx.Statement.Context, tx.Statement.ConnPool, confirm.Job(o.ID)); err != nil || !o.Fail {
		return err
	}
	return errors.New("roll back")
}

func TestHookOfGORM(t *testing.T) {
	db := must(sql.Open("pgx", enginetest.Database(t)))
	defer db.Close()
	orm := must(gorm.Open(postgres.New(postgres.Config{Conn: db}))).WithContext(t.Context())
	if err := errors.Join(orm.AutoMigrate(&order{}), orm.Create(&order{}).Error); err != nil {
		t.Fatal(err)
	}
	if err := orm.Create(&order{Fail: true}).Error; err == nil {
		t.Error("the hook did not fail")
	}
	if err := orm.Session(&gorm.Session{SkipDefaultTransaction: true}).Create(&order{}).Error; !errors.Is(err, heddle.ErrInvalid) {
		t.Errorf("without a transaction: %v", err)
	}
	var n int
	if err := db.QueryRowContext(t.Context(), "select count(*) from heddle.submissions").Scan(&n); err != nil || n != 1 {
		t.Errorf("%d submissions, %v", n, err)
	}
}
