package api

import (
	"context"
	"testing"

	"connectrpc.com/connect"
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgxpool"
	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/test/harness"
)

// Who asks for a workflow that another node is importing gets it, and is not told
// that there is none.
func TestInboxThatAnotherNodeImports(t *testing.T) {
	t.Parallel()
	dsn := enginetest.Database(t)
	db, err := pgxpool.New(t.Context(), dsn)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(db.Close)
	sub := enginetest.Lone("k", "", nil)
	body, err := proto.Marshal(sub)
	if err != nil {
		t.Fatal(err)
	}
	id := [16]byte(uuid.MustParse(sub.GetId()))
	tx, err := db.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback(context.Background()) //nolint:errcheck // it is over by then, or the test has failed
	if _, err := db.Exec(t.Context(), "INSERT INTO heddle.submissions (workflow_id, part, parts, body) VALUES ($1, 0, 1, $2)", id, body); err != nil {
		t.Fatal(err)
	}
	if tag, err := tx.Exec(t.Context(), "SELECT FROM heddle.submissions WHERE workflow_id = $1 FOR UPDATE", id); err != nil || tag.RowsAffected() != 1 {
		t.Fatalf("%v, %v", tag, err)
	}
	e := harness.StartEngine(t, harness.EngineConfig(t, dsn)) // and no earlier: it would import the row before the test has it
	client := enginetest.Dial(t, e.Addr())
	found := make(chan error, 1)
	go func() {
		_, err := client.Jobs.Get(t.Context(), connect.NewRequest(&heddlev1.JobServiceGetRequest{Id: sub.GetId() + "/1"}))
		found <- err
	}()
	await.Until(t, "the call waits", func() bool {
		var n int
		err := db.QueryRow(t.Context(), "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'").Scan(&n)
		return err == nil && (n > 0 || len(found) > 0)
	})
	if err := tx.Rollback(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := await.Receive(t, "the call ends", found); err != nil {
		t.Error(err)
	}
}
