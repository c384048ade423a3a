package schema_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/schema"
)

// migrated returns a database with all migrations, a connection to it, and their number.
func migrated(t *testing.T) (dsn string, conn *pgx.Conn, versions int) {
	t.Helper()
	dsn = pgtest.DSN(t)
	all, err := schema.Up(t.Context(), dsn, "")
	if err != nil {
		t.Fatal(err)
	}
	return dsn, connect(t, dsn, "heddle"), len(all)
}

func execute(t *testing.T, conn *pgx.Conn, sql string, args ...any) {
	t.Helper()
	if _, err := conn.Exec(t.Context(), sql, args...); err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
}

func TestWayBackNamesFlows(t *testing.T) {
	const beforeFlows = 24
	dsn, conn, versions := migrated(t)
	spec := &heddlev1.JobSpec{Kind: "report"}
	inGraph := func(node *heddlev1.NodeSpec) *heddlev1.Submission {
		return &heddlev1.Submission{Name: "graph", Work: &heddlev1.Submission_Graph{Graph: &heddlev1.Graph{Nodes: []*heddlev1.NodeSpec{{Name: "first"}, node}}}}
	}
	for name, work := range map[string]*heddlev1.Submission{
		"flow":            {Work: &heddlev1.Submission_Flow{Flow: spec}},
		"job":             {Work: &heddlev1.Submission_Job{Job: spec}},
		"graph-with-flow": inGraph(&heddlev1.NodeSpec{Node: &heddlev1.NodeSpec_Flow{Flow: spec}}),
		"graph-with-job":  inGraph(&heddlev1.NodeSpec{Node: &heddlev1.NodeSpec_Job{Job: spec}}),
	} {
		body, err := proto.Marshal(work)
		if err != nil {
			t.Fatal(err)
		}
		execute(t, conn, `INSERT INTO schedules (created_at, changed_at, decided_to, nodes, name, spec, work) VALUES (now(), now(), now(), 1, $1, '', $2)`, name, body)
	}
	execute(t, conn, `INSERT INTO jobs (workflow_id, run_at, node, route, flags, state, priority, max_attempts) VALUES (gen_random_uuid(), now(), 1, 1, 4096, 1, 2, 1)`)

	preview, err := schema.PreviewDown(t.Context(), dsn, "", versions-beforeFlows)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := fmt.Sprint(preview.Losses), "[schedules whose flows would no longer start (such as flow, graph-with-flow): 2]"; got != want {
		t.Errorf("losses: %s, want %s", got, want)
	}
	if preview.Forbidden == nil || !strings.Contains(preview.Forbidden.Error(), "flows have not finished") {
		t.Errorf("forbidden: %v", preview.Forbidden)
	}
}

func TestUnreadMessagesGoBackAndForth(t *testing.T) {
	const (
		beforeMailboxes = 38
		run             = "01a28870-55c1-7000-8000-000000000001"
		mailbox         = "ffa28870-55c1-7000-8000-000000000001"
	)
	dsn, conn, versions := migrated(t)
	execute(t, conn, `INSERT INTO flows (workflow_id, node, mailbox) VALUES ($1, 1, $2)`, run, mailbox)
	execute(t, conn, `INSERT INTO messages (workflow_id, node, size, signal, scope, id, sent_by, body, taken_by)
		VALUES ($1, 1, 1, 'item', '', 'a', '', 'a', 0), ($2, 1, 2, 'item', '', 'b', '', 'bb', NULL), ($2, 1, 3, 'item', '', 'c', '', 'ccc', NULL)`, run, mailbox)

	if _, err := schema.DownWithoutLoss(t.Context(), dsn, "", versions-beforeMailboxes); err != nil {
		t.Fatal(err)
	}
	if n := value[int](t, conn, `SELECT count(*) FROM messages WHERE workflow_id = $1`, run); n != 3 {
		t.Errorf("the run has %d messages", n)
	}
	if _, err := schema.Up(t.Context(), dsn, ""); err != nil {
		t.Fatal(err)
	}
	const counted = `SELECT coalesce(string_agg(concat_ws(' ', signal, messages, bytes, oldest), ', '), '') FROM heddle.mailboxes`
	if got := value[string](t, conn, counted); got != "item 2 5 2" {
		t.Errorf("the mailbox counts %q", got)
	}
	byHand := connect(t, dsn, "public")
	execute(t, byHand, `DELETE FROM heddle.messages WHERE id = 'b'`)
	if got := value[string](t, byHand, counted); got != "item 1 3 3" {
		t.Errorf("after a delete by hand, the mailbox counts %q", got)
	}
}
