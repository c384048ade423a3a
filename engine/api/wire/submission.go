package wire

import (
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/campaign/series"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/ability"
	"github.com/heddle-io/heddle/internal/rules/idempotency"
	"github.com/heddle-io/heddle/internal/rules/submission"
)

// Submission checks and converts a submission that has its job, flow or whole graph in it. It may
// change s, such as by adding the submission's headers to the options of its jobs.
func (l Limits) Submission(s *heddlev1.Submission) (model.Submission, error) {
	sub, defaults, err := l.convertHeader(s)
	if err != nil {
		return sub, err
	}
	switch work := s.GetWork().(type) {
	case *heddlev1.Submission_Job, *heddlev1.Submission_Flow:
		err = l.convertLoneJob(s, &defaults, &sub)
	case *heddlev1.Submission_Graph:
		err = Within("graph", l.convertGraph(work.Graph, &defaults, &sub))
	default:
		err = Invalid("", "has no job, flow or graph; set one of them")
	}
	return sub, err
}

// Decode is like Submission for an encoded heddle.v1.Submission, such as one that a user's own
// transaction has written to the inbox.
func (l Limits) Decode(body []byte) (model.Submission, error) {
	s, err := submission.Decode(body)
	if err != nil {
		return model.Submission{}, Invalid("", "cannot be decoded as a submission: %v", err)
	}
	return l.Submission(s)
}

// convertHeader converts all fields of a submission except its job, flow or graph. It also returns
// the settings that apply to all of its jobs.
func (l Limits) convertHeader(s *heddlev1.Submission) (model.Submission, jobDefaults, error) {
	if err := CheckKnownFields(s); err != nil {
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
	if err := l.ResolveUnique(s, heddlev1.OnConflict_ON_CONFLICT_RUN_AGAIN); err != nil {
		return sub, jobDefaults{}, err
	}
	// convertUnique removes a header that the jobs must not get, so it comes before newJobDefaults.
	sub.Unique, err = convertUnique(s, id.String())
	if err != nil {
		return sub, jobDefaults{}, err
	}
	if series.IsKey(s.GetUnique()) {
		root := idempotency.OfRow(s.GetUnique(), s.GetHeaders()[series.FreedHeader])
		sub.Origin.Key = &root
	}
	defaults, err := newJobDefaults(s.GetHeaders())
	if err != nil {
		return sub, defaults, err
	}
	defaults.runAt, err = Timestamp("run_at", s.GetRunAt())
	if err != nil {
		return sub, defaults, err
	}
	sub.Headers = defaults.encodedOptions
	if len(s.GetTags()) > 0 {
		if err := checkTags(s.GetTags()); err != nil {
			return sub, defaults, err
		}
		sub.Headers, err = optionsEncoding.Marshal(&heddlev1.JobOptions{Headers: s.GetHeaders(), Tags: s.GetTags()})
		if err != nil {
			return sub, defaults, wrapAsFieldError("tags", err)
		}
	}
	defaults.tenant = s.GetTenant()
	if defaults.tenant != "" {
		if err := l.checkWorkflowTenant(defaults.tenant); err != nil {
			return sub, defaults, err
		}
		sub.Headers = protowire.AppendTag(slices.Clone(sub.Headers), model.TenantField, protowire.BytesType) // the jobs share the original
		sub.Headers = protowire.AppendString(sub.Headers, defaults.tenant)
	}
	sub.Root, err = convertBatch(s.GetRoot())
	if sub.Root.FailFast || sub.Root.Concurrency != 0 {
		err = Invalid("", "fail_fast or concurrency is set, but only a batch inside the workflow can have them; put the jobs in a batch")
	}
	return sub, defaults, Within("root", err)
}

// checkWorkflowTenant checks the tenant of a submission, and that no leader would add jobs without it.
func (l Limits) checkWorkflowTenant(tenant string) error {
	if _, err := packKey(nil, tenant); err != nil {
		return err
	}
	if l.HasLevel != nil && !l.HasLevel(ability.WorkflowTenants) {
		return Invalid("tenant", "%q is set, but some engines run an earlier release, which has no workflow tenants; finish the upgrade, or set the tenant of each job", tenant)
	}
	return nil
}

// convertLoneJob converts a submission of a single job or flow, which becomes the only node of sub.
// A lone job has no workflow row, so the headers and tags of the submission go into its own options.
func (l Limits) convertLoneJob(s *heddlev1.Submission, defaults *jobDefaults, sub *model.Submission) error {
	if s.GetName() != "" {
		return Invalid("name", "%q is set, but only a graph has a name", s.GetName())
	}
	if proto.Size(s.GetRoot()) > 0 {
		return Invalid("root", "is set, but only a graph has workflow-level options")
	}
	job := new(model.Job)
	convert, field := l.convertJob, "job"
	if s.GetFlow() != nil {
		convert, field = l.convertFlow, "flow"
	}
	spec := flow.Spec(s)
	if len(s.GetTags()) > 0 && spec != nil {
		spec = proto.CloneOf(spec)
		proto.Merge(spec, &heddlev1.JobSpec{Options: &heddlev1.JobOptions{Tags: s.GetTags()}})
	}
	if err := convert(spec, defaults, job); err != nil {
		return Within(field, err)
	}
	sub.Lone = true
	sub.Headers = nil
	sub.Nodes = []model.NewNode{{Job: job}}
	return nil
}
