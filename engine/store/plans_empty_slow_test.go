//go:build slow

package store

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/uid"
)

// Statistics say nothing about a run that was submitted after the last analysis. Every statement must look its rows up
// by their whole keys regardless, or a large run takes time in proportion to the square of its size.
func TestPlansBehindAnEmptyTable(t *testing.T) {
	queries, pools := generatedQueries(t), poolsOfStatements(t)
	hasLargeTable := regexp.MustCompile(`\b(` + strings.Join(slices.Collect(maps.Keys(lookupKeys)), "|") + `)\b`)
	maps.DeleteFunc(queries, func(_, sql string) bool { return !hasLargeTable.MatchString(sql) })
	faults := map[string][]string{}
	for _, scene := range []struct {
		name       string
		runs, rows int
		isEmptied  bool
		isUnnamed  bool
	}{
		{name: "empty tables"},
		{name: "tiny tables", runs: 1, rows: 3},
		{name: "only another run", runs: 1, rows: 3000},
		{name: "only a run without names", runs: 1, rows: 3000, isUnnamed: true},
		{name: "only runs with one row", runs: 3000, rows: 1},
		{name: "only single jobs without names", runs: 3000, rows: 1, isUnnamed: true},
		{name: "emptied tables", runs: 1, rows: 3000, isEmptied: true},
	} {
		s := openStore(t)
		exec(t, s, disableAutovacuum)
		fillTables(t, s, scene.runs, scene.rows)
		if scene.isEmptied {
			for table := range lookupKeys {
				exec(t, s, "DELETE FROM "+table)
			}
		}
		if scene.isUnnamed {
			exec(t, s, `UPDATE jobs SET name = NULL WHERE node <> 2; UPDATE finished_jobs SET name = NULL WHERE node <> 2; UPDATE batches SET name = NULL WHERE node <> 2`)
		}
		exec(t, s, `VACUUM (ANALYZE, TRUNCATE false)`)
		indexes := indexColumns(t, s)
		check := func(poolName string, pool *pgxpool.Pool, isGeneric bool) {
			for name, sql := range queries {
				if !slices.Contains(pools[name], poolName) {
					continue
				}
				for _, plan := range plansOf(t, pool, statement{name: name, sql: sql}, isGeneric) {
					for _, fault := range plan.faults(indexes, "") {
						faults[name] = append(faults[name], fmt.Sprintf("%s (%s pool, %s)", fault, poolName, scene.name))
					}
				}
			}
		}
		const generic, custom = true, false // a connection keeps a generic plan while the tables grow
		check("flush", s.urgentPool, generic)
		check("main", s.mainPool, generic)
		fillTables(t, s, 1, 3000)
		fillTables(t, s, 1000, 1)
		check("flush", s.urgentPool, generic)
		check("main", s.mainPool, generic)
		check("main", s.mainPool, custom)
		check("read", s.server.Read, custom)
	}
	for _, names := range statementsWithoutKeyLookups {
		for _, name := range strings.Fields(names) {
			if queries[name] == "" {
				t.Errorf("%s is exempt, but does not exist", name)
			}
			delete(faults, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(faults)) {
		t.Errorf("%s: %s", name, strings.Join(slices.Compact(slices.Sorted(slices.Values(faults[name]))), "\n"))
	}
}

const disableAutovacuum = `DO $$ DECLARE t regclass; BEGIN
	FOR t IN SELECT oid FROM pg_class WHERE relkind = 'r' AND relnamespace = current_schema::regnamespace LOOP
		EXECUTE format('ALTER TABLE %s SET (autovacuum_enabled = false)', t);
	END LOOP; END $$`

// poolsOfStatements returns the pools on which each statement runs. It infers them from the file and the receiver of each call.
func poolsOfStatements(t *testing.T) map[string][]string {
	t.Helper()
	use := regexp.MustCompile(`(\w+(?:\([\w.]*\))?)\.(?:Text)?(\w+?)(?:SQL\b|Query\b|\((?:\w+\.)?ctx)`)
	rules := []struct {
		pool   string
		caller *regexp.Regexp
	}{
		{"", regexp.MustCompile(`^(api|lead|cluster|finish)/|^\w+\.go| (v|s|r|store|history)$`)}, // methods that have the names of statements
		{"main", regexp.MustCompile(`mainDB|mainPool|^store/\S+ queries$|^store/(retention|partitions)|^schedule/\S+ (q|queries)$` +
			`|^logs/(logs|progress_board)|^steps/\S+ (db|handlerQueries)$|^internal/flows/read`)},
		{"read", regexp.MustCompile(`readDB|readQueries|\.Read|^(views|ids|logs/read|internal/outofdate|internal/reach)`)},
		{"flush", regexp.MustCompile(``)},
	}
	pools := map[string][]string{}
	engine := os.DirFS("..")
	err := fs.WalkDir(engine, ".", func(path string, _ fs.DirEntry, err error) error {
		if path == "admin" {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := fs.ReadFile(engine, path)
		for _, call := range use.FindAllStringSubmatch(string(source), -1) {
			for _, rule := range rules {
				if rule.caller.MatchString(path + " " + call[1]) {
					pools[call[2]] = append(pools[call[2]], rule.pool)
					break
				}
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for name := range generatedQueries(t) {
		if strings.Join(pools[name], "") == "" { // its caller is unknown
			pools[name] = []string{"flush", "read"}
		}
	}
	return pools
}

// fillTables adds rows of new runs to the tables in lookupKeys. Only their keys are meaningful.
func fillTables(t *testing.T, s *opened, runs, rowsPerRun int) {
	t.Helper()
	ids := make([]uid.Workflow, runs)
	for i := range ids {
		ids[i] = newID()
	}
	for table := range lookupKeys {
		var columns, values string
		err := s.mainPool.QueryRow(t.Context(), `SELECT string_agg(quote_ident(attname), ', '), string_agg(CASE
				WHEN attname = 'batch' OR attname = 'parent' AND $1 = 'batches' THEN '0'
				WHEN typname = 'uuid' THEN 'run' WHEN typname IN ('int4', 'int8', 'text') THEN 'n' WHEN typname = 'timestamptz' THEN 'now()'
				WHEN typcategory = 'A' THEN $$'{}'$$ ELSE $$'1'$$ END, ', ')
			  FROM pg_attribute JOIN pg_type ON pg_type.oid = atttypid
			 WHERE attrelid = $1::regclass AND attnum > 0 AND attidentity = '' AND (attnotnull AND NOT atthasdef OR attname IN ('node', 'batch', 'name'))`,
			table).Scan(&columns, &values)
		if err != nil {
			t.Fatal(err)
		}
		exec(t, s, fmt.Sprintf(`INSERT INTO %s (%s) SELECT %s FROM unnest($1::uuid[]) run, generate_series(1, $2::int4) n ON CONFLICT DO NOTHING`,
			table, columns, values), ids, rowsPerRun)
	}
}

// indexColumns returns the columns of each index, in order.
func indexColumns(t *testing.T, s *opened) (indexes map[string][]string) {
	t.Helper()
	err := s.mainPool.QueryRow(t.Context(), `SELECT json_object_agg(indexrelid::regclass,
		ARRAY(SELECT pg_get_indexdef(indexrelid, n, true) FROM generate_series(1, indnkeyatts) n)) FROM pg_index`).Scan(&indexes)
	if err != nil {
		t.Fatal(err)
	}
	return indexes
}

// plansOf plans a statement with the settings of a pool. A generic plan is also made for the partitions of one day.
func plansOf(t *testing.T, pool *pgxpool.Pool, st statement, isGeneric bool) (plans []planNode) {
	t.Helper()
	texts := []string{st.sql, st.sql} // for flags that are off and on
	if isGeneric {
		texts = slices.Compact([]string{st.sql, tables.WithDayPartitions(st.sql, []uid.Workflow{newID()})})
	}
	err := pgx.BeginFunc(t.Context(), pool, func(tx pgx.Tx) error {
		if isGeneric {
			if _, err := tx.Exec(t.Context(), `SET LOCAL plan_cache_mode = force_generic_plan`); err != nil {
				return err
			}
		}
		for n, sql := range texts {
			description, err := tx.Conn().PgConn().Prepare(t.Context(), "planned", sql, nil)
			if err != nil {
				return err
			}
			if err := tx.QueryRow(t.Context(), `SELECT $1::oid[]::regtype[]::text[]`, description.ParamOIDs).Scan(&st.paramTypes); err != nil {
				return err
			}
			var explained []explanation
			explain := "EXPLAIN (VERBOSE, FORMAT JSON) EXECUTE planned" + st.arguments(t, n)
			if err := tx.QueryRow(t.Context(), explain, pgx.QueryExecModeSimpleProtocol).Scan(&explained); err != nil {
				return err
			}
			plans = append(plans, explained[0].Plan)
			if err := tx.Conn().PgConn().Deallocate(t.Context(), "planned"); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatalf("%s: %v", st.name, err)
	}
	return plans
}
