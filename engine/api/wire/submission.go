package wire

import (
	"errors"
	"fmt"
	"math"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/submission"
)

// Submission converts one workflow of a unary request, whole. It may change
// the options in s.
func (l Limits) Submission(s *heddlev1.Submission) (model.Submission, error) {
	sub, d, err := l.convertHeader(s)
	if err != nil {
		return sub, err
	}
	switch work := s.GetWork().(type) {
	case *heddlev1.Submission_Job, *heddlev1.Submission_Flow:
		err = l.convertLoneJob(s, &d, &sub)
	case *heddlev1.Submission_Graph:
		err = Within("graph", l.convertGraph(work.Graph, &d, &sub))
	default:
		err = invalid("", "has no job, flow or graph; set one of them")
	}
	return sub, err
}

// Decode converts the encoded heddle.v1.Submission that a user's own
// transaction left in the inbox.
func (l Limits) Decode(body []byte) (model.Submission, error) {
	s, err := submission.Decode(body)
	if err != nil {
		return model.Submission{}, invalid("", "cannot be decoded as a submission: %v", err)
	}
	return l.Submission(s)
}

// convertHeader converts everything but the work.
func (l Limits) convertHeader(s *heddlev1.Submission) (model.Submission, jobDefaults, error) {
	if err := known(s); err != nil {
		return model.Submission{}, jobDefaults{}, err
	}
	id, err := NewID("id", s.GetId())
	if err != nil {
		return model.Submission{}, jobDefaults{}, err
	}
	sub := model.Submission{ID: id, Name: s.GetName(), Repeat: s.GetRepeat()}
	if err := checkName("name", s.GetName()); err != nil {
		return sub, jobDefaults{}, err
	}
	sub.Unique, err = convertUnique(s, id.String())
	if err != nil { // it takes its header out
		return sub, jobDefaults{}, err
	}
	d, err := newJobDefaults(s.GetHeaders())
	if err != nil {
		return sub, d, err
	}
	d.runAt, err = moment("run_at", s.GetRunAt())
	if err != nil {
		return sub, d, err
	}
	sub.Headers = d.encodedOptions
	sub.Tagged = len(s.GetTags()) > 0
	if sub.Tagged {
		if err := checkTags(s.GetTags()); err != nil {
			return sub, d, err
		}
		sub.Headers, err = optionsEncoding.Marshal(&heddlev1.JobOptions{Headers: s.GetHeaders(), Tags: s.GetTags()})
		if err != nil {
			return sub, d, wrapAsFieldError("tags", err)
		}
	}
	sub.Root, err = convertBatch(s.GetRoot())
	return sub, d, Within("root", err)
}

// convertLoneJob makes the workflow of a single job or flow.
func (l Limits) convertLoneJob(s *heddlev1.Submission, d *jobDefaults, sub *model.Submission) error {
	if s.GetName() != "" {
		return invalid("name", "%q is set, but only a graph has a name", s.GetName())
	}
	if proto.Size(s.GetRoot()) > 0 {
		return invalid("root", "is set, but only a graph has options of its own")
	}
	job := new(model.Job)
	convert, field := l.convertJob, "job"
	if s.GetFlow() != nil {
		convert, field = l.convertFlow, "flow"
	}
	spec := flow.Spec(s)
	if sub.Tagged && spec != nil {
		spec = proto.CloneOf(spec)
		proto.Merge(spec, &heddlev1.JobSpec{Options: &heddlev1.JobOptions{Tags: s.GetTags()}})
	}
	if err := convert(spec, d, job); err != nil {
		return Within(field, err)
	}
	sub.Lone, sub.Headers = true, nil
	sub.Nodes = []model.NewNode{{Job: job}}
	return nil
}

