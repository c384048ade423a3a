package api

import (
	"context"
	"errors"
	"testing"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/engine/store"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/schema"
	"github.com/heddle-io/heddle/test/harness"
)

// Amazon Aurora does not tell where its log is.
func TestServerThatHidesItsTimeline(t *testing.T) {
	t.Parallel()
	config := harness.EngineConfig(t, pgtest.DSN(t))
	pgtest.HideTimeline(t, config.Postgres)
	e := harness.StartEngine(t, config)
	c := Dial(t, e.Addr())
	worker := c.Work(1, map[string]Handler{"k": ok})
	defer worker.Stop()
	c.WantThrough(c.Put(Lone("k", "", nil))[0], stateSucceeded)
}

// What nobody's waiting mends ends a start at once, also when it is met late.
func TestLastingFaultAtTheTakeover(t *testing.T) {
	t.Parallel()
	for name, sql := range map[string]string{
		"in the takeover": `CREATE OR REPLACE FUNCTION heddle.heddle_timeline() RETURNS int4 LANGUAGE plpgsql AS $$ BEGIN RAISE 'not here' USING ERRCODE = '55000'; END $$`,
		"behind it":       `ALTER TABLE heddle.queues RENAME TO queues_gone`,
	} {
		t.Run(name, func(t *testing.T) {
			config := harness.EngineConfig(t, pgtest.DSN(t))
			if err := schema.Migrate(t.Context(), config.Postgres, ""); err != nil {
				t.Fatal(err)
			}
			pgtest.Exec(t, config.Postgres, sql)
			e, err := engine.New(config)
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			if err := e.Start(ctx); err == nil || errors.Is(err, context.DeadlineExceeded) || !store.Lasting(err) {
				t.Errorf("start: %v", err)
			}
		})
	}
}
