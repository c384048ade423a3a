package store

import (
	"bytes"
	"fmt"
	"math"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/test/storetest"
)

// variedItems returns a batch of two dependent jobs for each item. The items differ in the columns that they use.
func variedItems(items int) (chunk model.Chunk) {
	add := func(node model.NewNode, container dag.ID) dag.ID {
		node.Container = container
		chunk.Nodes = append(chunk.Nodes, node)
		return -dag.ID(len(chunk.Nodes))
	}
	var previous dag.ID
	for i := range items {
		item, first, second := storetest.Batch(""), storetest.Job("item"), storetest.Job("item")
		first.Job.Args = bytes.Repeat([]byte("a"), 5*i)
		switch i % 4 {
		case 1:
			item.Name, first.Name = fmt.Sprint("größe-", i), "first"
			item.Batch.Tolerance, item.Batch.Priority = dag.Tolerance{Percent: 12.5}, 3
		case 2:
			item.Batch.Tolerance, item.Batch.Concurrency = dag.Tolerance{Count: 1}, 1
			item.Join = 1
		case 3:
			item.Batch.Open = true
			second.Job.Key = "key"
		}
		batch := add(item, 0)
		chunk.Edges = append(chunk.Edges, dag.Edge{Parent: add(first, batch), Child: add(second, batch), On: dag.Succeeded})
		if item.Join > 0 {
			chunk.Edges = append(chunk.Edges, dag.Edge{Parent: previous, Child: batch, On: dag.Failed})
		}
		previous = batch
	}
	return chunk
}

func TestCopiedAdditionsHaveTheSameRowsAsInsertedOnes(t *testing.T) {
	t.Parallel()
	const items = 1000 // their jobs fill several messages of a COPY
	queries := map[string]string{
		"batches":  `SELECT (to_jsonb(t) - 'workflow_id' - 'started_at')::text || (started_at IS NULL) FROM batches t ORDER BY node`,
		"jobs":     `SELECT (to_jsonb(t) - 'workflow_id' - 'run_at' - 'opts')::text || coalesce(length(opts), -1) FROM jobs t ORDER BY node`,
		"edges":    `SELECT (to_jsonb(t) - 'workflow_id')::text FROM edges t ORDER BY parent, child`,
		"payloads": `SELECT concat_ws(' ', node, slot, md5(body)) FROM payloads ORDER BY node`,
	}
	addAndRead := func(minJobsToCopy int) map[string][]string {
		scene := newUploadScene(t)
		scene.s.thresholds.MinJobsToCopy = minJobsToCopy
		scene.check(scene.add("", variedItems(items)))
		byTable := map[string][]string{}
		for table, query := range queries {
			rows, err := scene.s.mainPool.Query(t.Context(), query)
			scene.check(err)
			byTable[table], err = pgx.CollectRows(rows, pgx.RowTo[string])
			scene.check(err)
		}
		return byTable
	}
	inserted, copied := addAndRead(math.MaxInt), addAndRead(1)
	for table, want := range inserted {
		got := copied[table]
		if len(got) != len(want) || len(want) < items/2 {
			t.Fatalf("%s has %d rows after COPY, and %d after INSERT", table, len(got), len(want))
		}
		for i := range want {
			if got[i] != want[i] {
				t.Fatalf("%s: COPY wrote %s, but INSERT wrote %s", table, got[i], want[i])
			}
		}
	}
}

// COPY is not part of the transaction's last round trip, but a failure there must still undo it.
func TestCopiedAdditionIsAtomic(t *testing.T) {
	t.Parallel()
	scene := newUploadScene(t)
	scene.s.thresholds.MinJobsToCopy = 1
	_, err := scene.s.mainPool.Exec(t.Context(), `
		CREATE FUNCTION reject() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'rejected'; END $$;
		CREATE TRIGGER reject BEFORE UPDATE ON batches FOR EACH ROW EXECUTE FUNCTION reject()`)
	scene.check(err)
	before := len(scene.nodes())
	if err := scene.add("", variedItems(100)); err == nil {
		t.Fatal("the addition succeeded, although it could not update its batch")
	}
	if after := len(scene.nodes()); after != before {
		t.Errorf("the run has %d nodes after a failed addition, want %d", after, before)
	}
}