// convertGraph converts the nodes and edges of a new workflow.
func (l Limits) convertGraph(g *heddlev1.Graph, d *jobDefaults, sub *model.Submission) error {
	nodes, s, err := l.convertNodes(g, d, false)
	if err != nil {
		return err
	}
	edges := make([]dag.Edge, 0, len(g.GetEdges()))
	for i, e := range g.GetEdges() {
		x, err := convertEdge(e, 1, int32(len(nodes)))
		if err != nil {
			return withinItem("edges", i, err)
		}
		x.Parent, x.Child = dag.ID(s.numberOf[x.Parent]), dag.ID(s.numberOf[x.Child])
		edges = append(edges, x)
	}
	for i, spec := range g.GetNodes() {
		for j, p := range spec.GetAfter() {
			x, err := convertParentRef(p, s, nil)
			if err != nil {
				return withinItem("nodes", i, withinItem("after", j, err))
			}
			x.Child = dag.ID(s.numberOf[i+1])
			edges = append(edges, x)
		}
	}
	for _, x := range edges {
		nodes[x.Parent-1].Children++
		nodes[x.Child-1].Parents++
	}
	if err := validateGraph(sub.Root, nodes, edges); err != nil {
		return err
	}
	sub.Nodes, sub.Edges = nodes, edges
	return nil
}

// convertNodes converts the nodes of a graph into depth-first order. In a grown graph
// their containers are negative.
func (l Limits) convertNodes(g *heddlev1.Graph, d *jobDefaults, grown bool) ([]model.NewNode, *graphOrder, error) {
	if err := known(g); err != nil {
		return nil, nil, err
	}
	if err := l.CheckNodeCount(len(g.GetNodes())); err != nil {
		return nil, nil, err
	}
	s, err := orderNodes(g.GetNodes(), grown)
	if err != nil {
		return nil, nil, err
	}
	nodes := make([]model.NewNode, len(g.GetNodes()))
	jobs := make([]model.Job, len(g.GetNodes()))
	for i, given := range s.depthFirst {
		spec := g.GetNodes()[given-1]
		if err := l.convertNode(spec, d, &jobs[i], &nodes[i]); err != nil {
			return nil, nil, withinNode(int(given-1), spec, err)
		}
		container := s.numberOf[s.containerOf[given]]
		if grown {
			container = -container
		}
		nodes[i].Container = dag.ID(container)
	}
	return nodes, s, nil
}

// withinNode is withinItem for a node; it adds the name people gave it.
func withinNode(index int, spec *heddlev1.NodeSpec, err error) error {
	err = withinItem("nodes", index, err)
	var fe *FieldError
	if errors.As(err, &fe) && spec.GetName() != "" && len(spec.GetName()) <= maxTextBytes {
		fe.Problem += fmt.Sprintf(" (node %q)", spec.GetName())
	}
	return err
}

// convertParentRef converts a parent named by its path; the child is filled in by the
// caller. existing finds nodes outside the graph; nil: there are none.
func convertParentRef(p *heddlev1.ParentRef, s *graphOrder, existing func(path string) (dag.ID, error)) (dag.Edge, error) {
	on, err := convertOutcomes(p.GetOn())
	if err != nil {
		return dag.Edge{}, err
	}
	if g, ok := s.byPath[p.GetPath()]; ok {
		return dag.Edge{Parent: dag.ID(s.numberOf[g]), On: on}, nil
	}
	if err := checkRequiredText("path", p.GetPath(), maxPathBytes); err != nil {
		return dag.Edge{}, err
	}
	if existing == nil {
		return dag.Edge{}, invalid("path", "%q is not the path of a node of the graph", p.GetPath())
	}
	id, err := existing(p.GetPath())
	if err != nil {
		return dag.Edge{}, err
	}
	if id == dag.Root {
		return dag.Edge{}, invalid("path", "%q is the workflow itself, which no node can wait for", p.GetPath())
	}
	return dag.Edge{Parent: -id, On: on}, nil
}

// maxNodeNumber is the highest number a node can have.
const maxNodeNumber = math.MaxInt32

// CheckNodeCount refuses a graph that has too many nodes.
func (l Limits) CheckNodeCount(nodes int) error {
	if nodes > l.MaxNodes {
		return invalid("nodes", "%d nodes are over the limit of %d; divide the workflow, or start the engine with a larger --max-nodes", nodes, l.MaxNodes)
	}
	return nil
}
