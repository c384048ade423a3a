package dag

import (
	"errors"
	"hash/maphash"
	"slices"
	"strconv"
	"strings"
)

// maxMistakes is how many mistakes the error of a graph names.
const maxMistakes = 20

// maxNameBytesInError is where an error message cuts off the name of a node.
const maxNameBytesInError = 80

// Builder checks a graph that arrives node by node, with all nodes before all edges, and returns
// each node at once as it is to be written. It keeps some tens of bytes for each node, so a
// submission of a million nodes needs no Graph in memory.
//
// A Builder is not safe for concurrent use.
type Builder struct {
	limits Limits

	// These slices have an element for each node, by its number. The root is 0.
	batchOf     []int32
	flags       []builderFlags
	numParents  []int32 // as announced in Def, or as counted in a Graph
	numChildren []int32 // likewise
	nameEnd     []int   // where the node's name ends in names; it begins where the one before ends
	kindOf      []int32 // an index into kinds

	names     []byte // the names of all nodes, one after the other
	usedNames nameSet

	kinds     []string
	kindIndex map[string]int32

	// These slices have an element for each edge.
	edgeParent, edgeChild []int32
	edgeOn                []Outcome

	// childrenOfExisting has the child of each edge that comes from an older node. Only Graph.Grow has such edges.
	childrenOfExisting []int32

	openBatches []int32       // the batches that the next node may be in, from the root inwards
	batches     []Node        // all batches in ascending order, with the root first
	batchIndex  map[int32]int // the position in batches, by number

	hasLimitedBatch bool
	isAppended      bool // the root is the batch that Graph.Grow adds to, and the numbers count only the new nodes

	mistakes        []error
	omittedMistakes int // those beyond maxMistakes
}

// builderFlags is a set of facts about a node.
type builderFlags uint8

const (
	flagBatch   builderFlags = 1 << iota
	flagLimited              // the batch has a Concurrency
)

// NewBuilder begins a graph whose root has the options tolerance and open.
// Zero limits take the values of DefaultLimits.
func NewBuilder(limits Limits, tolerance Tolerance, open bool) *Builder {
	root := Node{
		ID: Root, Batch: NoBatch, IsBatch: true, Open: open, Tolerance: tolerance,
		State: Released, Released: true, Lo: 1, Hi: 0,
	}
	b := &Builder{
		limits:      limits.withDefaults(),
		batchOf:     beginColumn(int32(NoBatch)),
		flags:       beginColumn(flagBatch),
		numParents:  beginColumn[int32](0),
		numChildren: beginColumn[int32](0),
		nameEnd:     beginColumn(0),
		kindOf:      beginColumn[int32](0),
		usedNames:   nameSet{seed: maphash.MakeSeed()},
		kinds:       []string{""},
		kindIndex:   map[string]int32{"": 0},
		openBatches: []int32{0},
		batches:     []Node{root},
		batchIndex:  map[int32]int{0: 0},
	}
	b.checkTolerance(0, tolerance)
	return b
}

// beginColumn returns a slice with the root's element, and with capacity for a small graph.
func beginColumn[T any](root T) []T { return append(make([]T, 0, 4), root) }

// newBuilderFor returns a Builder that has memory for all of g, and has counted the parents and
// children of its nodes. The caller adds the nodes with addNode.
func newBuilderFor(g *Graph) *Builder {
	b := NewBuilder(Limits{}, g.Tolerance, g.Open)
	n := len(g.Nodes)
	b.reserve(g)
	b.numParents = make([]int32, n+1)
	b.numChildren = make([]int32, n+1)
	for _, e := range g.Edges {
		if e.Child > 0 && int(e.Child) <= n {
			b.numParents[e.Child]++
		}
		if e.Parent > 0 && int(e.Parent) <= n {
			b.numChildren[e.Parent]++
		}
	}
	return b
}

