package engine

import (
	"context"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/program/process"
	"github.com/heddle-io/heddle/internal/protocol/ability"
	"github.com/heddle-io/heddle/schema"
)

// A worker in the process of an engine that died is known to be dead; those of
// this process and of others are not.
func TestDeadProcess(t *testing.T) {
	c := testConfig(t, "postgres://127.0.0.1/db")
	c.Ephemeral = true
	e, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	for id, want := range map[string]bool{
		inProcessPrefix + "engine:0123456789abcdef/w":      true,
		inProcessPrefix + "engine:" + process.ID() + "/w1": false,
		inProcessPrefix + "other:0123456789abcdef/w":       false,
		"0123456789abcdef/w":                               false,
		"":                                                 false,
	} {
		if got := e.isDeadProcess(id); got != want {
			t.Errorf("process %q is dead: %t, want %t", id, got, want)
		}
	}
}

// The times that the documentation promises.
func TestRunTimes(t *testing.T) {
	if all := defaultRunTimeouts.functions.Total() + defaultRunTimeouts.engine + abandonedCallTimeout; all != 28*time.Second {
		t.Errorf("a stop takes up to %s", all)
	}
}

// Asked to stop before Postgres answers, Run has nothing to complain about.
func TestRunStoppedEarly(t *testing.T) {
	t.Parallel()
	config := testConfig(t, "postgres://nobody@127.0.0.1:1/none")
	e, err := New(config)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	stop()
	if err := e.Run(ctx, func(context.Context) error { t.Error("it is called"); return nil }); err != nil {
		t.Error(err)
	}
}

// Only taking a migration back lowers the level in use, so a level without one would leave no way back.
func TestEachLevelHasAMigration(t *testing.T) {
	firstMigration := map[uint64]int{12: 58, 13: 64}
	all, err := schema.Migrations()
	if err != nil {
		t.Fatal(err)
	}
	if first := firstMigration[ability.Now]; first <= firstMigration[ability.Now-1] || first > len(all) {
		t.Errorf("level %d needs a migration of its own, even an empty one; add its number to this test", ability.Now)
	}
}
