package engine

import (
	"testing"

	"github.com/heddle-io/heddle/internal/process"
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
