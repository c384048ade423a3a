package wire

import (
	"slices"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// maxPathBytes bounds the length of a path. A node that is nested deeper cannot be named by a path.
const maxPathBytes = 16 * (maxTextBytes + 1)

// graphOrder has the depth-first order of the nodes of a request, in which the members of each batch
// follow it directly. The engine numbers the nodes in that order.
//
// A position is where a node stands in the request, and a number is where it stands in depth-first
// order. Both count from 1, and 0 is the root, which contains all nodes.
type graphOrder struct {
	containerOf []int32          // from the position of a node to that of its batch
	numberOf    []int32          // from the position of a node to its number
	depthFirst  []int32          // the positions, sorted by number
	byPath      map[string]int32 // from a path to a position; nil if the request uses no paths
}

// orderNodes finds the batch of each node, and the depth-first order. A request that names nodes only
// by number must be in that order already. One that uses paths may list its nodes in any order.
func orderNodes(nodes []*heddlev1.NodeSpec, kind graphKind) (*graphOrder, error) {
	order := &graphOrder{containerOf: make([]int32, len(nodes)+1)}
	usesPaths := false
	for i, spec := range nodes {
		usesPaths = usesPaths || spec.GetIn() != "" || len(spec.GetAfter()) > 0
		container, err := containerPosition(spec, int32(len(nodes)), kind)
		if err != nil {
			return nil, withinItem("nodes", i, err)
		}
		if container > 0 && nodes[container-1].GetBatch() == nil {
			return nil, withinItem("nodes", i, Invalid("container", "%d is not a batch", spec.GetContainer()))
		}
		order.containerOf[i+1] = container
	}
	if !usesPaths {
		return order, order.keepRequestOrder(nodes)
	}
	if err := order.indexPaths(nodes); err != nil {
		return nil, err
	}
	if err := order.resolveContainerPaths(nodes); err != nil {
		return nil, err
	}
	return order, order.sortDepthFirst(nodes)
}

// containerPosition checks the field container of a node, and returns the position that it names.
func containerPosition(spec *heddlev1.NodeSpec, nodeCount int32, kind graphKind) (int32, error) {
	container := spec.GetContainer()
	if spec.GetIn() != "" && container != 0 {
		return 0, Invalid("in", "%q cannot be combined with container %d; set only one of them", spec.GetIn(), container)
	}
	if kind == appendedGraph {
		if container > 0 || container < -nodeCount {
			return 0, Invalid("container", "%d is not a new batch (use -1 to -%d, or 0 for the batch that you are appending to)", container, nodeCount)
		}
		return -container, nil
	}
	if container < 0 || container > nodeCount {
		return 0, Invalid("container", "%d is not a node of the graph%s", container, describeRange(1, nodeCount))
	}
	return container, nil
}

// keepRequestOrder checks that the request is in depth-first order, and gives each node its position as its number.
func (o *graphOrder) keepRequestOrder(nodes []*heddlev1.NodeSpec) error {
	var open openBatches
	o.depthFirst = make([]int32, len(nodes))
	o.numberOf = make([]int32, len(nodes)+1)
	for i, spec := range nodes {
		position := int32(i + 1)
		if !open.enter(position, o.containerOf[position], spec.GetBatch() != nil) {
			return withinItem("nodes", i, misplacedError(spec.GetContainer()))
		}
		o.depthFirst[i] = position
		o.numberOf[position] = position
	}
	return nil
}

// indexPaths fills in byPath. If two nodes have the same path, it keeps the one that it reaches first.
func (o *graphOrder) indexPaths(nodes []*heddlev1.NodeSpec) error {
	pathOf := make([]string, len(nodes)+1) // by position, as is isIndexed
	isIndexed := make([]bool, len(nodes)+1)
	isIndexed[0] = true
	o.byPath = make(map[string]int32, len(nodes))
	var pending []int32
	for i := range nodes {
		// The path of a node needs that of its batch, which may come later in the request. So
		// collect the node and the batches around it, up to one whose path is known.
		pending = pending[:0]
		for position := int32(i + 1); !isIndexed[position]; position = o.containerOf[position] {
			if len(pending) == len(nodes) {
				return withinItem("nodes", i, Invalid("container", "%d is inside itself", nodes[i].GetContainer()))
			}
			pending = append(pending, position)
			if nodes[position-1].GetIn() != "" {
				break // the field in spells out the path of this node's batch
			}
		}
		// Then compute their paths, from the outermost inwards.
		for _, position := range slices.Backward(pending) {
			container := o.containerOf[position]
			path := nodePath(nodes[position-1], pathOf[container], container == 0)
			pathOf[position] = path
			isIndexed[position] = true
			if _, isTaken := o.byPath[path]; path != "" && !isTaken {
				o.byPath[path] = position
			}
		}
	}
	return nil
}

// nodePath returns the path of a node. It returns "" if the node has none, because the node or a batch
// around it has no name, or because the path would be too long.
func nodePath(spec *heddlev1.NodeSpec, containerPath string, isInRoot bool) string {
	switch {
	case spec.GetName() == "" || len(containerPath)+len(spec.GetIn())+len(spec.GetName())+1 > maxPathBytes:
		return ""
	case spec.GetIn() != "":
		return spec.GetIn() + "/" + spec.GetName()
	case isInRoot:
		return spec.GetName()
	case containerPath == "":
		return ""
	}
	return containerPath + "/" + spec.GetName()
}

// resolveContainerPaths fills in containerOf for the nodes that name their batch by its path, in the field in.
func (o *graphOrder) resolveContainerPaths(nodes []*heddlev1.NodeSpec) error {
	for i, spec := range nodes {
		if spec.GetIn() == "" {
			continue
		}
		container, ok := o.byPath[spec.GetIn()]
		if !ok {
			return withinItem("nodes", i, Invalid("in", "%q is not the path of a batch of the graph", clipForError(spec.GetIn())))
		}
		if nodes[container-1].GetBatch() == nil {
			return withinItem("nodes", i, Invalid("in", "%q is a job, not a batch", spec.GetIn()))
		}
		o.containerOf[i+1] = container
	}
	return nil
}

// sortDepthFirst fills in depthFirst and numberOf. The members of a batch keep the order of the request.
func (o *graphOrder) sortDepthFirst(nodes []*heddlev1.NodeSpec) error {
	count := len(nodes)
	// The members of each batch form a linked list of positions, which ends with 0.
	firstMember := make([]int32, count+1)
	nextSibling := make([]int32, count+1)
	for position := int32(count); position > 0; position-- {
		container := o.containerOf[position]
		nextSibling[position] = firstMember[container]
		firstMember[container] = position
	}
	o.depthFirst = make([]int32, 0, count)
	o.numberOf = make([]int32, count+1)
	stack := []int32{firstMember[0]}
	for len(stack) > 0 {
		position := stack[len(stack)-1]
		stack = stack[:len(stack)-1]
		if position == 0 {
			continue
		}
		o.depthFirst = append(o.depthFirst, position)
		o.numberOf[position] = int32(len(o.depthFirst))
		stack = append(stack, nextSibling[position], firstMember[position])
	}
	// The walk from the root misses a node only if batches around it contain each other.
	for position := 1; position <= count && len(o.depthFirst) < count; position++ {
		if o.numberOf[position] == 0 {
			return withinItem("nodes", position-1, Invalid("container", "%d is inside itself", nodes[position-1].GetContainer()))
		}
	}
	return nil
}

// openBatches checks that a list of nodes is in depth-first order, one node at a time. It has the
// batches that can still get members: those around the last node, and that node if it is a batch.
// The zero value is ready for the first node.
type openBatches struct {
	stack []int32 // the numbers of those batches, the outermost first, without the root
}

// enter adds the next node, which closes all batches inside its container. It reports false if the
// container is not open, so that the node is out of order.
func (b *openBatches) enter(number, container int32, isBatch bool) bool {
	for len(b.stack) > 0 && b.stack[len(b.stack)-1] != container {
		b.stack = b.stack[:len(b.stack)-1]
	}
	if len(b.stack) == 0 && container != 0 {
		return false
	}
	if isBatch {
		b.stack = append(b.stack, number)
	}
	return true
}

// misplacedError returns the error for a node that is not in depth-first order.
func misplacedError(container int32) error {
	return Invalid("container", "%d is not a batch that can contain a node at this position: list each batch's members directly after the batch", container)
}