// reserve allocates memory for the nodes and edges of g. The Builder must not have any yet.
func (b *Builder) reserve(g *Graph) {
	nodes, edges, batches := len(g.Nodes), len(g.Edges), 0
	for i := range g.Nodes {
		if g.Nodes[i].IsBatch {
			batches++
		}
	}
	b.batchOf, b.flags = slices.Grow(b.batchOf, nodes), slices.Grow(b.flags, nodes)
	b.nameEnd, b.kindOf = slices.Grow(b.nameEnd, nodes), slices.Grow(b.kindOf, nodes)
	b.edgeParent, b.edgeChild, b.edgeOn = make([]int32, 0, edges), make([]int32, 0, edges), make([]Outcome, 0, edges)
	b.batches = slices.Grow(b.batches, batches)
}

// Add numbers the next node in depth-first order, and returns it as it is to be written. The range
// and the number of members of a batch are known only after the last node; see Batches.
// Finish reports the mistakes.
func (b *Builder) Add(def Def) Node {
	if !b.checkNodeLimit(len(b.batchOf)) {
		return Node{}
	}
	b.numParents = append(b.numParents, def.Parents)
	b.numChildren = append(b.numChildren, def.Children)
	return b.addNode(&def)
}

// checkNodeLimit reports whether so many nodes are allowed. If not, it notes that, unless there is a mistake already.
func (b *Builder) checkNodeLimit(nodes int) bool {
	if nodes <= b.limits.Nodes {
		return true
	}
	if b.omittedMistakes == 0 && len(b.mistakes) == 0 {
		b.addMistake("the graph has more than %d nodes", b.limits.Nodes)
	}
	return false
}

// checkEdgeLimit does for edges what checkNodeLimit does for nodes.
func (b *Builder) checkEdgeLimit(edges int) bool {
	if edges <= b.limits.Edges {
		return true
	}
	if b.omittedMistakes == 0 && len(b.mistakes) == 0 {
		b.addMistake("the graph has more than %d edges", b.limits.Edges)
	}
	return false
}

// addNode checks and adds a node whose numbers of parents and children are already noted.
func (b *Builder) addNode(def *Def) Node {
	id := int32(len(b.batchOf))
	b.batchOf = append(b.batchOf, int32(def.Batch))
	b.names = append(b.names, def.Name...)
	b.nameEnd = append(b.nameEnd, len(b.names))
	b.kindOf = append(b.kindOf, b.internKind(def.Kind))
	b.flags = append(b.flags, 0)

	b.checkName(id, def.Name)
	b.enterBatch(id, int32(def.Batch))
	parents, children := b.numParents[id], b.numChildren[id]
	if def.Join < 0 || def.Join > parents {
		b.addMistake("%s cannot start after %d of %d parents; join must be between 0 and the number of parents", b.label(id), def.Join, parents)
	}

	n := Node{
		ID: ID(id), Batch: ID(b.batchOf[id]), IsBatch: def.IsBatch,
		Hold: def.Hold, Cleanup: def.Cleanup, Wait: def.Wait && !def.IsBatch, Flow: def.Flow && !def.IsBatch,
		Producer: def.Producer, Join: def.Join, HasChildren: children > 0,
	}
	if def.Producer && (def.IsBatch || def.Wait || def.Flow || parents > 0) {
		b.addMistake("%s is a producer (it adds jobs to its batch), so it must be a plain job without parents; put the dependencies on its batch instead", b.label(id))
	}
	batch := &b.batches[b.batchIndex[b.batchOf[id]]]
	batch.countMember(&n)
	n.Need = n.requiredEdges(parents)
	n.Slack = parents - n.Need
	switch {
	case parents > 0 || !batch.Released:
	case batch.limits(&n): // a Settle event gives out the places
		n.Queued = true
		batch.countQueued(n.ID)
	default:
		n.State = Released
		n.Released = true
	}
	if def.IsBatch {
		n.Open = def.Open
		n.Tolerance = def.Tolerance
		n.FailFast = def.FailFast
		n.Concurrency = def.Concurrency
		n.Lo, n.Hi = n.ID+1, n.ID // the range is empty so far
		b.openBatch(&n)
	} else if def.Open || def.Tolerance != (Tolerance{}) {
		b.addMistake("%s is a job and cannot be open or have a tolerance; these options apply only to batches", b.label(id))
	} else if def.FailFast || def.Concurrency != 0 {
		b.addMistake("%s is a job and cannot fail fast or have a concurrency limit", b.label(id))
	}
	return n
}

