package views

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// These constants bound the nodes of a lineage.
const (
	defaultLineageNodes = 200
	maxLineageNodes     = 1000
	maxLineageEdges     = 20_000 // edges that one query reads
)

// Lineage returns a node with its ancestors and its descendants, the nearest first.
//
// Batches count too: a member starts after its batch has started, and what follows a batch follows
// its members. The response shows such a relation as an edge whose On is 0. Among the ancestors it
// leads from a batch to its member, and among the descendants from a member to its batch.
func (v *Views) Lineage(ctx context.Context, id uid.Workflow, req *heddlev1.LineageRequest) (*heddlev1.LineageResponse, error) {
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	limit := int(req.GetLimit())
	switch {
	case limit == 0:
		limit = defaultLineageNodes
	case limit < 1 || limit > maxLineageNodes:
		return nil, tables.Invalid("limit is %d, must be 1 to %d", limit, maxLineageNodes)
	}
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	l := &lineage{v: v, id: id, now: now, limit: limit, summaries: map[int32]*nodeSummary{}, distance: map[int32]int32{}}
	if err := l.build(ctx, req.GetNode()); err != nil {
		return nil, fmt.Errorf("lineage of %s/%d: %w", id, req.GetNode(), err)
	}
	return l.response(), nil
}

// lineage collects the ancestors and descendants of a node, breadth first.
type lineage struct {
	v         *Views
	id        uid.Workflow
	now       time.Time
	limit     int
	summaries map[int32]*nodeSummary
	// distance has the nodes of the lineage. It is negative for ancestors, and positive for descendants.
	distance map[int32]int32
	order    []int32 // the nodes in the order in which they were found
	edges    []*heddlev1.Edge
	more     bool // some nodes were left out
	// selfAndBatches has the node that was asked for, and the batches around it that were found so far.
	selfAndBatches map[int32]bool
	// newBatches has those of the batches whose descendants have yet to be searched.
	newBatches []int32
}

// loadSummaries reads the summaries of nodes.
func (l *lineage) loadSummaries(ctx context.Context, nodes []int32) error {
	summaries, err := l.v.readNodeSummaries(ctx, l.id, nodes, l.now)
	for node, summary := range summaries {
		l.summaries[node] = summary
	}
	return err
}

