package workfile

import (
	"errors"

	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// A job adds the graph of its file together with its success, so the graph exists once or not at all. But a request
// has a size limit. A larger graph is therefore added as its Frame, which has no rows and waits for one more job.
// That job adds the RowParts.

// wholeBytes is the size up to which a graph is added whole.
const wholeBytes = 2 << 20

// ErrTooLarge is the error of Whole for a graph that needs a Frame.
var ErrTooLarge = errors.New("the workflow graph is too large for one request")

// Whole returns the graph in the form in which a job adds it to its batch.
func (g *Graph) Whole() (*heddlev1.Graph, error) {
	whole, size := &heddlev1.Graph{}, 0
	err := g.eachNode(func(_ part, n *heddlev1.NodeSpec) error {
		size += proto.Size(n)
		if size > wholeBytes {
			return ErrTooLarge
		}
		n = proto.CloneOf(n)
		n.Container = -n.Container
		whole.Nodes = append(whole.Nodes, n)
		return nil
	})
	for _, e := range g.edges {
		whole.Edges = append(whole.Edges, &heddlev1.Edge{Parent: -e.GetParent(), Child: -e.GetChild(), On: e.GetOn()})
	}
	return whole, err
}

// Frame is Whole without the jobs of rows and the records of those that were left out. Nothing in it starts before
// the job that adds them has succeeded.
func (g *Graph) Frame(addsRows *heddlev1.NodeSpec) *heddlev1.Graph {
	const addsRowsNumber = -1
	frame := &heddlev1.Graph{Nodes: []*heddlev1.NodeSpec{addsRows}}
	link := func(parent, child int32, on uint32) {
		frame.Edges = append(frame.Edges, &heddlev1.Edge{Parent: parent, Child: child, On: on})
	}
	hasParent := map[int32]bool{}
	for _, e := range g.edges {
		hasParent[e.GetChild()] = true
	}
	inFrame := map[int32]int32{} // by the numbers in the whole graph
	var number int32
	for _, p := range g.parts {
		if p.node == nil {
			number += int32(p.count)
			continue
		}
		number++
		n := proto.CloneOf(p.node)
		n.Container = inFrame[n.GetContainer()]
		frame.Nodes = append(frame.Nodes, n)
		inFrame[number] = -int32(len(frame.Nodes))
		// A list that follows any outcome could start without its rows, so its first stage waits too.
		if p.node.GetContainer() == 0 && !hasParent[number] || p.firstStage {
			link(addsRowsNumber, inFrame[number], outcomes["succeeded"])
		}
	}
	for _, e := range g.edges {
		if inFrame[e.GetChild()] != 0 {
			link(inFrame[e.GetParent()], inFrame[e.GetChild()], e.GetOn())
		}
	}
	return frame
}

// RowParts calls put with the appends that fill the Frame. Each has a batch and a graph, and they must be made in this order.
func (g *Graph) RowParts(put func(*heddlev1.AppendRequest) error) error {
	var request *heddlev1.AppendRequest
	size := 0
	flush := func() error {
		full := request
		request, size = nil, 0
		if full == nil {
			return nil
		}
		return put(full)
	}
	err := g.eachNode(func(p part, n *heddlev1.NodeSpec) error {
		if p.node != nil {
			return flush()
		}
		if request == nil {
			request = &heddlev1.AppendRequest{Batch: p.path, Graph: &heddlev1.Graph{}}
		}
		n.Container, n.After = 0, p.after
		request.Graph.Nodes = append(request.Graph.Nodes, n)
		size += proto.Size(n)
		if size >= chunkBytes {
			return flush()
		}
		return nil
	})
	if err != nil {
		return err
	}
	return flush()
}
