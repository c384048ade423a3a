package store

import (
	"fmt"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/dag"
)

// A flush with many batches reads their edges only after it has seen which batches have edges and may end.
func TestFlushThatEndsManyBatches(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	var items, jobs strings.Builder
	for i := range minBatchesToDeferEdges {
		fmt.Fprintf(&items, "I%d(a%d) ", i, i)
		fmt.Fprintf(&jobs, "a%d ", i)
	}
	graph := "B(" + items.String() + ") O(last other) first<I0 all<B never<O"
	scene := newRetryScene(t, s, newReign(t, s), graph, "", 0)
	var reports []dag.Event
	for _, job := range scene.nodes(jobs.String() + "last") {
		reports = append(reports, dag.Event{Kind: dag.Report, Node: job, Outcome: dag.Succeeded})
	}
	scene.ok(scene.report(reports...))
	if got, want := scene.names("jobs WHERE state = 1"), "other first all"; got != want {
		t.Errorf("the ready jobs are %q, want %q", got, want)
	}
}

func TestAddedBatchesAreInsertedInTheirDecidedState(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	_, err := s.mainPool.Exec(t.Context(), `
		CREATE FUNCTION reject() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'batch % was updated', NEW.name; END $$;
		CREATE TRIGGER reject BEFORE UPDATE ON batches FOR EACH ROW EXECUTE FUNCTION reject()`)
	if err != nil {
		t.Fatal(err)
	}
	scene := newRetryScene(t, s, newReign(t, s), "x", "+wf{A(a;b<a);B(c;d)<A}", 0)
	if got := scene.names("batches WHERE state = 1 AND started_at IS NOT NULL AND total = 2"); got != "A" {
		t.Errorf("the started batches with two members are %q, want A", got)
	}
	if got := scene.names("batches WHERE state = 0 AND started_at IS NULL AND need = 1"); got != "B" {
		t.Errorf("the blocked batches are %q, want B", got)
	}
}

// An insert cannot store the state of these batches, so an update follows it.
func TestAddedBatchesThatNeedAnUpdateHaveAStartTime(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	scene := newRetryScene(t, s, newReign(t, s), "x y", "x+ +wf{A(a)<x;B(b;E())}", 0)
	if got := scene.names("batches WHERE started_at IS NOT NULL"); got != "A B E" {
		t.Errorf("the batches with a start time are %q, want A B E", got)
	}
}
