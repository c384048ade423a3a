package store

import (
	"testing"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/internal/flows"
	"github.com/heddle-io/heddle/internal/uid"
)

// Reads are bounded by the day of the id that they are given. The live run of a chain may be of another day.
func TestEndOfAChainIsReadFromAnotherDay(t *testing.T) {
	t.Parallel()
	s := openWatched(t)
	first, live := endedLone(t, s, 9), endedLone(t, s, 4)
	exec(t, s, `INSERT INTO flows (workflow_id, node, origin, continued_by) VALUES ($1, 1, NULL, $2), ($2, 1, $1, NULL)`, first, live)
	exec(t, s, `UPDATE finished_jobs SET outcome = 2, error = 'out of stock' WHERE workflow_id = $1`, live)

	state, err := flows.New(s.Pool()).LivePublished(t.Context(), uid.Job{Workflow: first})
	if err != nil || state.Run != live || state.Outcome != dag.Failed {
		t.Errorf("the published state is %+v, want the failure of %s: %v", state, live, err)
	}
	s.expect(s.submitWaits(1, wholeRun(first)), dag.Failed, "out of stock")
}
