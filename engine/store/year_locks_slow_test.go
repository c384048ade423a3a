//go:build slow

package store

import (
	"context"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// statementsOfManyRuns search, count or remove among all runs, so they lock the partitions of all days.
var statementsOfManyRuns = strings.Fields(`
	EndedGraphsWithRoutes EndedLoneFlowsBound FindIDsByEnd FinishedJobsBound HeldJobs JobsStartedBy
	LastResults LastTimesThatRan LatestEndedFlows OpenMarks OtherCounts PostponedStreams RemoveOwnersOfRemovedRuns RetainFires RetireLeases
	RetryingErrors RunsToDelete SendersOfDeliveries StuckFlows TaggedFlowsBetween TaggedFlowsBound TaggedWorkflows TimelyRuns
	TurnedAwayFrom UnreadFailures`)

// statementsWithGenericPlans run on the connections of flushes, which plan each statement only once. A generic plan
// locks all partitions whatever its bounds are, so these need none.
var statementsWithGenericPlans = strings.Fields(`
	ArgsOf CallNodes CallsOfEndedFlows DropRepeatedFailures DropStepResults EdgesIn EdgesOfEnds EdgesOut FailedRunsWithMail
	FindAddressees FindAttempts FindFinished ForgetCalls ForgetProgress KeepEnds LockDeliveries MembersOf NodesByNumber
	HeadersOfWorkflows PutResults ReplaceAdditions ReplaceTags ReviveJobs SetErrorsWithCodes SetFinished SetOptions SetResults
	ListEntries NodesAlongEdges NoteLeftOut SetOrderFlags SetSkipReasons StartDelays TakenNames UsedRunIDs`)

// statement is a query of the generated code that reads or writes a partitioned table.
type statement struct {
	name, sql  string
	paramTypes []string
}

// generatedQueries returns the text of every query that sqlc has generated, by name.
func generatedQueries(t *testing.T) map[string]string {
	t.Helper()
	files, err := filepath.Glob("../../internal/gen/db/*.sql.go")
	if err != nil || len(files) == 0 {
		t.Fatalf("no generated queries: %v", err)
	}
	queries := map[string]string{}
	for _, name := range files {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			if literal, ok := node.(*ast.BasicLit); ok && strings.HasPrefix(literal.Value, "`-- name: ") {
				sql := strings.Trim(literal.Value, "`")
				queries[strings.Fields(sql)[2]] = sql
			}
		}
	}
	return queries
}

// statementsOnPartitions returns the generated queries that lock a partitioned table when they are prepared, also through a view.
func statementsOnPartitions(t *testing.T, s *opened) (statements []statement) {
	t.Helper()
	queries := generatedQueries(t)
	for _, name := range slices.Sorted(maps.Keys(queries)) {
		st := statement{name: name, sql: queries[name]}
		var isOnPartitions bool
		tx := beginUntilCleanup(t, s.mainPool)
		description, err := tx.Prepare(t.Context(), "", st.sql)
		if err == nil {
			err = tx.QueryRow(t.Context(), `SELECT $1::oid[]::regtype[]::text[],
				EXISTS (SELECT FROM pg_locks l JOIN pg_partitioned_table p ON p.partrelid = l.relation WHERE l.pid = pg_backend_pid())`,
				description.ParamOIDs).Scan(&st.paramTypes, &isOnPartitions)
		}
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		_ = tx.Rollback(t.Context())
		if isOnPartitions {
			statements = append(statements, st)
		}
	}
	return statements
}

func beginUntilCleanup(t *testing.T, pool *pgxpool.Pool) pgx.Tx {
	t.Helper()
	tx, err := pool.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = tx.Rollback(context.Background()) })
	return tx
}

