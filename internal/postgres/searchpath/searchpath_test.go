package searchpath

import (
	"context"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/schema"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Main(m)) }

// database is an empty one that belongs to a role of its own, under whose name the
// engine has its tables.
func database(t *testing.T) (dsn, role string) {
	t.Helper()
	admin := pgtest.DSN(t)
	u, err := url.Parse(admin)
	if err != nil {
		t.Fatal(err)
	}
	role = "role_" + u.Path[1:]
	for _, sql := range []string{"CREATE ROLE " + role + " LOGIN PASSWORD 'x'", "ALTER DATABASE " + u.Path[1:] + " OWNER TO " + role, "GRANT ALL ON SCHEMA public TO " + role} {
		pgtest.Exec(t, admin, sql)
	}
	t.Cleanup(func() {
		pgtest.Exec(t, admin, "ALTER DATABASE "+u.Path[1:]+" OWNER TO CURRENT_USER; DROP OWNED BY "+role+" CASCADE; DROP ROLE "+role)
	})
	u.User = url.UserPassword(role, "x")
	return u.String(), role
}

// run connects anew, as a program that starts, and gives the number it asks for.
func run(t *testing.T, dsn string, statements ...string) (n int) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), dsn)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(context.Background())
	for _, sql := range statements[:len(statements)-1] {
		if _, err := conn.Exec(t.Context(), sql); err != nil {
			t.Fatalf("%s: %v", sql, err)
		}
	}
	if err := conn.QueryRow(t.Context(), statements[len(statements)-1]).Scan(&n); err != nil {
		t.Fatalf("%s: %v", statements[len(statements)-1], err)
	}
	return n
}

func place(t *testing.T, dsn, name string) Place {
	t.Helper()
	p, err := Look(t.Context(), dsn, nil, name)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func keepApart(t *testing.T, dsn, name string) {
	t.Helper()
	if err := KeepApart(t.Context(), dsn, name); err != nil {
		t.Fatal(err)
	}
}

// A new database: the user's tables are in public from the first start on, also
// those that are called like one of the engine's.
func TestNewDatabase(t *testing.T) {
	dsn, role := database(t)
	keepApart(t, dsn, role)
	run(t, dsn, "CREATE TABLE orders AS SELECT 7 AS id", "SELECT 0")
	if err := schema.Migrate(t.Context(), dsn, role); err != nil {
		t.Fatal(err)
	}
	keepApart(t, dsn, role)
	if n := run(t, dsn, "CREATE TABLE IF NOT EXISTS orders (id int)", "CREATE TABLE IF NOT EXISTS queues (id int)", "INSERT INTO queues VALUES (1)", "SELECT id FROM orders"); n != 7 {
		t.Errorf("the order is %d", n)
	}
	if p := place(t, dsn, role); p.Mixed || len(p.Strangers) != 0 {
		t.Errorf("%+v", p)
	}
}

// Tables that have landed among the engine's are still found, and the statements
// that Look gives bring them out.
func TestTablesAmongTheEngines(t *testing.T) {
	dsn, role := database(t)
	if err := schema.Migrate(t.Context(), dsn, role); err != nil {
		t.Fatal(err)
	}
	if p := place(t, dsn, role); !p.Mixed || len(p.Strangers) != 0 || p.Role != role {
		t.Errorf("before: %+v", p)
	}
	run(t, dsn, "CREATE TYPE mood AS ENUM ('good')", "CREATE TYPE pair AS (a int, b int)", `CREATE TABLE "Orders" (id serial PRIMARY KEY, mood mood)`,
		`CREATE VIEW good AS SELECT * FROM "Orders"`, "CREATE FUNCTION two() RETURNS int LANGUAGE sql AS 'SELECT 2'", `INSERT INTO "Orders" VALUES (7, 'good')`, "SELECT 0")
	keepApart(t, dsn, role)
	if n := run(t, dsn, "CREATE TABLE queues (id int)", "INSERT INTO queues VALUES (1)", "SELECT id * two() FROM good"); n != 14 {
		t.Errorf("the old order: %d", n)
	}
	if n := run(t, dsn, "SELECT count(*) FROM public.queues"); n != 1 {
		t.Errorf("%d rows in the new table", n)
	}
	p := place(t, dsn, role)
	var names []string
	for _, s := range p.Strangers {
		names = append(names, s.Name)
		if s.Twice {
			t.Errorf("%s is said to be in public", s.Name)
		}
		run(t, dsn, s.Move, "SELECT 0")
	}
	want := []string{role + `."Orders"`, role + ".good", role + ".mood", role + ".pair", role + ".two()"}
	slices.Sort(names)
	if p.Mixed || !slices.Equal(names, want) {
		t.Errorf("%+v, want %q", p, want)
	}
	keepApart(t, dsn, role)
	if n := run(t, dsn, `SELECT id * two() FROM public.good`); n != 14 {
		t.Errorf("the order that was moved: %d", n)
	}
	if p := place(t, dsn, role); p.Mixed || len(p.Strangers) != 0 {
		t.Errorf("afterwards: %+v", p)
	}
}

// A table that was made before the engine's schema was there, and again behind it:
// programs keep the one that they have used since.
func TestTableInBoth(t *testing.T) {
	dsn, role := database(t)
	run(t, dsn, "CREATE TABLE orders AS SELECT 1 AS id", "SELECT 0")
	if err := schema.Migrate(t.Context(), dsn, role); err != nil {
		t.Fatal(err)
	}
	run(t, dsn, "CREATE TABLE orders AS SELECT 2 AS id", "SELECT 0")
	keepApart(t, dsn, role)
	if n := run(t, dsn, "SELECT id FROM orders"); n != 2 {
		t.Errorf("programs find order %d", n)
	}
	if p := place(t, dsn, role); !p.Mixed || len(p.Strangers) != 1 || !p.Strangers[0].Twice {
		t.Errorf("%+v", p)
	}
}

// Who has set a search_path knows why.
func TestOwnSearchPath(t *testing.T) {
	dsn, role := database(t)
	run(t, dsn, "ALTER ROLE "+role+" SET search_path = shop, public", "SELECT 0")
	keepApart(t, dsn, role)
	if n := run(t, dsn, "SELECT count(*) FROM pg_settings WHERE name = 'search_path' AND setting = 'shop, public'"); n != 1 {
		t.Error("the search_path was changed")
	}
}

// The role that the manual creates has the name of the schema, and causes no warning.
func TestRoleOfTheManual(t *testing.T) {
	admin := pgtest.DSN(t)
	u, err := url.Parse(admin)
	if err != nil {
		t.Fatal(err)
	}
	role := "role_" + u.Path[1:]
	pgtest.Exec(t, admin, strings.NewReplacer("heddle", role, "shop", u.Path[1:]).Replace(pgtest.Manual(t, "../../../docs/operations/postgres.md", "## Roles")[0]))
	t.Cleanup(func() { pgtest.Exec(t, admin, "DROP OWNED BY "+role+" CASCADE; DROP ROLE "+role) })
	u.User = url.UserPassword(role, "secret")
	if err := schema.Migrate(t.Context(), u.String(), role); err != nil {
		t.Fatal(err)
	}
	if p := place(t, u.String(), role); p.Mixed || len(p.Strangers) > 0 {
		t.Errorf("%+v", p)
	}
}
