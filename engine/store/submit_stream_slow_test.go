//go:build slow

package store

import (
	"context"
	"testing"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/test/rounds"
)

// TestStreamMemory bounds what a stream keeps: the structure, not the rows.
func TestStreamMemory(t *testing.T) {
	s := openStore(t)
	n := rounds.Of(50_000, 200_000)
	for _, chained := range []bool{false, true} {
		header := model.Submission{ID: newID()}
		stop := peakHeap()
		out, err := s.SubmitStream(context.Background(), header, generate(n, 5000, chained))
		peak := stop()
		if err != nil {
			t.Fatal(err)
		}
		edges := int64(0)
		if chained {
			edges = int64(n - 1)
		}
		if int(out.Nodes) != n+1 || queryInt(t, s, `SELECT count(*) FROM jobs WHERE workflow_id = $1`, header.ID) != int64(n) ||
			queryInt(t, s, `SELECT count(*) FROM edges WHERE workflow_id = $1`, header.ID) != edges {
			t.Errorf("chained %v: %d nodes, or rows missing", chained, out.Nodes)
		}
		// The share of 300 MiB, the bound for a million; a chain, of which every
		// job is a group of its own until they are merged, may take twice that.
		limit := uint64(n) * 300 << 20 / 1e6
		if chained {
			limit *= 2
		}
		t.Logf("chained %v: %d MiB", chained, peak>>20)
		if peak > limit {
			t.Errorf("chained %v: %d MiB of heap for %d nodes, the limit is %d", chained, peak>>20, n, limit>>20)
		}
	}
}
