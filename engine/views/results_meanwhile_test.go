package views

import (
	"testing"

	"github.com/heddle-io/heddle/dag"
)

// A lone job succeeds and adds another one between two reads: its run has not ended.
func TestLoneJobBecomesAGraphMeanwhile(t *testing.T) {
	s := openStore(t)
	m := &meanwhile{}
	traceReads(t, s, m)
	s.Views.mainDB = s.Views.readDB
	id := submitOne(t, s, lone("mail")).ID
	happened := m.at(1, func() {
		exec(t, s, `INSERT INTO workflows (id, created_at, next_node, total, succeeded, state) VALUES ($1, now(), 3, 2, 1, 1)`, id)
		exec(t, s, `UPDATE jobs SET batch = 0 WHERE workflow_id = $1`, id)
		exec(t, s, moveToHistory, id, 1)
	})
	state, err := s.NodeState(t.Context(), id, dag.Root)
	if err != nil || state.GetEnded() || !happened() {
		t.Errorf("%v, %v; changed meanwhile: %t", state, err, happened())
	}
}
