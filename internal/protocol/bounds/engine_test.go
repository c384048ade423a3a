package bounds

import (
	"testing"

	"github.com/heddle-io/heddle/internal/protocol/ability"
)

func TestReplacingKeepsTheKnownClauses(t *testing.T) {
	const (
		before  = "submissions from transactions of users; the engine runs with --max-body 1 --max-nodes 2"
		after   = "submissions from transactions of users; the engine runs with --max-body 3 --max-nodes 4"
		keys    = " and takes unique keys"
		partial = " and knows limits and knows waits" + keys
	)
	oldest, now := ability.Clauses(ability.Oldest), ability.Clauses(ability.Now)
	for _, c := range []struct {
		name, present string
		level         ability.Level
		want          string
	}{
		{"no comment", "", 0, ""},
		{"no clauses", before, 0, ""},
		{"only unique keys", before + keys, 0, keys},
		{"part of a level", before + partial, 0, partial},
		{"part of a level, under a leader", before + partial, ability.Oldest, oldest},
		{"a lower level", before + oldest, ability.Now, now},
		{"a higher level", before + now, ability.Oldest, now},
		{"a newer release", before + " and flies" + now, ability.Now, now},
		{"a clause that begins like a known one", before + " and knows limits well" + keys, 0, keys},
		{"a foreign comment", "orders and invoices", 0, ""},
		{"a foreign comment with clauses", "ours" + now, ability.Oldest, oldest},
	} {
		if got := (Engine{MaxBody: 3, MaxNodes: 4, Level: c.level}).Replacing(c.present); got != after+c.want {
			t.Errorf("%s:\n got %s\nwant %s", c.name, got, after+c.want)
		}
	}
}
