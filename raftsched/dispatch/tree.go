package dispatch

import (
	"cmp"
	"math/bits"
	"slices"
)

// treeNode is a node of the tree that finds the next job of one route and priority. The leaves are the
// streams. Above them are the tenants and the limited resources that they use, the most widely used on top.
//
// Each node keeps its visible children in a heap. A child is hidden if its resource is full, or if no stream
// below it has a job to offer. So the first child of the root leads to the next job. When a resource
// is no longer full, showing one node again shows all streams below it. DESIGN.md has a picture.
type treeNode struct {
	parent       *treeNode
	limiter      *limiter // hides the node while it is full; may be nil
	share        *share   // that of the node's tenant, or of a leaf's key; may be nil
	priority     int16
	withinTenant bool // all streams below belong to one tenant

	firstStream *stream     // the stream below whose job is next, or nil
	rank        rank        // that of firstStream, as of the last call of propagate
	heap        []*treeNode // the visible children, by rank
	heapIndex   int         // in parent.heap, or notInHeap

	innerChildren map[branch]*treeNode
	numChildren   int // inner ones and leaves, whether visible or not
	limiterIndex  int // in limiter.nodes
	shareIndex    int // in share.nodes
}

// notInHeap is the heapIndex of a hidden node.
const notInHeap = -1

// branch identifies a child of a node by its limiter and its share. One of them may be nil.
type branch struct {
	limiter *limiter
	share   *share
}

// rank is a stream's position in the order. Nodes keep copies of it, because a heap can only
// be repaired if its elements change one at a time.
type rank struct {
	shares [2]shareRank // those of lane.shares
	pos    Cursor       // of its first row
}

// currentRank returns the rank of a stream that has rows.
func (s *stream) currentRank() rank {
	r := rank{pos: s.window.front().pos}
	if s.route.queue.shared {
		for i, sh := range s.lane.shares {
			if sh != nil {
				r.shares[i] = sh.rank
			}
		}
	}
	return r
}

// acrossTenants is the argument of precedes for streams that may belong to different tenants.
const acrossTenants = false

// precedes reports whether r comes before other. Within a tenant it ignores the tenant's rank,
// since the copies of that may differ in age.
func (r *rank) precedes(other *rank, withinTenant bool) bool {
	if !withinTenant && r.shares[0] != other.shares[0] {
		return r.shares[0].precedes(other.shares[0])
	}
	if r.shares[1] != other.shares[1] {
		return r.shares[1].precedes(other.shares[1])
	}
	return r.pos.Compare(other.pos) < 0
}

// addToTree adds a stream to the tree of its route and priority, as a hidden leaf.
func (d *Dispatcher) addToTree(s *stream) {
	ln := s.lane
	leaf := branch{limiter: ln.keyLimiter, share: ln.shares[0]}
	path := make([]branch, 0, 4)
	if hasTenant := ln.shares[1] != nil; hasTenant {
		leaf.share = ln.shares[1]
		path = append(path, branch{limiter: ln.tenantLimiter, share: ln.shares[0]})
	}
	for _, lim := range ln.otherLimiters {
		path = append(path, branch{limiter: lim})
	}
	slices.SortStableFunc(path, func(a, b branch) int { return cmp.Compare(b.popularity(), a.popularity()) })

	parent := s.route.roots[s.levelIndex]
	for _, b := range path {
		parent = parent.childFor(b)
	}
	s.leaf = treeNode{parent: parent, priority: parent.priority, heapIndex: notInHeap}
	s.leaf.register(leaf)
	parent.numChildren++
	if len(ln.limiters) > 1 {
		d.reservations.addCandidate(s)
	}
}

// popularity says roughly how many lanes use a branch: it rises by one for four times as many.
func (b branch) popularity() int {
	if b.limiter != nil {
		return bits.Len(uint(b.limiter.numLanes)) / 2
	}
	return bits.Len(uint(b.share.numLanes)) / 2
}

// childFor returns the inner child of n for a branch, which it creates if there is none.
func (n *treeNode) childFor(b branch) *treeNode {
	child := n.innerChildren[b]
	if child == nil {
		child = &treeNode{parent: n, priority: n.priority, withinTenant: n.withinTenant || b.share != nil, heapIndex: notInHeap}
		child.register(b)
		if n.innerChildren == nil {
			n.innerChildren = map[branch]*treeNode{}
		}
		n.innerChildren[b] = child
		n.numChildren++
	}
	return child
}

