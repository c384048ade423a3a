package wire

import (
	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// convertNode converts one node but for its container and its edges. job is where a
// job is put, so that many nodes can share one allocation.
func (l Limits) convertNode(spec *heddlev1.NodeSpec, d *jobDefaults, job *model.Job, out *model.NewNode) error {
	if err := known(spec); err != nil {
		return err
	}
	if err := checkName("name", spec.GetName()); err != nil {
		return err
	}
	if spec.GetJoin() < 0 {
		return invalid("join", "%d is negative", spec.GetJoin())
	}
	*out = model.NewNode{Name: spec.GetName(), Join: spec.GetJoin(), Hold: spec.GetHold(), Cleanup: spec.GetCleanup()}
	switch work := spec.GetNode().(type) {
	case *heddlev1.NodeSpec_Job:
		out.Job = job
		return Within("job", l.convertJob(work.Job, d, job))
	case *heddlev1.NodeSpec_Flow:
		out.Job = job
		return Within("flow", l.convertFlow(work.Flow, d, job))
	case *heddlev1.NodeSpec_Batch:
		b, err := convertBatch(work.Batch)
		out.Batch = &b
		return Within("batch", err)
	case *heddlev1.NodeSpec_Wait:
		out.Job = job
		return Within("wait", convertWait(work.Wait, d, job))
	}
	return invalid("", "has no job, flow, batch or wait; set one of them")
}

// convertBatch converts the options of a batch.
func convertBatch(spec *heddlev1.BatchSpec) (model.NewBatch, error) {
	if err := known(spec); err != nil {
		return model.NewBatch{}, err
	}
	if spec.GetToleranceCount() < 0 {
		return model.NewBatch{}, invalid("tolerance_count", "%d is negative", spec.GetToleranceCount())
	}
	if err := checkFloatRange("tolerance_percent", spec.GetTolerancePercent(), 100); err != nil {
		return model.NewBatch{}, err
	}
	if spec.GetToleranceCount() > 0 && spec.GetTolerancePercent() > 0 {
		return model.NewBatch{}, invalid("tolerance_percent", "%v is set, but so is tolerance_count, %d; set only one of them",
			spec.GetTolerancePercent(), spec.GetToleranceCount())
	}
	if err := between("priority", spec.GetPriority(), 0, 4); err != nil {
		return model.NewBatch{}, err
	}
	return model.NewBatch{
		Tolerance: dag.Tolerance{Count: spec.GetToleranceCount(), Percent: spec.GetTolerancePercent()},
		Open:      spec.GetOpen(),
		Priority:  int16(spec.GetPriority()),
	}, nil
}
