package schema_test

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/postgres/dsn"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/schema"
)

// addNotes adds a migration that can be rolled back, and returns its version.
func addNotes(t *testing.T) int {
	t.Helper()
	return schema.AddMigration(t, `CREATE TABLE notes (workflow_id uuid, is_open bool);
CREATE TABLE note_cache (id int4);
ALTER TABLE limits ADD COLUMN remark text, ADD COLUMN colour text;
CREATE INDEX limits_by_remark ON limits (remark);`, `DROP TABLE notes, note_cache;
ALTER TABLE limits DROP COLUMN remark, DROP COLUMN colour;`)
}

// migrated returns a database with all migrations, and a connection to it.
func migrated(t *testing.T) (address string, conn *pgx.Conn) {
	t.Helper()
	address = pgtest.DSN(t)
	if err := schema.Migrate(t.Context(), address, ""); err != nil {
		t.Fatal(err)
	}
	return address, connect(t, address, "heddle")
}

// definitionsOf describes the applied versions, columns, constraints, triggers, views, functions and indexes of a schema.
func definitionsOf(t *testing.T, address, name string) []string {
	t.Helper()
	definitions := value[[]string](t, connect(t, address, name), `WITH rel AS (SELECT * FROM pg_class WHERE relnamespace = $1::text::regnamespace)
		SELECT ARRAY(SELECT 'version ' || version FROM schema_migrations
		UNION ALL SELECT concat_ws(' ', table_name, column_name, udt_name, is_nullable, column_default) FROM information_schema.columns WHERE table_schema = $1
		UNION ALL SELECT concat_ws(' ', relname, pg_get_constraintdef(c.oid)) FROM pg_constraint c JOIN rel ON rel.oid = conrelid
		UNION ALL SELECT pg_get_triggerdef(g.oid, true) FROM pg_trigger g JOIN rel ON rel.oid = tgrelid WHERE NOT tgisinternal
		UNION ALL SELECT concat_ws(' ', relname, pg_get_viewdef(oid)) FROM rel WHERE relkind = 'v'
		UNION ALL SELECT concat_ws(' ', oid::regprocedure, prosrc) FROM pg_proc WHERE pronamespace = $1::text::regnamespace)`, name)
	return append(definitions, indexesOf(t, address, name)...)
}

func wantSame(t *testing.T, got, want []string) {
	t.Helper()
	for _, definition := range got {
		if !slices.Contains(want, definition) {
			t.Errorf("the schema should not have: %s", definition)
		}
	}
	for _, definition := range want {
		if !slices.Contains(got, definition) {
			t.Errorf("the schema lacks: %s", definition)
		}
	}
}

// This test covers the down files, the losses and the obstacles of all real migrations too.
func TestRollbackRestoresThePreviousRelease(t *testing.T) {
	n := addNotes(t) - schema.OldestBesideEngines
	address, conn := migrated(t)
	exec(t, conn, `UPDATE seat SET features = '{"abilities": 99, "other": 1}'`)

	preview, err := schema.PreviewDown(t.Context(), address, "", n)
	if err != nil || len(preview.Steps) != n || len(preview.Losses) > 0 || preview.Forbidden != nil {
		t.Fatalf("the preview of an empty database is %+v, %v", preview, err)
	}
	done, err := schema.DownWithoutLoss(t.Context(), address, "", n)
	if err != nil || !slices.Equal(done, preview.Steps) {
		t.Fatalf("rolled back %v: %v", done, err)
	}
	wantSame(t, definitionsOf(t, address, "heddle"), definitionsOf(t, databaseAt(t, schema.OldestBesideEngines), "heddle"))
	if got := value[string](t, conn, `SELECT features::text FROM seat`); got != `{"other": 1}` {
		t.Errorf("the features are %s, want them without the ability level", got)
	}
}