// build searches ancestors and descendants by turns, so that both get their share of the limit.
func (l *lineage) build(ctx context.Context, node int32) error {
	if err := l.loadSummaries(ctx, []int32{node}); err != nil {
		return err
	}
	if l.summaries[node] == nil {
		return notFoundJob(uid.Job{Workflow: l.id, Node: node})
	}
	l.addNode(node, 0)
	l.selfAndBatches = map[int32]bool{node: true}
	up := []int32{node}
	down := []int32{node}
	for d := int32(1); len(up)+len(down) > 0 && !l.more; d++ {
		var err error
		if len(up) > 0 {
			up, err = l.addNeighbours(ctx, up, -d)
			if err != nil {
				return err
			}
		}
		// What follows the batches around the node follows it as well.
		down = append(down, l.newBatches...)
		l.newBatches = nil
		if len(down) > 0 {
			down, err = l.addNeighbours(ctx, down, d)
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// addNode adds a node, and reports false if the lineage is full. A node that it has already keeps its distance.
func (l *lineage) addNode(node, distance int32) bool {
	if _, known := l.distance[node]; known {
		return true
	}
	if len(l.order) == l.limit {
		l.more = true
		return false
	}
	l.distance[node] = distance
	l.order = append(l.order, node)
	return true
}

func (l *lineage) addEdge(parent, child int32, on int16) {
	l.edges = append(l.edges, &heddlev1.Edge{Parent: parent, Child: child, On: uint32(on)})
}

// link is an edge as the search follows it. from is in the lineage already, and to is its neighbour.
type link struct {
	from, to int32
	on       int16 // the outcomes that the edge waits for; 0 between a member and its batch
}

// readLinks reads the edges to the parents of nodes if up is set, and otherwise those to their continuations.
func (l *lineage) readLinks(ctx context.Context, nodes []int32, up bool) ([]link, error) {
	var links []link
	if up {
		edges, err := l.v.readDB.EdgesUp(ctx, db.EdgesUpParams{WorkflowID: l.id, Nodes: nodes, MaxRows: maxLineageEdges})
		for _, e := range edges {
			links = append(links, link{from: e.Child, to: e.Parent, on: e.OnSet})
		}
		return links, err
	}
	edges, err := l.v.readDB.EdgesDown(ctx, db.EdgesDownParams{WorkflowID: l.id, Nodes: nodes, MaxRows: maxLineageEdges})
	for _, e := range edges {
		links = append(links, link{from: e.Parent, to: e.Child, on: e.OnSet})
	}
	return links, err
}

// addNeighbours adds the neighbours of nodes at the given distance: their parents if that is negative, and
// otherwise their continuations. It returns the neighbours that are new to the lineage.
func (l *lineage) addNeighbours(ctx context.Context, nodes []int32, distance int32) ([]int32, error) {
	links, err := l.readLinks(ctx, nodes, distance < 0)
	if err != nil {
		return nil, err
	}
	l.more = l.more || len(links) == maxLineageEdges
	for _, n := range nodes {
		if batch := l.summaries[n].Batch; batch != 0 && (distance < 0 || !l.selfAndBatches[n]) {
			links = append(links, link{from: n, to: batch})
		}
	}
	var missing []int32
	for _, k := range links {
		if l.summaries[k.to] == nil {
			missing = append(missing, k.to)
		}
	}
	slices.Sort(missing)
	missing = slices.Compact(missing)
	if len(missing) > l.limit {
		missing = missing[:l.limit]
		l.more = true
	}
	if err := l.loadSummaries(ctx, missing); err != nil {
		return nil, err
	}
	var next []int32
	for _, k := range links {
		_, known := l.distance[k.to]
		if l.summaries[k.to] == nil || !l.addNode(k.to, distance) {
			continue
		}
		at := l.distance[k.to]
		switch {
		case k.on == 0 && distance > 0 && at <= 0:
			continue // the batch is among the ancestors already
		case distance < 0:
			l.addEdge(k.to, k.from, k.on)
			if k.on == 0 && l.selfAndBatches[k.from] && !l.selfAndBatches[k.to] {
				l.selfAndBatches[k.to] = true
				l.newBatches = append(l.newBatches, k.to)
			}
		default:
			l.addEdge(k.from, k.to, k.on)
		}
		if !known {
			next = append(next, k.to)
		}
	}
	return next, nil
}

// response returns the lineage as a response, with a position for each node.
func (l *lineage) response() *heddlev1.LineageResponse {
	resp := &heddlev1.LineageResponse{More: l.more}
	slices.SortFunc(l.edges, func(a, b *heddlev1.Edge) int {
		return cmp.Or(cmp.Compare(a.Parent, b.Parent), cmp.Compare(a.Child, b.Child), cmp.Compare(b.On, a.On))
	})
	resp.Edges = slices.CompactFunc(l.edges, func(a, b *heddlev1.Edge) bool { return proto.Equal(a, b) })
	x, y := placeLineage(l.order, l.distance, resp.Edges)
	for _, n := range l.order {
		summary := l.summaries[n]
		node := &heddlev1.LineageNode{
			Node:     n,
			Name:     summary.Name,
			Kind:     summary.kind,
			IsBatch:  summary.IsBatch,
			State:    summary.state,
			Distance: l.distance[n],
			X:        x[n],
			Y:        y[n],
		}
		if summary.StartedAt.Valid && summary.Flags&tables.FlagFlow == 0 { // a flow has only the times of its last round
			node.StartedAt = tables.ProtoTimeOfColumn(summary.StartedAt)
			node.FinishedAt = tables.ProtoTimeOfColumn(summary.FinishedAt)
		}
		resp.Nodes = append(resp.Nodes, node)
	}
	return resp
}

// placeLineage returns a position for each node. Edges lead to the right, and the node that was asked
// for is in column 0. Within a column, a node is placed near its neighbours.
func placeLineage(order []int32, distance map[int32]int32, edges []*heddlev1.Edge) (x, y map[int32]float64) {
	return placeInColumns(order, assignColumns(order, distance, edges), edges)
}

// assignColumns returns the column of each node, which is to the right of those of its parents.
func assignColumns(order []int32, distance map[int32]int32, edges []*heddlev1.Edge) map[int32]int32 {
	column := make(map[int32]int32, len(order))
	for _, n := range order {
		column[n] = distance[n]
	}
	// The number of passes is bounded, since the edges between members and batches may form cycles.
	for range order {
		moved := false
		for _, e := range edges {
			p, c := e.Parent, e.Child
			switch {
			case column[p] < column[c]:
			case distance[c] > 0 && distance[p] >= 0:
				column[c] = column[p] + 1
				moved = true
			case distance[p] < 0 && distance[c] <= 0:
				column[p] = column[c] - 1
				moved = true
			}
		}
		if !moved {
			break
		}
	}
	return column
}

// placeInColumns returns the positions of nodes whose columns are given. In a few passes, it sorts
// each column by the mean height of the nodes' neighbours, so that fewer edges cross.
func placeInColumns(order []int32, column map[int32]int32, edges []*heddlev1.Edge) (x, y map[int32]float64) {
	columns := make(map[int32][]int32)
	var ranks []int32
	for _, n := range order {
		if columns[column[n]] == nil {
			ranks = append(ranks, column[n])
		}
		columns[column[n]] = append(columns[column[n]], n)
	}
	slices.Sort(ranks)
	neighbours := make(map[int32][]int32)
	for _, e := range edges {
		neighbours[e.Parent] = append(neighbours[e.Parent], e.Child)
		neighbours[e.Child] = append(neighbours[e.Child], e.Parent)
	}
	x = make(map[int32]float64, len(order))
	y = make(map[int32]float64, len(order))
	place := func(rank int32) {
		for i, n := range columns[rank] {
			x[n] = float64(rank)
			y[n] = float64(i) - float64(len(columns[rank])-1)/2
		}
	}
	for _, rank := range ranks {
		place(rank)
	}
	for range 4 {
		for _, rank := range ranks {
			wantedY := make(map[int32]float64, len(columns[rank]))
			for _, n := range columns[rank] {
				wantedY[n] = y[n]
				if len(neighbours[n]) > 0 {
					sum := 0.0
					for _, o := range neighbours[n] {
						sum += y[o]
					}
					wantedY[n] = sum / float64(len(neighbours[n]))
				}
			}
			slices.SortStableFunc(columns[rank], func(a, b int32) int { return cmp.Compare(wantedY[a], wantedY[b]) })
			place(rank)
		}
	}
	return x, y
}