// openBatch notes a new batch, which the next nodes may be in.
func (b *Builder) openBatch(n *Node) {
	id := int32(n.ID)
	b.checkTolerance(id, n.Tolerance)
	if n.Concurrency < 0 {
		b.addMistake("the concurrency of %s is negative: %d", b.label(id), n.Concurrency)
	}
	b.flags[id] |= flagBatch
	if n.Concurrency > 0 {
		b.flags[id] |= flagLimited
		b.hasLimitedBatch = true
	}
	b.batchIndex[id] = len(b.batches)
	b.batches = append(b.batches, *n)
	b.openBatches = append(b.openBatches, id)
	if len(b.openBatches)-1 > b.limits.Depth {
		b.addMistake("%s is nested more than %d deep", b.label(id), b.limits.Depth)
	}
}

// enterBatch closes the open batches inside batch, since the new node id is not in them. If batch is
// not open, it notes a mistake and puts the node into the root, so that one mistake does not hide others.
func (b *Builder) enterBatch(id, batch int32) {
	for i := len(b.openBatches) - 1; i >= 0; i-- {
		if b.openBatches[i] == batch {
			for _, closed := range b.openBatches[i+1:] {
				b.batches[b.batchIndex[closed]].Hi = ID(id - 1)
			}
			b.openBatches = b.openBatches[:i+1]
			return
		}
	}
	b.batchOf[id] = 0
	switch {
	case batch < 0 || batch >= id:
		b.addMistake("%s names %d as its batch; a batch must come before its members", b.label(id), batch)
	case b.flags[batch]&flagBatch == 0:
		b.addMistake("%s names %s as its batch, but that node is a job, not a batch", b.label(id), b.label(batch))
	default:
		b.addMistake("%s is not in depth-first order: the members of %s must follow it directly", b.label(id), b.label(batch))
	}
	b.enterBatch(id, 0)
}

func (b *Builder) checkName(id int32, name string) {
	switch {
	case name == "":
		return
	case len(name) > b.limits.NameBytes:
		b.addMistake("the name of node %d has %d bytes; %d are allowed (%.40q...)", id, len(name), b.limits.NameBytes, name)
	case strings.IndexByte(name, '/') >= 0:
		b.addMistake("the name of node %d contains a slash: %q", id, name)
	}
	if first, taken := b.usedNames.add(b, id); taken {
		b.addMistake("nodes %d and %d of %s are both named %q", first, id, b.batchLabel(b.batchOf[id]), name)
	}
}

// batchLabel is label for a number that may be out of range.
func (b *Builder) batchLabel(batch int32) string {
	if batch <= 0 || int(batch) >= len(b.flags) {
		return b.label(0)
	}
	return b.label(batch)
}

func (b *Builder) checkTolerance(id int32, t Tolerance) {
	switch {
	case t.Count < 0:
		b.addMistake("the tolerance of %s is negative: %d", b.label(id), t.Count)
	case !(t.Percent >= 0 && t.Percent <= 100):
		b.addMistake("the tolerance of %s is %v percent; 0 to 100 are allowed", b.label(id), t.Percent)
	case t.Count > 0 && t.Percent > 0:
		b.addMistake("the tolerance of %s is both a count and a percentage; set only one of them", b.label(id))
	}
}

