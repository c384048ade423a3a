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

// To its workflow, a flow is one job. Its calls, and whatever they hold, are on no card and in no count.
// All other nodes are the workflow's own.

// ownBatches are the batches of a workflow that are not inside a flow. If nil, it has no calls, so all are.
type ownBatches map[int32]bool

func (o ownBatches) has(batch int32) bool { return o == nil || batch == 0 || o[batch] }

// ownOf returns the own batches and their sums, for those of some workflows that have calls.
func (v *Views) ownOf(ctx context.Context, ids []uid.Workflow) (map[uid.Workflow]ownBatches, []db.BatchSumsRow, error) {
	called, err := v.rdb.WorkflowsWithCalls(ctx, ids)
	if err != nil || len(called) == 0 {
		return nil, nil, err
	}
	batches, err := v.rdb.OwnBatches(ctx, called)
	if err != nil {
		return nil, nil, err
	}
	own, at, sums := map[uid.Workflow]ownBatches{}, map[uid.Workflow]int{}, make([]db.BatchSumsRow, len(called))
	for i, id := range called {
		own[id], at[id], sums[i].WorkflowID = ownBatches{}, i, id
	}
	for _, b := range batches {
		own[b.WorkflowID][b.Node] = true
		s := &sums[at[b.WorkflowID]]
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

// batchSums adds up the counters of the own batches of workflows.
func (v *Views) batchSums(ctx context.Context, ids []uid.Workflow) ([]db.BatchSumsRow, map[uid.Workflow]ownBatches, error) {
	own, sums, err := v.ownOf(ctx, ids)
	if err != nil || len(own) == len(ids) {
		return sums, own, err
	}
	plain, err := v.rdb.BatchSums(ctx, slices.DeleteFunc(slices.Clone(ids), func(id uid.Workflow) bool { return own[id] != nil }))
	return append(sums, plain...), own, err
}

// pictureWithCalls returns the picture of a workflow, or nil if it has no calls. last is an earlier
// one, or nil. It still holds if nothing but calls was added, so only the new nodes are read.
func (v *Views) pictureWithCalls(ctx context.Context, id uid.Workflow, maxCards int, nodes int32, last *picture) (*picture, error) {
	own, _, err := v.ownOf(ctx, []uid.Workflow{id})
	if err != nil || own[id] == nil || nodes == 1 {
		return nil, err
	}
	behind := func(node int32) ([]db.MemberSpansRow, error) {
		return v.rdb.MemberSpans(ctx, db.MemberSpansParams{WorkflowID: id, Lo: node + 1, Hi: nodes, Batches: slices.Collect(maps.Keys(own[id]))})
	}
	var p *picture
	if last != nil && last.called && last.all < nodes {
		added, err := behind(last.all)
		if err != nil {
			return nil, err
		} else if len(added) == 0 {
			p = new(*last)
		}
	}
	if p == nil {
		p, err = v.ownPicture(ctx, id, maxCards, behind)
		if err != nil {
			return nil, err
		}
	}
	p.all, p.called = nodes, true
	v.pictures.put(id, maxCards, p)
	return p, nil
}

// ownPicture makes the picture of the own nodes. behind returns those after a number.
func (v *Views) ownPicture(ctx context.Context, id uid.Workflow, maxCards int, behind func(int32) ([]db.MemberSpansRow, error)) (*picture, error) {
	ranges, stored, err := v.readCards(ctx, id)
	if err != nil {
		return nil, err
	}
	known := int32(1)
	if len(ranges) > 0 {
		known = tables.NodesCoveredByCards(ranges[0].Los)
	}
	added, err := behind(known)
	if err != nil {
		return nil, err
	}
	size := int32(0)
	for _, s := range added {
		size += s.Hi - s.Lo + 1
	}
	if size > 0 && known+size <= layoutNodes {
		if p, err := v.layOutSpans(ctx, id, maxCards, append([]db.MemberSpansRow{{Lo: 1, Hi: known}}, added...)); p != nil || err != nil {
			return p, err
		}
	}
	if len(ranges) == 0 && size > 0 && added[0].Lo == 2 {
		if stored, err := v.layOutFirst(ctx, id, added[0].Hi); err != nil {
			return nil, err
		} else if stored {
			return v.ownPicture(ctx, id, maxCards, behind)
		}
	}
	if len(ranges) == 0 {
		return v.lonePicture(ctx, id)
	}
	if size == 0 {
		return newPicture(known, &ranges[0], stored, maxCards), nil
	}
	p := newPicture(added[len(added)-1].Hi, &ranges[0], stored, maxCards)
	group := int32(len(p.cards) - 1)
	card := &p.cards[group]
	card.Size, card.First, card.Node = size, dag.ID(added[0].Lo), 0
	p.los, p.grps = slices.Clone(p.los[:len(p.los)-1]), p.grps[:len(p.grps)-1]
	p.extend(known+1, -1)
	for _, s := range added {
		p.extend(s.Lo, group)
		p.extend(s.Hi+1, -1)
	}
	return p, nil
}

// extend puts the nodes from a number on onto a card.
func (p *picture) extend(lo, group int32) {
	if n := len(p.los) - 1; n >= 0 && p.los[n] == lo {
		p.los, p.grps = p.los[:n], p.grps[:n]
	}
	if n := len(p.los) - 1; n < 0 || p.grps[n] != group {
		p.los, p.grps = append(p.los, lo), append(p.grps, group)
	}
}

// readSpans reads some ranges of nodes; nil if they have too many edges. The layout needs numbers without
// gaps, so the nodes get others for it: numbers has the real ones.
func (v *Views) readSpans(ctx context.Context, id uid.Workflow, spans []db.MemberSpansRow) (_ *structure, numbers []int32, _ error) {
	var los, his []int32
	for _, s := range spans {
		los, his = append(los, s.Lo), append(his, s.Hi)
	}
	var rows []db.NodesOfSpansRow
	var links []db.EdgesOfSpansRow
	var additions []db.AdditionsRow
	err := v.snapshot(ctx, func(q *db.Queries) (err error) {
		rows, err = q.NodesOfSpans(ctx, db.NodesOfSpansParams{WorkflowID: id, Los: los, His: his})
		if err != nil {
			return err
		}
		additions, err = q.Additions(ctx, db.AdditionsParams{ID: id})
		if err != nil {
			return err
		}
		links, err = q.EdgesOfSpans(ctx, db.EdgesOfSpansParams{WorkflowID: id, Los: los, His: his, MaxRows: layoutEdges + 1})
		return err
	})
	if err != nil || len(rows) == 0 || len(links) > layoutEdges {
		return nil, nil, err
	}
	numbers, place := []int32{0}, map[int32]int32{}
	nodes := make([]db.NodesOfGraphRow, len(rows))
	for i, r := range rows {
		numbers, place[r.Node] = append(numbers, r.Node), int32(i+1)
		nodes[i] = db.NodesOfGraphRow{Node: int32(i + 1), Batch: place[r.Batch], Route: r.Route, Name: r.Name, IsBatch: r.IsBatch}
	}
	var edges []db.EdgesOfGraphRow
	for _, e := range links {
		if place[e.Parent] != 0 && place[e.Child] != 0 {
			edges = append(edges, db.EdgesOfGraphRow{Parent: place[e.Parent], Child: place[e.Child], OnSet: e.OnSet})
		}
	}
	g, err := v.newStructure(ctx, nodes, edges)
	if g == nil {
		return nil, nil, err
	}
	for i := range additions {
		a := &additions[i]
		a.ByNode, a.FirstNode = place[a.ByNode], place[a.FirstNode]
	}
	g.drawAdditions(slices.DeleteFunc(additions, func(a db.AdditionsRow) bool { return a.ByNode == 0 || a.FirstNode == 0 }))
	return g, numbers, nil
}

// layOutSpans lays out some ranges of nodes, or returns nil if they have too many edges. Such cards are not stored.
func (v *Views) layOutSpans(ctx context.Context, id uid.Workflow, maxCards int, spans []db.MemberSpansRow) (*picture, error) {
	g, numbers, err := v.readSpans(ctx, id, spans)
	if g == nil {
		return nil, err
	}
	all := layout.Group(g)
	shown, to := all.Merge(maxCards)
	shown.Place()
	last := numbers[g.Len()]
	p := &picture{nodes: last, known: last, cards: shown.Cards, edges: shown.Edges, groups: int32(shown.Groups), merged: string(shown.Merged)}
	for i := range p.cards {
		c := &p.cards[i]
		c.Batch, c.Node, c.First, c.Last = dag.ID(numbers[c.Batch]), dag.ID(numbers[c.Node]), dag.ID(numbers[c.First]), dag.ID(numbers[c.Last])
	}
	for n := 1; n < len(numbers); n++ {
		at, found := slices.BinarySearchFunc(all.Los, n, func(lo dag.ID, n int) int { return cmp.Compare(int(lo), n) })
		if !found {
			at--
		}
		p.extend(numbers[n], to[all.Grps[at]])
		p.extend(numbers[n]+1, -1)
	}
	return p, nil
}
