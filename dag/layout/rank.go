package layout

import (
	"slices"

	"github.com/heddle-io/heddle/dag"
)

// ranks holds the lengths of the longest paths through each node, counted in nodes that run one
// after the other. The slices are indexed by the numbers of the nodes. Nodes in a cycle get no proper values.
type ranks struct {
	start     []int32 // the longest path before the node starts
	end       []int32 // for a job, the same as start; for a batch, the highest start in it
	remaining []int32 // the longest path from the node's start to the end of the graph
}

// adjacency holds the edges of all nodes in one direction, in the form of compressed sparse rows.
type adjacency struct {
	offsets    []int32 // where the edges of each node begin, followed by the number of all edges
	neighbours []int32 // the other end of each edge
	conditions []dag.Outcome
}

func (a *adjacency) of(id int32) (neighbours []int32, conditions []dag.Outcome) {
	from, to := a.offsets[id], a.offsets[id+1]
	return a.neighbours[from:to], a.conditions[from:to]
}

func (a *adjacency) degree(id int32) int32 { return a.offsets[id+1] - a.offsets[id] }

// adjacencies returns the edges out of and into each node.
func adjacencies(s Structure) (out, in adjacency) {
	numNodes, numEdges := s.Len()+1, s.NumEdges()
	for _, a := range [...]*adjacency{&out, &in} {
		a.offsets = make([]int32, numNodes+1)
		a.neighbours = make([]int32, numEdges)
		a.conditions = make([]dag.Outcome, numEdges)
	}
	for i := range numEdges {
		e := s.Edge(i)
		out.offsets[e.Parent+1]++
		in.offsets[e.Child+1]++
	}
	for i := 1; i <= numNodes; i++ {
		out.offsets[i] += out.offsets[i-1]
		in.offsets[i] += in.offsets[i-1]
	}
	nextOut := slices.Clone(out.offsets)
	nextIn := slices.Clone(in.offsets)
	for i := range numEdges {
		e := s.Edge(i)
		out.neighbours[nextOut[e.Parent]] = int32(e.Child)
		out.conditions[nextOut[e.Parent]] = e.On
		nextOut[e.Parent]++
		in.neighbours[nextIn[e.Child]] = int32(e.Parent)
		in.conditions[nextIn[e.Child]] = e.On
		nextIn[e.Child]++
	}
	return out, in
}

// nesting says which batch each node is in, and which direct members each batch has.
type nesting struct {
	batchOf []int32
	offsets []int32 // as in adjacency
	members []int32
}

func newNesting(s Structure) nesting {
	n := int32(s.Len() + 1)
	t := nesting{batchOf: make([]int32, n), offsets: make([]int32, n+1), members: make([]int32, n)}
	for id := int32(1); id < n; id++ {
		t.batchOf[id] = int32(s.Batch(dag.ID(id)))
		t.offsets[t.batchOf[id]+1]++
	}
	for i := int32(1); i <= n; i++ {
		t.offsets[i] += t.offsets[i-1]
	}
	next := slices.Clone(t.offsets)
	for id := int32(1); id < n; id++ {
		t.members[next[t.batchOf[id]]] = id
		next[t.batchOf[id]]++
	}
	return t
}

func (t *nesting) membersOf(batch int32) []int32 {
	return t.members[t.offsets[batch]:t.offsets[batch+1]]
}

// vertex is the start or the end of a node. Paths run over both, because a batch starts before its
// members but ends after them.
type vertex int32

func startOf(id int32) vertex { return vertex(2 * id) }
func endOf(id int32) vertex   { return vertex(2*id + 1) }

func (v vertex) node() int32 { return int32(v / 2) }
func (v vertex) isEnd() bool { return v%2 == 1 }

// computeRanks finds the longest paths: forwards in a topological order, and then backwards.
func computeRanks(s Structure, out, in *adjacency) ranks {
	n := int32(s.Len() + 1)
	nest := newNesting(s)
	order, pathTo := sortTopologically(&nest, out, in)

	r := ranks{start: make([]int32, n), end: make([]int32, n), remaining: make([]int32, n)}
	pathFrom := make([]int32, 2*n)
	for _, v := range slices.Backward(order) {
		id := v.node()
		if v.isEnd() {
			if id > 0 {
				pathFrom[v] = pathFrom[endOf(nest.batchOf[id])]
			}
			children, _ := out.of(id)
			for _, child := range children {
				pathFrom[v] = max(pathFrom[v], pathFrom[startOf(child)])
			}
			r.end[id] = pathTo[v] - 1
			continue
		}
		pathFrom[v] = pathFrom[endOf(id)] + 1
		for _, member := range nest.membersOf(id) {
			pathFrom[v] = max(pathFrom[v], pathFrom[startOf(member)])
		}
		r.start[id] = pathTo[v]
		r.remaining[id] = pathFrom[v]
	}
	return r
}

// sortTopologically returns the vertices in an order in which they can happen, and the length of the
// longest path to each. Only the step from a node's start to its own end has a length, which is 1.
func sortTopologically(nest *nesting, out, in *adjacency) (order []vertex, pathTo []int32) {
	n := int32(len(nest.batchOf))
	waitsFor := make([]int32, 2*n) // by vertex, how many of its predecessors have not been visited
	for id := range n {
		if id > 0 {
			waitsFor[startOf(id)] = 1 + in.degree(id)
		}
		waitsFor[endOf(id)] = 1 + int32(len(nest.membersOf(id)))
	}
	pathTo = make([]int32, 2*n)
	order = append(make([]vertex, 0, 2*n), startOf(int32(dag.Root)))
	arrive := func(v vertex, pathLength int32) {
		pathTo[v] = max(pathTo[v], pathLength)
		waitsFor[v]--
		if waitsFor[v] == 0 {
			order = append(order, v)
		}
	}
	for i := 0; i < len(order); i++ {
		v := order[i]
		id := v.node()
		if !v.isEnd() {
			arrive(endOf(id), pathTo[v]+1)
			for _, member := range nest.membersOf(id) {
				arrive(startOf(member), pathTo[v])
			}
			continue
		}
		if id > 0 {
			arrive(endOf(nest.batchOf[id]), pathTo[v])
		}
		children, _ := out.of(id)
		for _, child := range children {
			arrive(startOf(child), pathTo[v])
		}
	}
	return order, pathTo
}