// Connect adds an edge. All nodes must have been added.
func (b *Builder) Connect(e Edge) {
	if !b.checkEdgeLimit(len(b.edgeParent) + 1) {
		return
	}
	nodes := int32(len(b.batchOf))
	p, c := int32(e.Parent), int32(e.Child)
	switch {
	case p < 0 || p >= nodes:
		b.addMistake("there is no node %d (edge from %d to %d)", p, p, c)
		return
	case c < 0 || c >= nodes:
		b.addMistake("there is no node %d (edge from %d to %d)", c, p, c)
		return
	case p == 0:
		b.addMistake("the workflow itself cannot be a parent (of %s)", b.label(c))
		return
	case c == 0:
		b.addMistake("the workflow itself cannot wait for its own node %s", b.label(p))
		return
	case !e.On.isCondition():
		b.addMistake("the edge from %s to %s has the invalid condition %d; a condition must be a sum of 1, 2, 4 and 8", b.label(p), b.label(c), uint8(e.On))
	}
	b.checkEdgeAvoidsPlaces(p, c)
	b.edgeParent = append(b.edgeParent, p)
	b.edgeChild = append(b.edgeChild, c)
	b.edgeOn = append(b.edgeOn, e.On)
}

// checkEdgeAvoidsPlaces is decider.checkEdgeAvoidsPlaces for a graph that is being built.
func (b *Builder) checkEdgeAvoidsPlaces(parent, child int32) {
	if !b.hasLimitedBatch {
		return
	}
	for inner := b.batchOf[child]; inner > 0; inner = b.batchOf[inner] {
		if b.flags[b.batchOf[inner]]&flagLimited != 0 && !b.isInside(parent, inner) {
			b.addMistake(edgeIntoPlaceFormat, b.label(child), b.label(parent), b.label(inner), b.label(b.batchOf[inner]))
			return
		}
	}
}

// isInside reports whether a node lies in a batch, at any depth.
func (b *Builder) isInside(node, batch int32) bool {
	for id := b.batchOf[node]; id >= batch; id = b.batchOf[id] {
		if id == batch {
			return true
		}
	}
	return false
}

// Finish checks what only the whole graph shows: the announced numbers of edges, duplicate edges
// and cycles. It returns a *CycleError, or up to 20 mistakes in one joined error.
func (b *Builder) Finish() error {
	b.closeOpenBatches()
	out := newAdjacency(b.edgeParent, b.edgeChild, len(b.batchOf))
	b.checkEdges(out)
	if len(b.mistakes) == 0 {
		if cycle := b.findCycle(out); cycle != nil {
			return cycle
		}
		return nil
	}
	if b.omittedMistakes > 0 {
		b.mistakes = append(b.mistakes, invalid("and %d more errors", b.omittedMistakes))
		b.omittedMistakes = 0
	}
	return errors.Join(b.mistakes...)
}

// closeOpenBatches ends the ranges of the batches that are still open at the last node.
func (b *Builder) closeOpenBatches() {
	for _, id := range b.openBatches {
		b.batches[b.batchIndex[id]].Hi = ID(len(b.batchOf) - 1)
	}
}

// Batches returns the root and all batches in ascending order, with their ranges and numbers of
// members. Call it after Finish.
func (b *Builder) Batches() []Node { return b.batches }

