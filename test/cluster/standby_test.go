package cluster

import (
	"context"
	"strings"
	"sync"
	"testing"

	"connectrpc.com/connect"
	"github.com/jackc/pgx/v5"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/harness"
)

// A Raft leader stays ready while commits wait for a standby. A single "heddle status" still names the standby.
func TestStatusNamesAnAbsentStandby(t *testing.T) {
	t.Parallel()
	dsn := pgtest.Server(t, false, map[string]string{"synchronous_commit": "on"}).DSN()
	e := harness.StartEngine(t, harness.EngineConfig(t, dsn))
	api := enginetest.Dial(t, e.Addr())
	await.Until(t, "the engine dispatches", e.IsDispatching)
	requireStandby := func(names string) {
		pgtest.Exec(t, dsn, "ALTER SYSTEM SET synchronous_standby_names = '"+names+"'")
		pgtest.Exec(t, dsn, "SELECT pg_reload_conf()")
	}
	requireStandby("absent")
	defer requireStandby("")

	// Some submissions may succeed before Postgres applies the setting.
	client := harness.InProcessClient(t, e)
	ctx, cancel := context.WithCancel(t.Context())
	var submitter sync.WaitGroup
	defer submitter.Wait()
	defer cancel()
	submitter.Go(func() {
		for ctx.Err() == nil {
			_, _ = client.Submit(ctx, heddle.NewKind[int, int]("unserved").Job(1)) // the last one is cancelled
		}
	})
	db, err := pgx.Connect(ctx, dsn)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close(ctx)
	// The engine's other background writes give up sooner.
	await.NoError(t, "a commit has waited for six seconds", func() error {
		return db.QueryRow(ctx, "SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query NOT LIKE '%CheckWrites%' AND query_start < now() - interval '6 s'").Scan()
	})

	status, err := api.Live.Look(ctx, connect.NewRequest(&heddlev1.LiveServiceLookRequest{View: &heddlev1.View{Overview: true}}))
	if err != nil {
		t.Fatal(err)
	}
	if health := status.Msg.GetSight().GetHealth(); !strings.Contains(health.GetTrouble(), "synchronous standby") {
		t.Errorf("the overview does not name the standby: %v", health)
	}
}
