package sdktest

import (
	"context"
	"slices"

	"github.com/heddle-io/heddle/dag"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/schedule/recur"
)

// LastResult reads the result with which such a job has last ended, in a successful run of the job's schedule.
func (b backend) LastResult(_ context.Context, kind, name string) (*heddlev1.LastResultResponse, error) {
	defer b.r.e.lock()()
	return b.lastResult(kind, name)
}

func (b backend) lastResult(kind, name string) (*heddlev1.LastResultResponse, error) {
	res := &heddlev1.LastResultResponse{}
	for _, s := range b.r.e.schedules {
		if !slices.ContainsFunc(s.runs, func(own *Run) bool { return own.state == b.r.state }) {
			continue
		}
		res.Scheduled = true
		lastEnd := 0
		for _, run := range slices.Backward(s.runs) {
			nodes := run.succeededJobs(kind, name)
			if len(nodes) == 0 {
				continue
			}
			if first := run.jobs[nodes[0]]; len(first.result) > 0 && first.endNumber > lastEnd {
				lastEnd = first.endNumber
				res.WorkflowId = run.id.String()
				res.Result = first.result
				res.Ambiguous = recur.IsLastResultAmbiguous(int32(b.id), int32(nodes[0]), len(nodes))
			}
		}
	}
	return res, nil
}

// succeededJobs returns the jobs of a kind and name that have succeeded, if the run has. The empty name stands for any.
func (r *Run) succeededJobs(kind, name string) (nodes []dag.ID) {
	if !r.over() || r.sim.Node(dag.Root).Outcome != dag.Succeeded {
		return nil
	}
	for i, j := range r.jobs {
		if j.spec.GetKind() == kind && (name == "" || name == j.name) && r.sim.Node(dag.ID(i)).Outcome == dag.Succeeded {
			nodes = append(nodes, dag.ID(i))
		}
	}
	return nodes
}