// register gives a node its limiter and its share, and lists it with them, so that their changes reach it.
func (n *treeNode) register(b branch) {
	n.limiter = b.limiter
	n.share = b.share
	if n.limiter != nil {
		n.limiterIndex = len(n.limiter.treeNodes)
		n.limiter.treeNodes = append(n.limiter.treeNodes, n)
	}
	if n.share != nil {
		n.shareIndex = len(n.share.nodes)
		n.share.nodes = append(n.share.nodes, n)
	}
}

// unregister takes a node out of the lists of its limiter and its share.
func (n *treeNode) unregister() {
	if n.limiter != nil {
		moved := swapRemove(&n.limiter.treeNodes, n.limiterIndex)
		moved.limiterIndex = n.limiterIndex
	}
	if n.share != nil {
		moved := swapRemove(&n.share.nodes, n.shareIndex)
		moved.shareIndex = n.shareIndex
	}
}

// removeFromTree takes a stream out of its tree, with the inner nodes that lead to no other stream.
func (d *Dispatcher) removeFromTree(s *stream) {
	s.leaf.firstStream = nil
	s.leaf.propagate()
	s.leaf.unregister()
	n := s.leaf.parent
	n.numChildren--
	for n.numChildren == 0 && n.parent != nil {
		n.unregister()
		delete(n.parent.innerChildren, branch{limiter: n.limiter, share: n.share})
		n = n.parent
		n.numChildren--
	}
	s.leaf = treeNode{heapIndex: notInHeap}
	if s.contention.isCandidate {
		d.reservations.removeCandidate(s)
	}
}

// updateLeaf shows a stream in its tree, at the rank of its first row, or hides it if no row is due.
func (s *stream) updateLeaf() {
	s.leaf.firstStream = nil
	if s.hasDueRow {
		s.leaf.firstStream = s
	}
	s.leaf.propagate()
}

func propagateAll(nodes []*treeNode) {
	for _, n := range nodes {
		n.propagate()
	}
}

// propagate must be called when a node's first stream, rank or limiter has changed. It shows, moves or
// hides the node in its parent's heap, and goes on upwards as long as the change concerns a first child.
func (n *treeNode) propagate() {
	for ; n.parent != nil; n = n.parent {
		parent := n.parent
		visible := n.firstStream != nil && (n.limiter == nil || !n.limiter.isFullFor(n.priority))
		wasVisible := n.heapIndex != notInHeap
		wasFirst := parent.hasFirstChild(n)
		switch {
		case visible:
			n.rank = n.firstStream.currentRank()
			if !wasVisible {
				n.heapIndex = len(parent.heap)
				parent.heap = append(parent.heap, n)
			}
			parent.fixHeap(n.heapIndex)
		case wasVisible:
			parent.removeFromHeap(n)
		default:
			return
		}
		if !wasFirst && !parent.hasFirstChild(n) {
			return
		}
		parent.firstStream = nil
		if len(parent.heap) > 0 {
			parent.firstStream = parent.heap[0].firstStream
		}
	}
}

func (n *treeNode) hasFirstChild(child *treeNode) bool { return len(n.heap) > 0 && n.heap[0] == child }

func (n *treeNode) removeFromHeap(child *treeNode) {
	i, last := child.heapIndex, len(n.heap)-1
	n.swapInHeap(i, last)
	n.heap[last] = nil
	n.heap = n.heap[:last]
	child.heapIndex = notInHeap
	if i < last {
		n.fixHeap(i)
	}
}

func (n *treeNode) swapInHeap(i, j int) {
	h := n.heap
	h[i], h[j] = h[j], h[i]
	h[i].heapIndex = i
	h[j].heapIndex = j
}

// fixHeap moves element i of n.heap up or down until the heap is in order.
func (n *treeNode) fixHeap(i int) {
	h := n.heap
	for i > 0 && h[i].rank.precedes(&h[(i-1)/2].rank, n.withinTenant) {
		n.swapInHeap(i, (i-1)/2)
		i = (i - 1) / 2
	}
	for {
		child := 2*i + 1
		if child >= len(h) {
			return
		}
		if right := child + 1; right < len(h) && h[right].rank.precedes(&h[child].rank, n.withinTenant) {
			child = right
		}
		if !h[child].rank.precedes(&h[i].rank, n.withinTenant) {
			return
		}
		n.swapInHeap(i, child)
		i = child
	}
}
