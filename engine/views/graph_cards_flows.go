package views

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/dag/layout"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// To its workflow, a flow is one job. Its calls, and the nodes inside them, are on no card and in
// no count of the workflow. The other nodes are called the workflow's own. This file makes the
// cards of a workflow whose flows have made calls.

// ownBatches is the set of a workflow's batches that are not inside a flow. It is nil if the
// workflow has no calls, and then contains every batch.
type ownBatches map[int32]bool

func (o ownBatches) has(batch int32) bool { return o == nil || batch == 0 || o[batch] }

// readOwnBatches returns the own batches of workflows and the sums of their counters. It leaves out the workflows that have no calls.
func (v *Views) readOwnBatches(ctx context.Context, ids []uid.Workflow) (map[uid.Workflow]ownBatches, []db.BatchSumsRow, error) {
	withCalls, err := v.readDB.WorkflowsWithCalls(ctx, ids)
	if err != nil || len(withCalls) == 0 {
		return nil, nil, err
	}
	batches, err := v.readDB.OwnBatches(ctx, withCalls)
	if err != nil {
		return nil, nil, err
	}
	own := map[uid.Workflow]ownBatches{}
	indexOf := map[uid.Workflow]int{}
	sums := make([]db.BatchSumsRow, len(withCalls))
	for i, id := range withCalls {
		own[id] = ownBatches{}
		indexOf[id] = i
		sums[i].WorkflowID = id
	}
	for _, b := range batches {
		own[b.WorkflowID][b.Node] = true
		s := &sums[indexOf[b.WorkflowID]]
		s.Batches++
		s.Total += int64(b.Total)
		s.Succeeded += int64(b.Succeeded)
		s.Failed += int64(b.Failed)
		s.Cancelled += int64(b.Cancelled)
		s.Skipped += int64(b.Skipped)
		switch dag.Outcome(b.Outcome) {
		case dag.Succeeded:
			s.BatchesSucceeded++
		case dag.Failed:
			s.BatchesFailed++
		case dag.Cancelled:
			s.BatchesCancelled++
		case dag.Skipped:
			s.BatchesSkipped++
		}
	}
	return own, sums, nil
}

// readBatchSums adds up the counters of the own batches of workflows.
func (v *Views) readBatchSums(ctx context.Context, ids []uid.Workflow) ([]db.BatchSumsRow, map[uid.Workflow]ownBatches, error) {
	own, sums, err := v.readOwnBatches(ctx, ids)
	if err != nil || len(own) == len(ids) {
		return sums, own, err
	}
	plain, err := v.readDB.BatchSums(ctx, slices.DeleteFunc(slices.Clone(ids), func(id uid.Workflow) bool { return own[id] != nil }))
	return append(sums, plain...), own, err
}

// cardsWithCalls returns the cards of a workflow that has calls, or nil if it has none. last is
// the cached set of cards, or nil. That is still valid if only calls were added since, so the
// function first checks just the new nodes.
func (v *Views) cardsWithCalls(ctx context.Context, id uid.Workflow, merging cardMerging, nodes int32, last *cardSet) (*cardSet, error) {
	own, _, err := v.readOwnBatches(ctx, []uid.Workflow{id})
	if err != nil || own[id] == nil || nodes == 1 {
		return nil, err
	}
	ownSpansAfter := func(node int32) ([]db.MemberSpansRow, error) {
		return v.readDB.MemberSpans(ctx, db.MemberSpansParams{
			WorkflowID: id,
			Lo:         node + 1,
			Hi:         nodes,
			Batches:    slices.Collect(maps.Keys(own[id])),
		})
	}
	var cs *cardSet
	if last != nil && last.hasCalls && last.nodeCount < nodes {
		added, err := ownSpansAfter(last.nodeCount)
		if err != nil {
			return nil, err
		}
		if len(added) == 0 {
			cs = new(*last)
		}
	}
	if cs == nil {
		cs, err = v.cardsOfOwnNodes(ctx, id, merging, ownSpansAfter)
		if err != nil {
			return nil, err
		}
	}
	cs.nodeCount = nodes
	cs.hasCalls = true
	v.cardCache.put(id, merging, cs)
	return cs, nil
}

// cardsOfOwnNodes makes the cards of a workflow's own nodes. ownSpansAfter returns the ranges of the own nodes after a given one.
func (v *Views) cardsOfOwnNodes(ctx context.Context, id uid.Workflow, merging cardMerging, ownSpansAfter func(int32) ([]db.MemberSpansRow, error)) (*cardSet, error) {
	ranges, stored, err := v.readCards(ctx, id)
	if err != nil {
		return nil, err
	}
	laidOut := int32(1)
	if len(ranges) > 0 {
		laidOut = tables.NodesCoveredByCards(ranges[0].Los)
	}
	added, err := ownSpansAfter(laidOut)
	if err != nil {
		return nil, err
	}
	size := int32(0)
	for _, s := range added {
		size += s.Hi - s.Lo + 1
	}
	if size > 0 && laidOut+size <= maxLayoutNodes {
		spans := append([]db.MemberSpansRow{{Lo: 1, Hi: laidOut}}, added...)
		cs, err := v.layOutSpans(ctx, id, merging, spans)
		if cs != nil || err != nil {
			return cs, err
		}
	}
	if len(ranges) == 0 && size > 0 && added[0].Lo == 2 {
		didStore, err := v.layOutFirstNodes(ctx, id, added[0].Hi)
		if err != nil {
			return nil, err
		}
		if didStore {
			return v.cardsOfOwnNodes(ctx, id, merging, ownSpansAfter)
		}
	}
	if len(ranges) == 0 {
		return v.cardsOfLoneJob(ctx, id)
	}
	if size == 0 {
		return newCardSet(laidOut, &ranges[0], stored, merging), nil
	}
	// There are too many new nodes to lay out, so they all go on the card "appended".
	cs := newCardSet(added[len(added)-1].Hi, &ranges[0], stored, merging)
	group := int32(len(cs.cards) - 1)
	card := &cs.cards[group]
	card.Size = size
	card.First = dag.ID(added[0].Lo)
	card.Node = 0
	cs.rangeStarts = slices.Clone(cs.rangeStarts[:len(cs.rangeStarts)-1])
	cs.rangeCards = cs.rangeCards[:len(cs.rangeCards)-1]
	cs.assignFrom(laidOut+1, noCard)
	for _, s := range added {
		cs.assignFrom(s.Lo, group)
		cs.assignFrom(s.Hi+1, noCard)
	}
	return cs, nil
}

