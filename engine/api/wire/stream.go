package wire

import (
	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// SubmissionDecoder converts a workflow that arrives in chunks: first all nodes in depth-first order,
// then all edges. It checks each chunk by itself, and keeps none of them. So it is up to the store to
// check the graph as a whole, and that each node has as many edges as it announces. A decoder is not
// safe for concurrent use.
type SubmissionDecoder struct {
	limits      Limits
	defaults    jobDefaults
	openBatches openBatches
	nodeCount   int
	edgeCount   int
}

// DecodeSubmission converts the first message of a stream, which is a submission without nodes. It
// returns the decoder for the chunks that follow.
func (l Limits) DecodeSubmission(header *heddlev1.Submission) (*SubmissionDecoder, model.Submission, error) {
	sub, defaults, err := l.convertHeader(header)
	if err != nil {
		return nil, sub, err
	}
	if header.GetWork() != nil {
		return nil, sub, Invalid("", "has a job or a graph; in a stream, send the graph in the chunks that follow")
	}
	return &SubmissionDecoder{limits: l, defaults: defaults}, sub, nil
}

// Nodes returns how many nodes have been converted so far.
func (d *SubmissionDecoder) Nodes() int { return d.nodeCount }

// Chunk converts the next chunk. In its errors, the indexes of nodes and edges count from the
// beginning of the stream.
func (d *SubmissionDecoder) Chunk(graph *heddlev1.Graph) (*model.Chunk, error) {
	if graph.GetParts() != nil {
		return nil, errPartsOutsideAddition
	}
	nodes, err := d.addNodes(graph.GetNodes())
	if err != nil {
		return nil, err
	}
	edges := make([]dag.Edge, len(graph.GetEdges()))
	for i, e := range graph.GetEdges() {
		edges[i], err = convertEdge(e, 1, int32(d.nodeCount))
		if err != nil {
			return nil, withinItem("edges", d.edgeCount, err)
		}
		d.edgeCount++
	}
	return &model.Chunk{Nodes: nodes, Edges: edges}, nil
}

// addNodes converts the nodes of a chunk.
func (d *SubmissionDecoder) addNodes(specs []*heddlev1.NodeSpec) ([]model.NewNode, error) {
	if len(specs) == 0 {
		return nil, nil
	}
	if d.edgeCount > 0 {
		return nil, withinItem("nodes", d.nodeCount, Invalid("", "comes after the first edge; send all nodes first"))
	}
	if err := d.limits.CheckNodeCount(d.nodeCount + len(specs)); err != nil {
		return nil, err
	}
	nodes := make([]model.NewNode, len(specs))
	jobs := make([]model.Job, len(specs))
	for i, spec := range specs {
		if err := d.addNode(spec, &jobs[i], &nodes[i]); err != nil {
			return nil, withinNode(d.nodeCount, spec, err)
		}
		d.nodeCount++
	}
	return nodes, nil
}

// addNode converts the next node, and checks that it continues the depth-first order.
func (d *SubmissionDecoder) addNode(spec *heddlev1.NodeSpec, job *model.Job, out *model.NewNode) error {
	if spec.GetIn() != "" {
		return Invalid("in", "the path %q cannot be used in a streamed submission; set the container field to the batch's node number instead", clipForError(spec.GetIn()))
	}
	if len(spec.GetAfter()) > 0 {
		return Invalid("after", "cannot be used in a streamed submission; send the dependencies as edges instead")
	}
	if spec.GetParents() < 0 {
		return Invalid("parents", "%d is negative", spec.GetParents())
	}
	if spec.GetChildren() < 0 {
		return Invalid("children", "%d is negative", spec.GetChildren())
	}
	// Each edge of a node leads to a different node, so too many edges already prove too many nodes.
	if err := d.limits.CheckNodeCount(1 + int(max(spec.GetParents(), spec.GetChildren()))); err != nil {
		return err
	}
	number := int32(d.nodeCount + 1)
	container := spec.GetContainer()
	if container < 0 || container >= number || !d.openBatches.enter(number, container, spec.GetBatch() != nil) {
		return misplacedError(container)
	}
	if err := d.limits.convertNode(spec, &d.defaults, job, out); err != nil {
		return err
	}
	out.Container = dag.ID(container)
	out.Parents = spec.GetParents()
	out.Children = spec.GetChildren()
	return nil
}