func TestRollbackBelowThePreviousReleaseIsRefused(t *testing.T) {
	last := addNotes(t)
	current, _ := migrated(t)
	const old = schema.OldestBesideEngines - 1
	for _, c := range []struct {
		address     string
		n, from, to int
	}{
		{current, last - old, last, old},
		{current, 1000, last, 0},
		{databaseAt(t, old), 1, old, old - 1},
	} {
		conn := connect(t, c.address, "heddle")
		exec(t, conn, `UPDATE seat SET features = '{"abilities": 99}'`)
		_, previewErr := schema.PreviewDown(t.Context(), c.address, "", c.n)
		_, downErr := schema.Down(t.Context(), c.address, "", c.n)
		for _, err := range []error{previewErr, downErr} {
			if err == nil || !strings.Contains(err.Error(), fmt.Sprintf("from version %d to version %d,", c.from, c.to)) ||
				!strings.HasSuffix(err.Error(), "restore the backup that you made before the upgrade") {
				t.Errorf("from %d to %d: %v", c.from, c.to, err)
			}
		}
		got := value[string](t, conn, `SELECT concat_ws(' ', (SELECT max(version) FROM schema_migrations), features -> 'abilities') FROM seat`)
		if want := fmt.Sprint(c.from, 99); got != want {
			t.Errorf("from %d to %d: the version and the level are %s, want %s", c.from, c.to, got, want)
		}
	}
}

func TestRollbackReportsLossesAndObstacles(t *testing.T) {
	const run = "0199f000-0000-7000-8000-000000000001"
	first := addNotes(t)
	second := schema.AddMigration(t, `ALTER TABLE notes ADD COLUMN author text;`, `ALTER TABLE notes DROP COLUMN author;`)
	schema.AddContents(t, "notes", "notes on runs")
	schema.AddContents(t, "note_cache", "")
	schema.AddContents(t, "limits.remark", "remarks on limits")
	schema.AddObstacle(t, first, `SELECT workflow_id FROM notes WHERE is_open`, "runs have open notes", "close them")
	address, conn := migrated(t)
	exec(t, conn, `INSERT INTO notes VALUES ('`+run+`', true, 'ada'), (gen_random_uuid(), false, 'ada')`, `INSERT INTO note_cache VALUES (1)`,
		`INSERT INTO limits (match, remark, colour) VALUES ('a', 'slow', 'red'), ('b', NULL, 'blue'), ('c', '', 'green')`)
	obstacle := fmt.Sprintf("migration %d (added by a test) cannot be rolled back: runs have open notes (1 in all, such as %s); close them", first, run)

	engine := connectAsEngine(t, address)
	preview, err := schema.PreviewDown(t.Context(), address, "", 2)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := fmt.Sprint(preview.Losses), "[notes on runs: 2 remarks on limits: 1 entries of limits.colour: 3]"; got != want {
		t.Errorf("the losses are %s, want %s", got, want)
	}
	if fmt.Sprint(preview.Forbidden) != obstacle || preview.Connections != 1 {
		t.Errorf("the preview has %d connections and the obstacle %v", preview.Connections, preview.Forbidden)
	}
	schema.WaitForParting(t, await.Patience)
	if err := engine.Close(t.Context()); err != nil {
		t.Fatal(err)
	}

	if _, err := schema.Down(t.Context(), address, "", 2); err == nil || !strings.HasSuffix(err.Error(), obstacle) {
		t.Errorf("with an obstacle: %v", err)
	}
	exec(t, conn, `UPDATE notes SET is_open = false`)
	if _, err := schema.DownWithoutLoss(t.Context(), address, "", 2); !errors.Is(err, schema.ErrLoss) {
		t.Errorf("with data to lose: %v", err)
	}
	done, err := schema.Down(t.Context(), address, "", 2)
	if err != nil || len(done) != 2 || done[0].Version != second || done[1].Version != first {
		t.Errorf("rolled back %v: %v", done, err)
	}
}

func TestRollbackOfAnUnfinishedUpgradeIsRefused(t *testing.T) {
	address := databaseAt(t, schema.OldestBesideEngines)
	addNotes(t)
	schema.AddMigration(t, `SELECT 1 / 0;`, `SELECT;`)
	if err := schema.Migrate(t.Context(), address, ""); err == nil {
		t.Fatal("the faulty migration has succeeded")
	}
	if _, err := schema.Down(t.Context(), address, "", 1); err == nil || !strings.Contains(err.Error(), "migrate up") {
		t.Errorf("got the error %v", err)
	}
}