// arguments returns a value for each parameter. All ids are those of one run of today. Flags and numbers are 0 or 1,
// as n says, because the planner removes the branches that they switch off.
func (st statement) arguments(t *testing.T, n int) string {
	t.Helper()
	if len(st.paramTypes) == 0 {
		return ""
	}
	id := idAt(daysAgo(0)).String()
	var values []string
	for _, typ := range st.paramTypes {
		element, isArray := strings.CutSuffix(typ, "[]")
		value := strconv.Itoa(n)
		switch element {
		case "uuid":
			value = id
		case "timestamp with time zone", "date":
			value = "now"
		case "text", "bytea":
			value = strings.Repeat("x", n)
			if strings.Contains(st.sql, "pg_snapshot") {
				value = "1:1:"
			}
		}
		if isArray {
			value = `{"` + value + `"}`
		}
		values = append(values, "'"+value+"'")
	}
	return "(" + strings.Join(values, ", ") + ")"
}

// explain plans a statement in a transaction, which keeps the locks.
func (st statement) explain(t *testing.T, tx pgx.Tx, n int) {
	t.Helper()
	sql := fmt.Sprintf("PREPARE explained AS %s; EXPLAIN EXECUTE explained%s; DEALLOCATE explained", st.sql, st.arguments(t, n))
	if _, err := tx.Exec(t.Context(), sql); err != nil {
		t.Fatalf("%s: %v", st.name, err)
	}
}

func locksHeld(t *testing.T, tx pgx.Tx) (n int) {
	t.Helper()
	if err := tx.QueryRow(t.Context(), `SELECT count(DISTINCT relation) FROM pg_locks WHERE pid = pg_backend_pid()`).Scan(&n); err != nil {
		t.Fatal(err)
	}
	return n
}

// locksForOneRun returns how many locks a statement takes if it is planned for the values of one run.
func (st statement) locksForOneRun(t *testing.T, s *opened) int {
	t.Helper()
	tx := beginUntilCleanup(t, s.server.Read)
	defer func() { _ = tx.Rollback(t.Context()) }()
	st.explain(t, tx, 0)
	st.explain(t, tx, 1)
	return locksHeld(t, tx)
}

// testLocksOfOneRun checks every statement that is not listed above. It also keeps the lists free of names that do not belong there.
func testLocksOfOneRun(t *testing.T, statements []statement, month, year *opened) {
	listed := slices.Concat(statementsOfManyRuns, statementsWithGenericPlans)
	for _, name := range listed {
		if !slices.ContainsFunc(statements, func(st statement) bool { return st.name == name }) {
			t.Errorf("%s is listed, but is not a statement on a partitioned table", name)
		}
	}
	const locksOfMonth = 2 * 30 // a table and an index for each day
	for _, st := range statements {
		afterMonth := st.locksForOneRun(t, month)
		if slices.Contains(listed, st.name) {
			if afterMonth < locksOfMonth {
				t.Errorf("%s takes only %d locks; remove it from its list", st.name, afterMonth)
			}
			continue
		}
		if afterYear := st.locksForOneRun(t, year); afterYear > afterMonth {
			t.Errorf("%s takes %d locks after 365 days and %d after 30; bound each partitioned table with BETWEEN @first AND @last (tables.Span)",
				st.name, afterYear, afterMonth)
		}
	}
}

// testLockTableHasRoom holds the locks of a backup, and those of a flush and a command that each plan all statements with
// generic plans. Beside them, it plans each search. Postgres refuses a lock if its table is full.
func testLockTableHasRoom(t *testing.T, statements []statement, year *opened) {
	backup := beginUntilCleanup(t, year.mainPool)
	if _, err := backup.Exec(t.Context(), "LOCK TABLE "+strings.Join(partitionedTables, ", ")+" IN ACCESS SHARE MODE"); err != nil {
		t.Fatal(err)
	}
	held := locksHeld(t, backup)
	for range 2 {
		tx := beginUntilCleanup(t, year.urgentPool)
		for _, st := range statements {
			if slices.Contains(statementsWithGenericPlans, st.name) {
				st.explain(t, tx, 1)
			}
		}
		held += locksHeld(t, tx)
	}
	most := 0
	for _, st := range statements {
		if slices.Contains(statementsOfManyRuns, st.name) {
			most = max(most, st.locksForOneRun(t, year))
		}
	}
	t.Logf("%d locks were held, and a search took up to %d more", held, most)
}
