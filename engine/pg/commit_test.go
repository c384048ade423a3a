package pg

import (
	"context"
	"errors"
	"io"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/test/pgtest"
)

func TestCommitOutcome(t *testing.T) {
	s := open(t)
	ctx := context.Background()
	conn, err := s.Main.Acquire(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Release()
	c := conn.Conn().PgConn()
	for _, test := range []struct {
		name  string
		err   error
		doubt bool
	}{
		{"refused", &pgconn.PgError{Severity: "ERROR", Code: "23505"}, false},
		{"deferred constraint", &pgconn.PgError{Severity: "ERROR", Code: "23503"}, false},
		{"rolled back", pgx.ErrTxCommitRollback, false},
		{"lost", io.ErrUnexpectedEOF, true},
		{"cancelled", context.Canceled, true},
		{"killed", &pgconn.PgError{Severity: "FATAL", Code: "57P01"}, true},
		{"killed, by a server that speaks Russian", &pgconn.PgError{Severity: "ВАЖНО", SeverityUnlocalized: "FATAL", Code: "25P03"}, true},
		{"shutdown", &pgconn.PgError{Severity: "ERROR", Code: "57014"}, true},
	} {
		err := CommitOutcome(c, test.err)
		if errors.Is(err, model.ErrDoubt) != test.doubt || !errors.Is(err, test.err) {
			t.Errorf("%s: %v", test.name, err)
		}
	}
	if err := CommitOutcome(c, nil); err != nil {
		t.Error(err)
	}
	if _, err := conn.Exec(ctx, `DO $$ BEGIN RAISE WARNING 'not replicated'; END $$`); err != nil {
		t.Fatal(err)
	}
	if err := CommitOutcome(c, nil); !errors.Is(err, model.ErrDoubt) {
		t.Errorf("warned: %v", err)
	}
	if err := CommitOutcome(c, nil); err != nil {
		t.Errorf("after the warning was taken: %v", err)
	}
}

// nextUser plays a transaction that gets a connection as soon as it is back in the pool.
type nextUser struct{ use func(*pgconn.PgConn) }

func (u nextUser) TraceRelease(_ *pgxpool.Pool, released pgxpool.TraceReleaseData) {
	u.use(released.Conn.PgConn())
}

func (nextUser) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	return ctx
}

func (nextUser) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func TestCommitIsJudgedByItsOwnWarning(t *testing.T) {
	dsn := pgtest.DSN(t)
	pgtest.Exec(t, dsn, `CREATE TABLE writes (warns bool);
		CREATE FUNCTION warn() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE WARNING 'not replicated'; RETURN NULL; END $$;
		CREATE CONSTRAINT TRIGGER at_commit AFTER INSERT ON writes INITIALLY DEFERRED FOR EACH ROW WHEN (new.warns) EXECUTE FUNCTION warn()`)
	takesWarning := func(conn *pgconn.PgConn) { TakeWarning(conn) }
	getsWarning := func(conn *pgconn.PgConn) {
		noteWarning(conn, &pgconn.Notice{SeverityUnlocalized: "WARNING", Message: "about the next transaction"})
	}
	for _, test := range []struct {
		name      string
		write     string
		next      func(*pgconn.PgConn)
		wantDoubt bool
	}{
		{"the next user drops a warning", `INSERT INTO writes VALUES (true)`, takesWarning, true},
		{"the next user gets a warning", `INSERT INTO writes VALUES (false)`, getsWarning, false},
		{"a statement before the COMMIT gets a warning", `DO $$ BEGIN RAISE WARNING 'early'; END $$`, takesWarning, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			config, err := pgxpool.ParseConfig(dsn)
			if err != nil {
				t.Fatal(err)
			}
			config.ConnConfig.OnNotice = noteWarning
			config.ConnConfig.Tracer = nextUser{test.next}
			pool, err := pgxpool.NewWithConfig(t.Context(), config)
			if err != nil {
				t.Fatal(err)
			}
			defer pool.Close()
			tx, err := Begin(t.Context(), pool)
			if err != nil {
				t.Fatal(err)
			}
			defer tx.Rollback(t.Context())
			if _, err := tx.Exec(t.Context(), test.write); err != nil {
				t.Fatal(err)
			}
			err = tx.Commit(t.Context())
			if test.wantDoubt && !errors.Is(err, model.ErrDoubt) || !test.wantDoubt && err != nil {
				t.Errorf("the commit returns %v; want doubt: %t", err, test.wantDoubt)
			}
			if held := pool.Stat().AcquiredConns(); held != 0 {
				t.Errorf("%d connections are not back in the pool", held)
			}
			if err := tx.Commit(t.Context()); !errors.Is(err, pgx.ErrTxClosed) || errors.Is(err, model.ErrDoubt) {
				t.Errorf("a second commit returns %v", err)
			}
		})
	}
}
