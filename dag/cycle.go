package dag

import (
	"strconv"
	"strings"
)

// CycleError says that a graph could never end: some of its starts and ends
// wait for each other.
type CycleError struct {
	// Steps follow each other; the first comes again after the last.
	Steps []CycleStep
}

// CycleStep is the start or the end of a node.
type CycleStep struct {
	Node ID
	Path string // names joined by "/"; empty for nodes without a name
	Kind string // empty unless the node is a job
	Ends bool   // the step is the node's end, and not its start
}

// String returns the step in words.
func (s CycleStep) String() string {
	name := s.Path
	if name == "" {
		name = "node " + strconv.Itoa(int(s.Node))
		if s.Kind != "" {
			name += " (" + s.Kind + ")"
		}
	}
	if s.Ends {
		return name + " ends"
	}
	return name + " starts"
}

// maxStepsInError is how many steps the message of a long cycle names: its first and last ones.
const maxStepsInError = 24

// Error names the cycle node by node.
func (e *CycleError) Error() string {
	var text strings.Builder
	text.WriteString("these nodes wait for each other in a cycle: ")
	const firstOmitted = maxStepsInError / 2
	omitted := len(e.Steps) - maxStepsInError
	for i, step := range e.Steps {
		if i == firstOmitted && omitted > 0 {
			text.WriteString("... (" + strconv.Itoa(omitted) + " more) -> ")
		}
		if i >= firstOmitted && i < firstOmitted+omitted {
			continue
		}
		text.WriteString(step.String() + " -> ")
	}
	if len(e.Steps) > 0 {
		text.WriteString(e.Steps[0].String())
	}
	return text.String()
}

// Is makes a cycle a case of ErrInvalid.
func (e *CycleError) Is(target error) bool { return target == ErrInvalid }

// adjacency holds the neighbours of all nodes in one slice, in the form of compressed sparse rows.
type adjacency struct {
	offsets    []int32 // where the neighbours of each node begin, followed by the length of neighbours
	neighbours []int32
}

func (a adjacency) of(id int32) []int32 { return a.neighbours[a.offsets[id]:a.offsets[id+1]] }

// newAdjacency makes to[i] a neighbour of from[i]. The neighbours of a node keep their order.
func newAdjacency(from, to []int32, numNodes int) adjacency {
	a := adjacency{offsets: make([]int32, numNodes+1), neighbours: make([]int32, len(from))}
	for _, id := range from {
		a.offsets[id+1]++
	}
	for i := 1; i <= numNodes; i++ {
		a.offsets[i] += a.offsets[i-1]
	}
	next := make([]int32, numNodes)
	copy(next, a.offsets)
	for i, id := range from {
		a.neighbours[next[id]] = to[i]
		next[id]++
	}
	return a
}

// vertex is the start or the end of a node. The search for cycles tells them apart, because
// a batch starts before its members but ends after them.
type vertex int32

func startOf(id int32) vertex { return vertex(2 * id) }
func endOf(id int32) vertex   { return vertex(2*id + 1) }

func (v vertex) node() int32 { return int32(v / 2) }
func (v vertex) isEnd() bool { return v%2 == 1 }

// findCycle returns a cycle that would keep the graph from ending, or nil. It runs Kahn's algorithm
// over these orders:
//
//   - A node starts before it ends.
//   - A batch starts before its members start, and ends after they have ended.
//   - A parent ends before its child starts.
func (b *Builder) findCycle(children adjacency) *CycleError {
	n := int32(len(b.batchOf))
	ids := make([]int32, n-1)
	for i := range ids {
		ids[i] = int32(i) + 1
	}
	members := newAdjacency(b.batchOf[1:], ids, int(n))

	waitsFor := make([]int32, 2*n) // by vertex, how many of its predecessors have not been reached
	for id := range n {
		if id > 0 {
			waitsFor[startOf(id)] = 1 // the start of its batch
		}
		waitsFor[endOf(id)] = 1 + int32(len(members.of(id)))
	}
	for _, child := range b.edgeChild {
		waitsFor[startOf(child)]++
	}

	reached := append(make([]vertex, 0, 2*n), startOf(int32(Root)))
	countDown := func(v vertex) {
		waitsFor[v]--
		if waitsFor[v] == 0 {
			reached = append(reached, v)
		}
	}
	for i := 0; i < len(reached); i++ {
		id := reached[i].node()
		if !reached[i].isEnd() {
			countDown(endOf(id))
			for _, member := range members.of(id) {
				countDown(startOf(member))
			}
			continue
		}
		if id > 0 {
			countDown(endOf(b.batchOf[id]))
		}
		for _, child := range children.of(id) {
			countDown(startOf(child))
		}
	}
	if len(reached) == int(2*n) {
		return nil
	}
	return b.traceCycle(waitsFor, members)
}

// traceCycle walks backwards through the vertices that findCycle did not reach, until it comes to
// one for the second time. The vertices in between are a cycle.
func (b *Builder) traceCycle(waitsFor []int32, members adjacency) *CycleError {
	parents := newAdjacency(b.edgeChild, b.edgeParent, len(b.batchOf))
	var v vertex
	for waitsFor[v] == 0 {
		v++
	}
	indexInPath := make(map[vertex]int)
	var path []vertex
	for {
		if first, visited := indexInPath[v]; visited {
			path = path[first:]
			break
		}
		indexInPath[v] = len(path)
		path = append(path, v)
		v = b.unreachedPredecessor(v, waitsFor, members, parents)
	}
	cycle := &CycleError{Steps: make([]CycleStep, len(path))}
	for i, v := range path {
		id := v.node()
		cycle.Steps[len(path)-1-i] = CycleStep{Node: ID(id), Path: b.path(id), Kind: b.KindName(b.kindOf[id]), Ends: v.isEnd()}
	}
	return cycle
}

// unreachedPredecessor returns a vertex that must come before v, and that findCycle did not reach.
// For an end, it tries the members first, since the node's own start may have been reached.
func (b *Builder) unreachedPredecessor(v vertex, waitsFor []int32, members, parents adjacency) vertex {
	id := v.node()
	if v.isEnd() {
		for _, member := range members.of(id) {
			if waitsFor[endOf(member)] > 0 {
				return endOf(member)
			}
		}
		return startOf(id)
	}
	for _, parent := range parents.of(id) {
		if waitsFor[endOf(parent)] > 0 {
			return endOf(parent)
		}
	}
	return startOf(b.batchOf[id])
}
