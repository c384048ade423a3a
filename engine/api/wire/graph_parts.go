package wire

import (
	"slices"

	"github.com/google/uuid"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// maxJobsPerPart bounds the transaction in which the jobs of a part join their batches.
const maxJobsPerPart = 10_000

var errPartsOutsideAddition = Invalid("parts", "is set, but parts are only allowed in the graph of Append and in the then field of a report")

// Part checks and converts a part of a large addition.
func (l Limits) Part(m *heddlev1.AppendPartRequest) (model.Part, error) {
	id, err := WorkflowID("workflow_id", m.GetWorkflowId())
	if err != nil {
		return model.Part{}, err
	}
	upload, err := uploadID(m.GetUploadId())
	if err != nil {
		return model.Part{}, err
	}
	if m.GetPart() < 0 {
		return model.Part{}, Invalid("part", "%d is negative", m.GetPart())
	}
	if err := l.CheckNodeCount(int(m.GetPart()) + len(m.GetNodes())); err != nil { // each earlier part has at least one job
		return model.Part{}, err
	}
	specs := m.GetNodes()
	if len(specs) == 0 || len(specs) > maxJobsPerPart {
		return model.Part{}, Invalid("nodes", "has %d jobs; send 1 to %d in each part", len(specs), maxJobsPerPart)
	}
	part := model.Part{Workflow: id, Upload: upload, Number: m.GetPart(), Jobs: make([]model.NewNode, len(specs))}
	jobs := make([]model.Job, len(specs))
	var defaults jobDefaults
	for i, spec := range specs {
		if err := l.convertJobOfPart(spec, &defaults, &jobs[i], &part.Jobs[i]); err != nil {
			return model.Part{}, withinNode(i, spec, err)
		}
	}
	return part, nil
}

func (l Limits) convertJobOfPart(spec *heddlev1.NodeSpec, defaults *jobDefaults, job *model.Job, out *model.NewNode) error {
	hasEdges := len(spec.GetAfter()) > 0 || spec.GetJoin() != 0
	hasOptions := spec.GetHold() || spec.GetCleanup() || spec.GetProducer()
	switch {
	case spec.GetBatch() != nil || spec.GetWait() != nil || hasEdges || hasOptions:
		return Invalid("", "is a batch or a wait, or sets after, join, hold, cleanup or producer; an uploaded part can contain only plain jobs, so send this node in the main graph")
	case spec.GetIn() != "":
		return Invalid("in", "the path %q cannot be used in an uploaded part; set the container field to the batch's node number instead", clipForError(spec.GetIn()))
	case spec.GetContainer() > 0:
		return Invalid("container", "%d is positive; use 0 for the batch that you are appending to, or -1, -2 and so on for a new batch", spec.GetContainer())
	}
	if err := l.convertNode(spec, defaults, job, out); err != nil {
		return err
	}
	out.Container = dag.ID(spec.GetContainer())
	return nil
}

// convertParts converts the field parts of an appended graph. It returns nil if that is not set.
func convertParts(m *heddlev1.GraphParts, order *graphOrder) (*model.Parts, error) {
	if m == nil {
		return nil, nil
	}
	if err := CheckKnownFields(m); err != nil {
		return nil, err
	}
	upload, err := uploadID(m.GetUploadId())
	switch {
	case err != nil:
		return nil, err
	case m.GetCount() < 1:
		return nil, Invalid("count", "%d is not a valid number of parts; omit parts if there are none", m.GetCount())
	case !slices.IsSorted(order.depthFirst):
		return nil, Invalid("", "is set, but the nodes are not in depth-first order; list each batch's members directly after the batch")
	}
	return &model.Parts{Upload: upload, Count: m.GetCount()}, nil
}

func uploadID(text string) ([16]byte, error) {
	id, err := uuid.Parse(text)
	if err != nil {
		return id, Invalid("upload_id", "%q is not a UUID; make a new one for each graph", clipForError(text))
	}
	return id, nil
}