// assignFrom puts the nodes from lo on onto a card. lo must not be less than the start of the last range.
func (cs *cardSet) assignFrom(lo, group int32) {
	if n := len(cs.rangeStarts) - 1; n >= 0 && cs.rangeStarts[n] == lo {
		cs.rangeStarts = cs.rangeStarts[:n]
		cs.rangeCards = cs.rangeCards[:n]
	}
	if n := len(cs.rangeStarts) - 1; n < 0 || cs.rangeCards[n] != group {
		cs.rangeStarts = append(cs.rangeStarts, lo)
		cs.rangeCards = append(cs.rangeCards, group)
	}
}

// readSpans reads the graph of some ranges of nodes. It returns nil if they have too many edges.
// The layout needs node numbers without gaps, so the nodes are renumbered: numbers[i] is the real number of node i.
func (v *Views) readSpans(ctx context.Context, id uid.Workflow, spans []db.MemberSpansRow) (_ *layoutGraph, numbers []int32, _ error) {
	var los, his []int32
	for _, s := range spans {
		los = append(los, s.Lo)
		his = append(his, s.Hi)
	}
	var rows []db.NodesOfSpansRow
	var links []db.EdgesOfSpansRow
	var additions []db.AdditionsRow
	err := v.inSnapshot(ctx, func(q *db.Queries) (err error) {
		rows, err = q.NodesOfSpans(ctx, db.NodesOfSpansParams{WorkflowID: id, Los: los, His: his})
		if err != nil {
			return err
		}
		additions, err = q.Additions(ctx, db.AdditionsParams{ID: id})
		if err != nil {
			return err
		}
		links, err = q.EdgesOfSpans(ctx, db.EdgesOfSpansParams{WorkflowID: id, Los: los, His: his, MaxRows: maxLayoutEdges + 1})
		return err
	})
	if err != nil || len(rows) == 0 || len(links) > maxLayoutEdges {
		return nil, nil, err
	}
	numbers = []int32{0}
	renumbered := map[int32]int32{}
	nodes := make([]db.NodesOfGraphRow, len(rows))
	for i, r := range rows {
		numbers = append(numbers, r.Node)
		renumbered[r.Node] = int32(i + 1)
		nodes[i] = db.NodesOfGraphRow{Node: int32(i + 1), Batch: renumbered[r.Batch], Route: r.Route, Name: r.Name, IsBatch: r.IsBatch}
	}
	var edges []db.EdgesOfGraphRow
	for _, e := range links {
		if renumbered[e.Parent] != 0 && renumbered[e.Child] != 0 {
			edges = append(edges, db.EdgesOfGraphRow{Parent: renumbered[e.Parent], Child: renumbered[e.Child], OnSet: e.OnSet})
		}
	}
	g, err := v.newLayoutGraph(ctx, nodes, edges)
	if g == nil {
		return nil, nil, err
	}
	for i := range additions {
		a := &additions[i]
		a.ByNode = renumbered[a.ByNode]
		a.FirstNode = renumbered[a.FirstNode]
	}
	g.drawAdditions(slices.DeleteFunc(additions, func(a db.AdditionsRow) bool { return a.ByNode == 0 || a.FirstNode == 0 }))
	return g, numbers, nil
}

// layOutSpans lays out some ranges of nodes, or returns nil if they have too many edges. Such cards are not stored.
func (v *Views) layOutSpans(ctx context.Context, id uid.Workflow, merging cardMerging, spans []db.MemberSpansRow) (*cardSet, error) {
	g, numbers, err := v.readSpans(ctx, id, spans)
	if g == nil {
		return nil, err
	}
	all := layout.Group(g)
	shown, mergedInto := merging.apply(all)
	shown.Place()
	last := numbers[g.Len()]
	cs := &cardSet{
		lastNode:    last,
		lastLaidOut: last,
		cards:       shown.Cards,
		edges:       shown.Edges,
		groups:      int32(shown.Groups),
		merged:      string(shown.Merged),
	}
	for i := range cs.cards {
		c := &cs.cards[i]
		c.Batch = dag.ID(numbers[c.Batch])
		c.Node = dag.ID(numbers[c.Node])
		c.First = dag.ID(numbers[c.First])
		c.Last = dag.ID(numbers[c.Last])
	}
	for n := 1; n < len(numbers); n++ {
		at, found := slices.BinarySearchFunc(all.Los, n, func(lo dag.ID, n int) int { return cmp.Compare(int(lo), n) })
		if !found {
			at--
		}
		cs.assignFrom(numbers[n], mergedInto[all.Grps[at]])
		cs.assignFrom(numbers[n]+1, noCard)
	}
	return cs, nil
}
