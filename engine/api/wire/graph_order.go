package wire

import (
	"strconv"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

func itoa(n int32) string { return strconv.Itoa(int(n)) }

// maxPathBytes bounds the bytes of a path; what lies deeper has none.
const maxPathBytes = 16 * (maxTextBytes + 1)

// graphOrder is where the nodes of a graph belong. Nodes are named by their number
// in the order given, from 1; 0 is what encloses them all.
type graphOrder struct {
	containerOf []int32          // by given number
	byPath      map[string]int32 // of named nodes; nil if nothing is addressed by path
	depthFirst  []int32          // given numbers, depth first
	numberOf    []int32          // by given number: number in that order
}

// orderNodes finds the containers of the nodes and their depth-first order. In a
// grown graph containers by number are negative.
func orderNodes(nodes []*heddlev1.NodeSpec, grown bool) (*graphOrder, error) {
	s := &graphOrder{containerOf: make([]int32, len(nodes)+1)}
	byPath := false
	for i, n := range nodes {
		byPath = byPath || n.GetIn() != "" || len(n.GetAfter()) > 0
		c, err := containerNumber(n, int32(len(nodes)), grown)
		if err != nil {
			return nil, withinItem("nodes", i, err)
		}
		if c > 0 && nodes[c-1].GetBatch() == nil {
			return nil, withinItem("nodes", i, invalid("container", "%d is not a batch", n.GetContainer()))
		}
		s.containerOf[i+1] = c
	}
	if !byPath {
		return s, s.keepRequestOrder(nodes)
	}
	if err := s.resolvePaths(nodes); err != nil {
		return nil, err
	}
	return s, s.sortDepthFirst(nodes)
}

// containerNumber checks the number of a node's container.
func containerNumber(n *heddlev1.NodeSpec, count int32, grown bool) (int32, error) {
	c := n.GetContainer()
	if n.GetIn() != "" && c != 0 {
		return 0, invalid("in", "%q is set, but so is container, %d; set only one of them", n.GetIn(), c)
	}
	if grown {
		if c > 0 || c < -count {
			return 0, invalid("container", "%d is not a new batch (use -1 to -%d, or 0 for the batch that grows)", c, count)
		}
		return -c, nil
	}
	if c < 0 || c > count {
		return 0, invalid("container", "%d is not a node of the graph%s", c, describeRange(1, count))
	}
	return c, nil
}

// resolvePaths gives each named node its path and resolves containers by path.
func (s *graphOrder) resolvePaths(nodes []*heddlev1.NodeSpec) error {
	texts := make([]string, len(nodes)+1)
	known := make([]bool, len(nodes)+1)
	known[0] = true
	s.byPath = make(map[string]int32, len(nodes))
	var chain []int32
	for i := range nodes {
		chain = chain[:0]
		for g := int32(i + 1); !known[g]; g = s.containerOf[g] {
			if len(chain) == len(nodes) {
				return withinItem("nodes", i, invalid("container", "%d is inside itself", nodes[i].GetContainer()))
			}
			chain = append(chain, g)
			if nodes[g-1].GetIn() != "" {
				break
			}
		}
		for j := len(chain) - 1; j >= 0; j-- {
			g := chain[j]
			known[g] = true
			p := nodePath(nodes[g-1], texts[s.containerOf[g]], s.containerOf[g] == 0)
			texts[g] = p
			if _, twice := s.byPath[p]; p != "" && !twice {
				s.byPath[p] = g
			}
		}
	}
	for i, n := range nodes {
		if n.GetIn() == "" {
			continue
		}
		c, ok := s.byPath[n.GetIn()]
		if !ok {
			return withinItem("nodes", i, invalid("in", "%q is not the path of a batch of the graph", clipForError(n.GetIn())))
		}
		if nodes[c-1].GetBatch() == nil {
			return withinItem("nodes", i, invalid("in", "%q is a job, not a batch", n.GetIn()))
		}
		s.containerOf[i+1] = c
	}
	return nil
}

// keepRequestOrder keeps the order of the request, which must be depth first.
func (s *graphOrder) keepRequestOrder(nodes []*heddlev1.NodeSpec) error {
	var n openBatches
	s.depthFirst = make([]int32, len(nodes))
	s.numberOf = make([]int32, len(nodes)+1)
	for i, spec := range nodes {
		g := int32(i + 1)
		if !n.enter(g, s.containerOf[g], spec.GetBatch() != nil) {
			return withinItem("nodes", i, misplacedError(spec.GetContainer()))
		}
		s.depthFirst[i], s.numberOf[g] = g, g
	}
	return nil
}

// nodePath gives the path of a node; empty: it has none.
func nodePath(n *heddlev1.NodeSpec, container string, outermost bool) string {
	switch {
	case n.GetName() == "" || len(container)+len(n.GetIn())+len(n.GetName())+1 > maxPathBytes:
		return ""
	case n.GetIn() != "":
		return n.GetIn() + "/" + n.GetName()
	case outermost:
		return n.GetName()
	case container == "":
		return ""
	}
	return container + "/" + n.GetName()
}

// sortDepthFirst finds the depth-first order; siblings keep the order given.
func (s *graphOrder) sortDepthFirst(nodes []*heddlev1.NodeSpec) error {
	count := len(nodes)
	first, next := make([]int32, count+1), make([]int32, count+1)
	for g := int32(count); g > 0; g-- {
		c := s.containerOf[g]
		first[c], next[g] = g, first[c]
	}
	s.depthFirst = make([]int32, 0, count)
	s.numberOf = make([]int32, count+1)
	stack := []int32{first[0]}
	for len(stack) > 0 {
		g := stack[len(stack)-1]
		stack = stack[:len(stack)-1]
		if g == 0 {
			continue
		}
		s.depthFirst = append(s.depthFirst, g)
		s.numberOf[g] = int32(len(s.depthFirst))
		stack = append(stack, next[g], first[g])
	}
	for g := 1; g <= count && len(s.depthFirst) < count; g++ {
		if s.numberOf[g] == 0 {
			return withinItem("nodes", g-1, invalid("container", "%d is inside itself", nodes[g-1].GetContainer()))
		}
	}
	return nil
}

// openBatches follows the batches that enclose the present place of a depth-first
// list of nodes. The zero value stands in the root.
type openBatches struct {
	stack []int32 // numbers of the enclosing batches, outermost first; the root is left out
}

// enter places the node of that number into container and reports whether the
// list may go on there: only in a batch that is still open.
func (n *openBatches) enter(number, container int32, isBatch bool) bool {
	for len(n.stack) > 0 && n.stack[len(n.stack)-1] != container {
		n.stack = n.stack[:len(n.stack)-1]
	}
	if len(n.stack) == 0 && container != 0 {
		return false
	}
	if isBatch {
		n.stack = append(n.stack, number)
	}
	return true
}

// misplacedError says that the members of a batch do not follow it.
func misplacedError(container int32) error {
	return invalid("container", "%d does not contain this node: the members of a batch must follow it directly", container)
}
