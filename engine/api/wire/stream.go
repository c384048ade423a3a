package wire

import (
	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// SubmissionDecoder converts a workflow that arrives in parts: nodes first, depth first,
// then edges. It checks each part by itself; whether the whole graph is sound,
// and has the edges that its nodes announce, is for whoever writes it. It keeps
// only counters and the batches that enclose the present place, and is for one
// goroutine.
type SubmissionDecoder struct {
	limits      Limits
	defaults    jobDefaults
	openBatches openBatches
	nodeCount   int
	edgeCount   int
}

// DecodeSubmission begins with the header, which holds no work.
func (l Limits) DecodeSubmission(header *heddlev1.Submission) (*SubmissionDecoder, model.Submission, error) {
	sub, d, err := l.convertHeader(header)
	if err != nil {
		return nil, sub, err
	}
	if header.GetWork() != nil {
		return nil, sub, invalid("", "has a job or a graph; in a stream, send the graph in the chunks that follow")
	}
	return &SubmissionDecoder{limits: l, defaults: d}, sub, nil
}

// Nodes is the number of nodes so far.
func (d *SubmissionDecoder) Nodes() int { return d.nodeCount }

// Chunk converts the next part. Errors count nodes and edges over the whole
// stream.
func (d *SubmissionDecoder) Chunk(g *heddlev1.Graph) (*model.Chunk, error) {
	nodes, err := d.addNodes(g.GetNodes())
	if err != nil {
		return nil, err
	}
	edges := make([]dag.Edge, len(g.GetEdges()))
	for i, e := range g.GetEdges() {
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
		return nil, withinItem("nodes", d.nodeCount, invalid("", "comes after the first edge; send all nodes first"))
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

// addNode converts one node and its place.
func (d *SubmissionDecoder) addNode(spec *heddlev1.NodeSpec, job *model.Job, out *model.NewNode) error {
	if spec.GetIn() != "" {
		return invalid("in", "%q is set; in a stream, set container to the number of the batch instead", clipForError(spec.GetIn()))
	}
	if len(spec.GetAfter()) > 0 {
		return invalid("after", "is set; in a stream, send edges instead")
	}
	if spec.GetParents() < 0 {
		return invalid("parents", "%d is negative", spec.GetParents())
	}
	if spec.GetChildren() < 0 {
		return invalid("children", "%d is negative", spec.GetChildren())
	}
	// Each edge of a node leads to another one.
	if err := d.limits.CheckNodeCount(1 + int(max(spec.GetParents(), spec.GetChildren()))); err != nil {
		return err
	}
	number, container := int32(d.nodeCount+1), spec.GetContainer()
	if container < 0 || container >= number || !d.openBatches.enter(number, container, spec.GetBatch() != nil) {
		return misplacedError(container)
	}
	if err := d.limits.convertNode(spec, &d.defaults, job, out); err != nil {
		return err
	}
	out.Container, out.Parents, out.Children = dag.ID(container), spec.GetParents(), spec.GetChildren()
	return nil
}
