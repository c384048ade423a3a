package views

import (
	"cmp"
	"context"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/dag/layout"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// spanGraph is the graph of some ranges of a workflow's nodes. The layout needs numbers without gaps, so its nodes are
// renumbered. One of them can stand for many of the workflow's nodes.
type spanGraph struct {
	*layoutGraph
	numbers []int32 // by node of the graph, the first of the workflow's nodes that it stands for
	// standIns[i] is the node of the graph that stands for the workflow's node first+i, or 0 if there is none.
	first    int32
	standIns []int32
}

// newSpanGraph returns an empty graph for sorted spans, of which there must be at least one.
func newSpanGraph(spans []cardSpan) *spanGraph {
	first, last := spans[0].lo, spans[len(spans)-1].hi
	return &spanGraph{layoutGraph: newLayoutGraph(), numbers: []int32{0}, first: first, standIns: make([]int32, last-first+1)}
}

// standInFor returns the node of the graph that stands for one of the workflow, or 0 if there is none.
func (g *spanGraph) standInFor(node int32) int32 {
	if node < g.first || int(node-g.first) >= len(g.standIns) {
		return 0
	}
	return g.standIns[node-g.first]
}

// addRow adds a node of the workflow, after its batch.
func (g *spanGraph) addRow(row *db.NodesOfSpansRow, kind string) {
	g.standIns[row.Node-g.first] = int32(len(g.numbers))
	g.numbers = append(g.numbers, row.Node)
	g.addNode(dag.ID(g.standInFor(row.Batch)), kind, row)
}

// sizeOfSpans returns the number of nodes in some spans.
func sizeOfSpans(spans []cardSpan) (size int32) {
	for _, s := range spans {
		size += s.hi - s.lo + 1
	}
	return size
}

// appendSpan appends a later span, which it joins to the last one if they are adjacent.
func appendSpan(spans []cardSpan, s cardSpan) []cardSpan {
	if n := len(spans); n > 0 && spans[n-1].hi+1 == s.lo {
		spans[n-1].hi = s.hi
		return spans
	}
	return append(spans, s)
}

func boundsOfSpans(spans []cardSpan) (los, his []int32) {
	for _, s := range spans {
		los, his = append(los, s.lo), append(his, s.hi)
	}
	return los, his
}

// scanNodes passes the nodes of some spans to visit, in ascending order and with their kinds. It reads one window per
// statement, so that no statement reaches the timeout. The windows need no common snapshot, because a node keeps its
// batch, kind and name.
func (v *Views) scanNodes(ctx context.Context, id uid.Workflow, spans []cardSpan, visit func(row *db.NodesOfSpansRow, kind string)) error {
	kinds := map[int32]string{0: ""} // by route; a batch has none
	for rest := spans; len(rest) > 0; {
		var window []cardSpan
		window, rest = nextWindow(rest)
		params := db.NodesOfSpansParams{WorkflowID: id}
		params.Los, params.His = boundsOfSpans(window)
		rows, err := v.readDB.NodesOfSpans(ctx, params)
		if err != nil {
			return err
		}
		for i := range rows {
			kind, isKnown := kinds[rows[i].Route]
			if !isKnown {
				route, err := v.writer.Route(ctx, rows[i].Route)
				if err != nil {
					return err
				}
				kind, kinds[rows[i].Route] = route.Kind, route.Kind
			}
			visit(&rows[i], kind)
		}
	}
	return nil
}

// readEdges returns the edges into the nodes of some spans. It stops when it has more than maxEdges.
func (v *Views) readEdges(ctx context.Context, id uid.Workflow, spans []cardSpan, maxEdges int) (edges []db.EdgesOfSpansRow, err error) {
	for rest := spans; len(rest) > 0 && len(edges) <= maxEdges; {
		var window []cardSpan
		window, rest = nextWindow(rest)
		params := db.EdgesOfSpansParams{WorkflowID: id, MaxRows: int32(maxEdges + 1 - len(edges))}
		params.Los, params.His = boundsOfSpans(window)
		rows, err := v.readDB.EdgesOfSpans(ctx, params)
		if err != nil {
			return nil, err
		}
		edges = append(edges, rows...)
	}
	return edges, nil
}

// connect adds those edges whose ends are both in the graph, and the lines from jobs to the nodes that they have added.
func (v *Views) connect(ctx context.Context, id uid.Workflow, g *spanGraph, edges []db.EdgesOfSpansRow) error {
	for _, e := range edges {
		if parent, child := g.standInFor(e.Parent), g.standInFor(e.Child); parent != 0 && child != 0 {
			g.edges = append(g.edges, dag.Edge{Parent: dag.ID(parent), Child: dag.ID(child), On: dag.Outcome(e.OnSet)})
		}
	}
	additions, err := v.readDB.Additions(ctx, db.AdditionsParams{ID: id})
	for i := range additions {
		a := &additions[i]
		from, _ := slices.BinarySearch(g.numbers, a.FirstNode)
		to, _ := slices.BinarySearch(g.numbers, a.FirstNode+a.Nodes)
		a.ByNode, a.FirstNode, a.Nodes = g.standInFor(a.ByNode), int32(from), int32(to-from)
	}
	g.drawAdditions(slices.DeleteFunc(additions, func(a db.AdditionsRow) bool { return a.ByNode == 0 || a.Nodes == 0 }))
	return err
}

// readSpans reads the graph of some spans. It returns nil if they have no nodes, or more than maxLinks edges and batches.
func (v *Views) readSpans(ctx context.Context, id uid.Workflow, spans []cardSpan, maxLinks int) (*spanGraph, error) {
	edges, err := v.readEdges(ctx, id, spans, maxLinks)
	if err != nil || len(spans) == 0 || len(edges) > maxLinks {
		return nil, err
	}
	g, links := newSpanGraph(spans), len(edges)
	err = v.scanNodes(ctx, id, spans, func(row *db.NodesOfSpansRow, kind string) {
		g.addRow(row, kind)
		if row.IsBatch {
			links++
		}
	})
	if err != nil || g.Len() == 0 || links > maxLinks {
		return nil, err
	}
	return g, v.connect(ctx, id, g, edges)
}

// layOut returns the cards of the graph, with the workflow's node numbers. Such cards are not stored.
func (g *spanGraph) layOut(merging cardMerging) *cardSet {
	all := layout.Group(g)
	shown, mergedInto := merging.apply(all)
	shown.Place()
	cs := &cardSet{cards: shown.Cards, edges: shown.Edges, groups: int32(shown.Groups), merged: string(shown.Merged)}
	for i := range cs.cards {
		cs.cards[i].Batch = dag.ID(g.numbers[cs.cards[i].Batch])
		cs.cards[i].Size = 0
	}
	for i, standIn := range g.standIns {
		if standIn == 0 {
			continue
		}
		at, found := slices.BinarySearchFunc(all.Los, standIn, func(lo dag.ID, n int32) int { return cmp.Compare(int32(lo), n) })
		if !found {
			at--
		}
		cs.addNode(g.first+int32(i), mergedInto[all.Grps[at]])
	}
	return cs
}

// addNode puts a node onto a card. It must come after all nodes that have cards.
func (cs *cardSet) addNode(node, group int32) {
	card := &cs.cards[group]
	card.Size++
	card.Node, card.Last = 0, dag.ID(node)
	if card.Size == 1 {
		card.Node, card.First = dag.ID(node), dag.ID(node)
	}
	cs.assignFrom(node, group)
	cs.assignFrom(node+1, noCard)
	cs.lastNode, cs.lastLaidOut = node, node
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
