package views

import (
	"context"
	"slices"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// mergedByBatch is the value of GraphResponse.merged for an outline.
	mergedByBatch = "batch"
	// maxOutlineMembers is the number of the root's members up to which an outline shows them.
	maxOutlineMembers = 2000
	// While a run grows, the requests that refer to the cards of a large layout may use it for reuseFactor times as long
	// as it took, but at most for maxReuse. That covers the pause between two reads of an open page.
	reuseFactor = 50
	maxReuse    = time.Minute
	// recentFactor is the same factor for requests for the cards themselves. It covers the rest of a live read.
	recentFactor = 3
)

// layOutAndCache lays out some spans, and passes the cards to keep, which must put them into a cache. cached looks into
// that cache. Without merging.batches, it returns nil for a large graph. Otherwise it makes one large layout at a time,
// because each can take hundreds of megabytes.
func (v *Views) layOutAndCache(ctx context.Context, id uid.Workflow, merging cardMerging, spans []cardSpan, cached func() *cardSet, keep func(*cardSet)) (*cardSet, error) {
	cs, err := v.layOutSmall(ctx, id, merging, spans)
	if cs == nil && err == nil && merging.batches {
		select {
		case v.largeLayout <- struct{}{}:
			defer func() { <-v.largeLayout }()
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if cs := cached(); cs != nil { // another request was faster
			return cs, nil
		}
		cs, err = v.layOutLarge(ctx, id, merging, spans)
	}
	if cs != nil {
		keep(cs)
	}
	return cs, err
}

// layOutSmall lays out some spans. It returns nil if they are not a small graph.
func (v *Views) layOutSmall(ctx context.Context, id uid.Workflow, merging cardMerging, spans []cardSpan) (*cardSet, error) {
	g, err := v.readSmallGraph(ctx, id, spans)
	if g == nil || err != nil {
		return nil, err
	}
	return g.layOut(merging), nil
}

// layOutLarge lays out the stages of some spans, or their outline if they are too large for that.
func (v *Views) layOutLarge(ctx context.Context, id uid.Workflow, merging cardMerging, spans []cardSpan) (cs *cardSet, err error) {
	began := time.Now()
	var g *spanGraph
	if sizeOfSpans(spans) <= v.thresholds.StageNodes {
		g, err = v.readSpans(ctx, id, spans, v.thresholds.StageLinks)
	}
	isOutline := g == nil && err == nil
	if isOutline {
		g, err = v.readOutline(ctx, id, spans)
	}
	if g == nil || err != nil {
		return nil, err
	}
	cs = g.layOut(merging)
	if isOutline {
		cs.merged = mergedByBatch
	}
	took := time.Since(began)
	cs.recentUntil, cs.reusableUntil = time.Now().Add(recentFactor*took), time.Now().Add(min(reuseFactor*took, maxReuse))
	return cs, nil
}

// readOutline reads a graph that has only the members of the root. In each batch among them, one job stands for all of
// the batch's contents. If the root has very many members, one job stands for the whole workflow.
func (v *Views) readOutline(ctx context.Context, id uid.Workflow, spans []cardSpan) (*spanGraph, error) {
	root, err := v.readDB.FindWorkflow(ctx, id)
	if err != nil || len(root) == 0 || len(spans) == 0 {
		return nil, err
	}
	showsMembers := root[0].Total <= maxOutlineMembers
	g := newSpanGraph(spans)
	var members []cardSpan
	contentsOf := map[int32]int32{} // by node of the graph; the nodes that stand for contents are their own
	err = v.scanNodes(ctx, id, spans, func(row *db.NodesOfSpansRow, kind string) {
		outer := g.standInFor(row.Batch)
		if outer == 0 && showsMembers {
			g.addRow(row, kind)
			members = appendSpan(members, cardSpan{row.Node, row.Node})
			return
		}
		contents, exists := contentsOf[outer]
		if !exists {
			contents = int32(len(g.numbers))
			contentsOf[outer], contentsOf[contents] = contents, contents
			g.addRow(&db.NodesOfSpansRow{Node: row.Node, Batch: row.Batch}, kind)
		}
		g.standIns[row.Node-g.first] = contents
		switch {
		case row.IsBatch:
			g.kindIndexes[contents], g.names[contents] = 0, "jobs and batches"
		case g.names[contents] == "" && g.KindName(g.Kind(dag.ID(contents))) != kind:
			g.kindIndexes[contents], g.names[contents] = 0, "jobs"
		}
	})
	if err != nil || g.Len() == 0 {
		return nil, err
	}
	edges, err := v.readEdges(ctx, id, members, v.thresholds.StageLinks)
	if err != nil {
		return nil, err
	}
	edges = slices.DeleteFunc(edges, func(e db.EdgesOfSpansRow) bool { return !spansContain(members, e.Parent) })
	return g, v.connect(ctx, id, g, edges)
}
