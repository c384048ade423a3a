package sdktest

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/heddle-io/heddle/dag"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/idempotency"
	"github.com/heddle-io/heddle/internal/rules/submission"
	heddle "github.com/heddle-io/heddle/sdk"
)

// partID names one part of an upload.
type partID struct {
	upload string
	number int32
}

// AppendPart stores some jobs of a large addition. They have no effect until a graph names their upload.
func (b backend) AppendPart(_ context.Context, part *heddlev1.AppendPartRequest) error {
	defer b.r.e.lock()()
	return b.r.storePart(part)
}

func (r *Run) storePart(part *heddlev1.AppendPartRequest) error {
	wire := &heddlev1.Graph{Nodes: part.GetNodes()}
	if _, err := r.graph(wire, dag.Root); err != nil {
		return err
	}
	if r.parts == nil {
		r.parts = map[partID][]*heddlev1.NodeSpec{}
	}
	r.parts[partID{part.GetUploadId(), part.GetPart()}] = part.GetNodes()
	return nil
}

// takeParts removes the parts that a graph names, and returns their jobs in order.
func (r *Run) takeParts(wire *heddlev1.Graph) ([]*heddlev1.NodeSpec, error) {
	var jobs []*heddlev1.NodeSpec
	for number := range wire.GetParts().GetCount() {
		id := partID{wire.GetParts().GetUploadId(), number}
		part, isStored := r.parts[id]
		if !isStored {
			return nil, fmt.Errorf("%w: %w", heddle.ErrInvalid, submission.MissingPartError(id.upload, number))
		}
		jobs = append(jobs, part...)
		delete(r.parts, id)
	}
	return jobs, nil
}

// announce checks the uploaded jobs of a graph, so that nothing can refuse them later, and announces them in the event that adds it.
func (r *Run) announce(event *dag.Event, wire *heddlev1.Graph, uploaded []*heddlev1.NodeSpec) error {
	if len(uploaded) == 0 {
		return nil
	}
	if len(r.jobs)-1+len(event.New)+len(uploaded) > dag.DefaultLimits.Nodes {
		return fmt.Errorf("%w: the workflow would have more than %d nodes", heddle.ErrInvalid, dag.DefaultLimits.Nodes)
	}
	check := submission.NewUploadCheck(keyNodes(wire), func(index int) bool { return event.New[index].IsBatch })
	for _, job := range keyNodes(&heddlev1.Graph{Nodes: uploaded}) {
		if _, err := check.AddJob(job.Container, job.Name, job.Identity()); err != nil {
			return fmt.Errorf("%w: %w", heddle.ErrInvalid, err)
		}
	}
	if err := check.CheckMembers(int32(event.Node), maps.Keys(r.names[event.Node])); err != nil {
		return fmt.Errorf("%w: %w", heddle.ErrInvalid, err)
	}
	event.Announce(check.Incoming)
	return nil
}

// joinUploaded lets the uploaded jobs join their batches, after the event that has announced them. keys are their
// idempotency keys, and adder is the job that adds them, as it was before that event. An engine does this in the background.
func (r *Run) joinUploaded(event *dag.Event, uploaded []*heddlev1.NodeSpec, keys []idempotency.Key, adder dag.Node) error {
	for len(uploaded) > 0 {
		container := uploaded[0].GetContainer()
		count := slices.IndexFunc(uploaded, func(job *heddlev1.NodeSpec) bool { return job.GetContainer() != container })
		if count < 0 {
			count = len(uploaded)
		}
		batch := event.Node
		if container < 0 {
			batch = event.New[-container-1].ID
		}
		wire := &heddlev1.Graph{Nodes: uploaded[:count]}
		for _, job := range wire.Nodes {
			job.Container = 0
			job.Cleanup = container == 0 && event.Force && adder.Cleanup && (!adder.Cancelled || adder.RetryOwed) // as dag.AddedBy decides for the graph
		}
		if err := r.arrive(batch, wire, keys[:count], adder.ID); err != nil {
			return err
		}
		uploaded = uploaded[count:]
		keys = keys[count:]
	}
	return nil
}

// arrive adds announced jobs to one batch.
func (r *Run) arrive(batch dag.ID, wire *heddlev1.Graph, keys []idempotency.Key, adder dag.ID) error {
	graph, err := r.graph(wire, batch)
	if err != nil {
		return err
	}
	first := dag.ID(len(r.jobs))
	nodes, _, err := graph.Grow(dag.Into{Batch: batch, First: first}, dag.Limits{})
	if err != nil {
		return err
	}
	r.recordAdded(wire, graph, keys, adder)
	_, err = r.apply(dag.Event{Kind: dag.Arrive, Node: batch, New: nodes, Adder: adder})
	return err
}