// Empty lists the batches that are released, but in which nothing has started: they have no members, or
// have yet to give out their places. Once written, they need a Settle event. The order is ascending.
func (b *Builder) Empty() []ID {
	var ids []ID
	for i := range b.batches {
		if n := &b.batches[i]; n.State == Released && (n.Total == 0 || n.NumQueued > 0) {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// Len returns the number of nodes, not counting the root.
func (b *Builder) Len() int { return len(b.batchOf) - 1 }

// Batch returns the batch that a node is in.
func (b *Builder) Batch(id ID) ID { return ID(b.batchOf[id]) }

// IsBatch reports whether a node is a batch.
func (b *Builder) IsBatch(id ID) bool { return b.flags[id]&flagBatch != 0 }

// Name returns the name of a node, which may be empty.
func (b *Builder) Name(id ID) string { return string(b.nameBytes(int32(id))) }

// Kind returns a number that is the same for all nodes of one kind.
func (b *Builder) Kind(id ID) int32 { return b.kindOf[id] }

// KindName returns the name of the kind for a number from Kind.
func (b *Builder) KindName(kind int32) string { return b.kinds[kind] }

// NumEdges returns the number of edges.
func (b *Builder) NumEdges() int { return len(b.edgeParent) }

// Edge returns the edge that was added as the i-th, counted from 0.
func (b *Builder) Edge(i int) Edge {
	return Edge{Parent: ID(b.edgeParent[i]), Child: ID(b.edgeChild[i]), On: b.edgeOn[i]}
}

// internKind returns the index of a kind in b.kinds, and adds the kind if it is new.
func (b *Builder) internKind(kind string) int32 {
	n, ok := b.kindIndex[kind]
	if !ok {
		kind = strings.Clone(kind)
		n = int32(len(b.kinds))
		b.kinds = append(b.kinds, kind)
		b.kindIndex[kind] = n
	}
	return n
}

// checkEdges compares the edges with what was announced and finds pairs of
// nodes that have more than one.
func (b *Builder) checkEdges(out adjacency) {
	parents := make([]int32, len(b.batchOf))
	for _, c := range b.edgeChild {
		parents[c]++
	}
	for _, c := range b.childrenOfExisting {
		parents[c]++
	}
	lastParent := make([]int32, len(b.batchOf)) // by child; 0 until an edge to it was seen
	for id := int32(1); int(id) < len(b.batchOf); id++ {
		if parents[id] != b.numParents[id] {
			b.addMistake("%s was declared with %d parents but has %d", b.label(id), b.numParents[id], parents[id])
		}
		children := out.of(id)
		if int32(len(children)) != b.numChildren[id] {
			b.addMistake("%s was declared with %d children but has %d", b.label(id), b.numChildren[id], len(children))
		}
		for _, c := range children {
			if lastParent[c] == id {
				b.addMistake("two edges from %s to %s; merge them into one edge with both conditions", b.label(id), b.label(c))
			}
			lastParent[c] = id
		}
	}
}

func (b *Builder) addMistake(format string, args ...any) {
	if len(b.mistakes) == maxMistakes {
		b.omittedMistakes++
		return
	}
	b.mistakes = append(b.mistakes, invalid(format, args...))
}

// label returns how an error message refers to a node: by its path and its number.
func (b *Builder) label(id int32) string {
	switch {
	case id == 0 && b.isAppended:
		return "the appended graph"
	case id == 0:
		return "the workflow"
	}
	word := "job "
	if b.flags[id]&flagBatch != 0 {
		word = "batch "
	}
	if path := b.path(id); path != "" {
		return word + path + " (node " + strconv.Itoa(int(id)) + ")"
	}
	return "node " + strconv.Itoa(int(id))
}

// path joins the names from the outermost batch to the node; nameless nodes are
// given as their numbers. It is empty if the node itself has no name.
func (b *Builder) path(id int32) string {
	if b.shortName(id) == "" {
		return ""
	}
	var parts []string
	for ; id > 0; id = b.batchOf[id] {
		part := b.shortName(id)
		if part == "" {
			part = strconv.Itoa(int(id))
		}
		parts = append(parts, part)
	}
	slices.Reverse(parts)
	return strings.Join(parts, "/")
}

// shortName returns the name of a node for an error message.
func (b *Builder) shortName(id int32) string {
	if id <= 0 || int(id) >= len(b.nameEnd) {
		return ""
	}
	name := b.nameBytes(id)
	return string(name[:min(len(name), maxNameBytesInError)])
}

// nameBytes returns the name of a node without copying it.
func (b *Builder) nameBytes(id int32) []byte { return b.names[b.nameEnd[id-1]:b.nameEnd[id]] }
