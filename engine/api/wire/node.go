package wire

import (
	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// convertNode checks a node and writes it to out, except for its container and its edges. Unless the
// node is a batch, out.Job is set to job. The caller provides that, so that the jobs of a graph can
// share one allocation.
func (l Limits) convertNode(spec *heddlev1.NodeSpec, defaults *jobDefaults, job *model.Job, out *model.NewNode) error {
	if err := CheckKnownFields(spec); err != nil {
		return err
	}
	if err := checkName("name", spec.GetName()); err != nil {
		return err
	}
	if spec.GetJoin() < 0 {
		return Invalid("join", "%d is negative", spec.GetJoin())
	}
	*out = model.NewNode{Name: spec.GetName(), Join: spec.GetJoin(), Hold: spec.GetHold(), Cleanup: spec.GetCleanup(), Producer: spec.GetProducer()}
	switch work := spec.GetNode().(type) {
	case *heddlev1.NodeSpec_Job:
		out.Job = job
		return Within("job", l.convertJob(work.Job, defaults, job))
	case *heddlev1.NodeSpec_Flow:
		out.Job = job
		return Within("flow", l.convertFlow(work.Flow, defaults, job))
	case *heddlev1.NodeSpec_Batch:
		batch, err := convertBatch(work.Batch)
		out.Batch = &batch
		return Within("batch", err)
	case *heddlev1.NodeSpec_Wait:
		out.Job = job
		return Within("wait", convertWait(work.Wait, defaults, job))
	}
	return Invalid("", "has no job, flow, batch or wait; set one of them")
}

// convertBatch checks and converts the options of a batch.
func convertBatch(spec *heddlev1.BatchSpec) (model.NewBatch, error) {
	if err := CheckKnownFields(spec); err != nil {
		return model.NewBatch{}, err
	}
	if spec.GetToleranceCount() < 0 {
		return model.NewBatch{}, Invalid("tolerance_count", "%d is negative", spec.GetToleranceCount())
	}
	if err := checkFloatRange("tolerance_percent", spec.GetTolerancePercent(), 100); err != nil {
		return model.NewBatch{}, err
	}
	if spec.GetToleranceCount() > 0 && spec.GetTolerancePercent() > 0 {
		return model.NewBatch{}, Invalid("tolerance_percent", "%v cannot be combined with tolerance_count %d; set only one of them",
			spec.GetTolerancePercent(), spec.GetToleranceCount())
	}
	if err := Between("priority", spec.GetPriority(), 0, 4); err != nil {
		return model.NewBatch{}, err
	}
	if spec.GetConcurrency() < 0 {
		return model.NewBatch{}, Invalid("concurrency", "%d is negative; for no limit, omit it", spec.GetConcurrency())
	}
	return model.NewBatch{
		FailFast: spec.GetFailFast(), Concurrency: spec.GetConcurrency(),
		Tolerance: dag.Tolerance{Count: spec.GetToleranceCount(), Percent: spec.GetTolerancePercent()},
		Open:      spec.GetOpen(),
		Priority:  int16(spec.GetPriority()),
	}, nil
}
