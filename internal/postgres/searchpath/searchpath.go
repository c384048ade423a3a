// Package searchpath keeps the tables of users apart from the engine's in a
// database that both use. Postgres looks for names without a schema in the one
// that is called like the role first: a role "heddle" finds, and creates, tables
// among those of the engine.
//
// It opens one connection for each call and starts no goroutine.
package searchpath

import (
	"context"
	"fmt"
	"regexp"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/internal/postgres/dsn"
	"github.com/heddle-io/heddle/schema"
)

// Place is where the programs of one role find and create their tables.
type Place struct {
	Role string
	// Mixed: names without a schema are those of the engine first.
	Mixed bool
	// Strangers are what lies in the engine's schema and is not the engine's.
	Strangers []Stranger
}

// Stranger is something of a user's, such as a table, in the engine's schema.
type Stranger struct {
	Name string // with the schema, as SQL takes it
	Move string // the statement that moves it to public
	// Twice: public has one of the same name, and it cannot be moved there.
	Twice bool
}

// Look finds out where a program finds itself that connects with address and hook,
// whose engine has its tables in the Postgres schema of that name. hook may be nil.
func Look(ctx context.Context, address string, hook dsn.Hook, name string) (Place, error) {
	conn, err := connect(ctx, address, hook)
	if err != nil {
		return Place{}, err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	return look(ctx, conn, name)
}

// KeepApart has the role of address create its tables in public from now on. What has
// landed among the engine's tables before is still found: behind public, or before
// it if public has tables of the same names, which are older. A search_path that
// somebody else has set stays.
func KeepApart(ctx context.Context, address, name string) error {
	conn, err := connect(ctx, address, nil)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	p, err := look(ctx, conn, name)
	if err != nil {
		return err
	}
	usual, apart, both := `"$user", public`, "public", "public, "+pgx.Identifier{name}.Sanitize()
	path := apart
	switch {
	case slices.ContainsFunc(p.Strangers, func(s Stranger) bool { return s.Twice }):
		path = usual
	case len(p.Strangers) > 0:
		path = both
	}
	var is string
	if err := conn.QueryRow(ctx, "SHOW search_path").Scan(&is); err != nil {
		return fmt.Errorf("search_path of role %q: %w", p.Role, err)
	}
	if is == path || !slices.Contains([]string{usual, apart, both, "public, " + name}, is) {
		return nil
	}
	if _, err := conn.Exec(ctx, "ALTER ROLE "+pgx.Identifier{p.Role}.Sanitize()+" SET search_path = "+path); err != nil {
		return fmt.Errorf("search_path of role %q: %w", p.Role, err)
	}
	return nil
}

func connect(ctx context.Context, address string, hook dsn.Hook) (*pgx.Conn, error) {
	source, err := dsn.NewSource(address, hook)
	if err != nil {
		return nil, err
	}
	config, err := source.Next(ctx)
	if err != nil {
		return nil, err
	}
	delete(config.RuntimeParams, "search_path") // that of the engine, if there is one
	conn, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		return nil, err
	}
	if err := dsn.SetKeepalives(ctx, conn.PgConn()); err != nil {
		_ = conn.Close(ctx)
		return nil, err
	}
	return conn, nil
}

func look(ctx context.Context, conn *pgx.Conn, name string) (Place, error) {
	var p Place
	err := conn.QueryRow(ctx, `SELECT current_user::text, coalesce(current_schema() = $1, false)`, name).Scan(&p.Role, &p.Mixed)
	if err != nil {
		return p, fmt.Errorf("search_path: %w", err)
	}
	own, err := ownNames()
	if err != nil {
		return p, err
	}
	rows, err := conn.Query(ctx, strangers, name, own)
	if err != nil {
		return p, fmt.Errorf("tables in schema %q: %w", name, err)
	}
	p.Strangers, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (s Stranger, err error) {
		err = row.Scan(&s.Name, &s.Move, &s.Twice)
		return s, err
	})
	if err != nil {
		return p, fmt.Errorf("tables in schema %q: %w", name, err)
	}
	return p, nil
}

var created = regexp.MustCompile(`(?m)^CREATE (?:OR REPLACE )?(?:UNLOGGED )?(?:TABLE|VIEW|FUNCTION) (\w+)`)

// ownNames are those of the tables, views and functions of the engine.
func ownNames() ([]string, error) {
	steps, err := schema.Migrations()
	if err != nil {
		return nil, err
	}
	names := []string{"schema_migrations", "schema_unfinished"}
	for _, step := range steps {
		for _, m := range created.FindAllStringSubmatch(step.Up, -1) {
			names = append(names, m[1])
		}
	}
	return names, nil
}

// strangers lists what is not the engine's in its schema: $1, but for the names $2.
// What belongs to a table or to an extension moves with it; a day's partition that
// was just detached is the engine's. MATERIALIZED keeps the planner from weighing each
// name against each catalog, which takes longer than the query.
const strangers = `
WITH place AS (
    SELECT oid FROM pg_namespace WHERE nspname = $1
), things AS MATERIALIZED (
    SELECT 'pg_class'::regclass AS class, c.oid, c.relname AS name, to_regclass('public.' || quote_ident(c.relname)) IS NOT NULL AS twice
      FROM pg_class c, place p WHERE c.relnamespace = p.oid AND c.relkind IN ('r', 'p', 'v', 'm', 'f', 'S') AND NOT c.relispartition
    UNION ALL
    SELECT 'pg_proc'::regclass, f.oid, f.proname, false FROM pg_proc f, place p WHERE f.pronamespace = p.oid
    UNION ALL
    SELECT 'pg_type'::regclass, t.oid, t.typname, false
      FROM pg_type t LEFT JOIN pg_class c ON c.oid = t.typrelid, place p
     WHERE t.typnamespace = p.oid AND (t.typtype IN ('e', 'd', 'r') OR c.relkind = 'c')
    UNION ALL
    SELECT 'pg_extension'::regclass, e.oid, e.extname, false FROM pg_extension e, place p WHERE e.extnamespace = p.oid
)
SELECT o.identity, CASE o.type WHEN 'composite type' THEN 'ALTER TYPE' ELSE 'ALTER ' || upper(o.type) END || ' ' || o.identity || ' SET SCHEMA public', t.twice
  FROM things t, pg_identify_object(t.class, t.oid, 0) o
 WHERE t.name <> ALL ($2::text[]) AND regexp_replace(t.name, '_[0-9]{8}$', '') <> ALL ($2::text[])
   AND NOT EXISTS (SELECT FROM pg_depend d WHERE d.classid = t.class AND d.objid = t.oid
                    AND (d.deptype = 'e' OR d.deptype IN ('a', 'i') AND d.refclassid = 'pg_class'::regclass AND t.class = 'pg_class'::regclass))
 ORDER BY t.class::oid, 1`