// Nothing is rolled back under running engines, whatever the schema's name and however they send it. Engines of
// another schema do not count.
func TestDownWhileInUse(t *testing.T) {
	addNotes(t)
	address, ctx := pgtest.DSN(t), t.Context()
	for _, ours := range []string{"plain", "Schéma", `Schéma "1" of a name that is as long as Postgres takes them: 63b`} {
		other := strings.Replace(ours, "é", "è", 1) + "'"
		other = other[len(other)-min(len(other), 63):]
		for _, name := range []string{ours, other} {
			if err := schema.Migrate(ctx, address, name); err != nil {
				t.Fatal(err)
			}
		}
		for i, name := range []string{schema.ApplicationName(ours), dsn.PlainApplicationName(ours)} {
			source, err := dsn.NewSource(address, nil)
			if err != nil {
				t.Fatal(err)
			}
			engine, err := source.Connect(ctx, ours, map[string]string{"application_name": name})
			if err != nil {
				t.Fatal(err)
			}
			schema.WaitForParting(t, 0)
			if down, err := schema.Down(ctx, address, ours, 1); !errors.Is(err, schema.ErrInUse) || len(down) != 0 {
				t.Errorf("%s: beside the engine %q: %v, %v", ours, name, down, err)
			}
			schema.WaitForParting(t, await.Patience)
			if i == 0 {
				if down, err := schema.Down(ctx, address, other, 1); err != nil || len(down) != 1 {
					t.Errorf("%s: beside an engine of another schema: %v, %v", ours, down, err)
				}
			}
			if err := engine.Close(ctx); err != nil { // the server notices a moment later
				t.Fatal(err)
			}
		}
		if down, err := schema.Down(ctx, address, ours, 1); err != nil || len(down) != 1 {
			t.Errorf("%s: after the engines have stopped: %v, %v", ours, down, err)
		}
	}
}

func TestRollbackRemovesTheMarksOfTypedValues(t *testing.T) {
	options := func(isTyped bool) *heddlev1.JobOptions {
		return &heddlev1.JobOptions{Tags: []string{"a"}, TypedArgs: isTyped}
	}
	works := func(isTyped bool) (encoded [][]byte) {
		spec := &heddlev1.JobSpec{Kind: "bill", Args: []byte(`{"Cents":1}`), Options: options(isTyped)}
		nodes := []*heddlev1.NodeSpec{{Node: &heddlev1.NodeSpec_Job{Job: spec}}, {Node: &heddlev1.NodeSpec_Flow{Flow: spec}}}
		for _, work := range []*heddlev1.Submission{
			{Work: &heddlev1.Submission_Job{Job: spec}}, {Work: &heddlev1.Submission_Flow{Flow: spec}},
			{Work: &heddlev1.Submission_Graph{Graph: &heddlev1.Graph{Nodes: nodes}}},
		} {
			body, err := proto.Marshal(work)
			if err != nil {
				t.Fatal(err)
			}
			encoded = append(encoded, body)
		}
		return encoded
	}
	address, conn := migrated(t)
	for i, work := range works(true) {
		exec(t, conn, fmt.Sprintf(`INSERT INTO schedules (created_at, changed_at, decided_to, nodes, name, spec, work)
			VALUES (now(), now(), now(), 1, '%d', '', '\x%x')`, i, work))
	}
	exec(t, conn, fmt.Sprintf(`INSERT INTO submissions (workflow_id, part, parts, body) VALUES (gen_random_uuid(), 0, 1, '\x%x')`, works(true)[0]))
	steps, err := schema.Migrations()
	if err != nil {
		t.Fatal(err)
	}
	n := len(steps) - schema.OldestBesideEngines
	if _, err := schema.Down(t.Context(), address, "", n); err == nil || !strings.Contains(err.Error(), "the previous release would refuse them") {
		t.Errorf("with a marked submission: %v", err)
	}
	exec(t, conn, fmt.Sprintf(`UPDATE submissions SET body = '\x%x'`, works(false)[0]))
	exec(t, conn, `INSERT INTO schedules (created_at, changed_at, decided_to, nodes, name, spec, work) VALUES (now(), now(), now(), 1, 'digest', '', '\x7a0174')`)
	if _, err := schema.Down(t.Context(), address, "", n); err == nil || !strings.Contains(err.Error(), `"digest" has a tenant`) {
		t.Errorf("with a workflow tenant: %v", err)
	}
	exec(t, conn, `DELETE FROM schedules WHERE name = 'digest'`)
	_, err = schema.DownWithoutLoss(t.Context(), address, "", n)
	if got := value[[][]byte](t, conn, `SELECT array_agg(work ORDER BY name) FROM schedules`); err != nil || !reflect.DeepEqual(got, works(false)) {
		t.Errorf("after the rollback, the schedules have %q: %v", got, err)
	}
}
