package wire

import (
	"google.golang.org/protobuf/proto"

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
