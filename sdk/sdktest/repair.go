package sdktest

import (
	"cmp"
	"errors"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
	"github.com/heddle-io/heddle/sdk/internal/jsonvalue"
)

// Rerun repeats the job or batch at the path, including its members and all downstream work, with new idempotency
// keys, like [heddle.Run.Rerun]. Call Drain afterwards to run the jobs. If the rerun is refused, the test fails
// immediately.
func (r *Run) Rerun(path string, opts ...heddle.RerunOptions) {
	r.e.t.Helper()
	if len(opts) > 1 {
		r.e.t.Fatalf("sdktest: rerun %q: there are %d RerunOptions; pass at most one", path, len(opts))
	}
	var args []byte
	only := false
	for _, o := range opts {
		only = o.Only
		if o.Args == nil {
			continue
		}
		var err error
		args, err = jsonvalue.Marshal(o.Args)
		if err != nil {
			r.e.t.Fatalf("sdktest: rerun %q: the arguments: %v", path, err)
		}
	}
	defer r.e.lock()()
	if err := r.rerun(path, args, only); err != nil {
		r.e.t.Fatalf("sdktest: rerun %q: %v", path, err)
	}
}

// rerun reruns the node at a path. Unless args is empty, they replace its arguments.
func (r *Run) rerun(path string, args []byte, only bool) error {
	r.e.t.Helper()
	wasOver := r.over()
	if len(args) > 0 {
		path = cmp.Or(path, attempt.LoneJobPath)
	}
	event := dag.Event{Kind: dag.Rerun, Node: r.find(path), Only: only}
	j := r.jobs[event.Node]
	if len(args) > 0 && j.spec == nil {
		return errors.New("a batch or a wait node has no arguments to replace")
	}
	d, err := r.sim.Decide(event)
	if err != nil {
		return err
	}
	if only {
		if err := r.checkConflicts(event, &d, despite{}); err != nil {
			return err
		}
	}
	event.Replaced = r.replacedNodes(jobsThatStartOver(r.sim.Nodes(), d))
	if err := r.command(event); err != nil {
		return err
	}
	if len(args) > 0 {
		j.spec = proto.CloneOf(j.spec)
		j.spec.Args = args
	}
	r.keep()
	r.checkScheduleAllows(wasOver)
	return nil
}

// prepareRepairs checks the repairs that a retry or rerun would make in the batches of flows, and keeps the answers that the flows have.
func (r *Run) prepareRepairs(event dag.Event) error {
	d, err := r.sim.Decide(event)
	if err != nil {
		return err
	}
	for _, batch := range d.Repairs {
		for n := r.sim.Node(batch); n.ID != dag.Root; n = r.sim.Node(n.Batch) {
			if !n.Call {
				continue
			}
			if err := flow.CheckRepair(r.jobs[n.Batch].flow.calls, int32(n.ID)); err != nil {
				return err
			}
		}
		owner := r.sim.Node(r.sim.Node(batch).Batch)
		calls := r.jobs[owner.ID].flow.calls
		place := slices.IndexFunc(calls, func(c *heddlev1.Call) bool { return dag.ID(c.GetNode()) == batch })
		r.jobs[batch].answer = r.answered(calls[place], owner.Life)
	}
	return nil
}

// stopRepairs cancels the repairs inside a flow that begins to undo its work, or forgets all its calls.
func (r *Run) stopRepairs(id dag.ID) {
	r.e.t.Helper()
	if r.sim.Node(dag.Root).NumRepairs > 0 {
		r.must(dag.Event{Kind: dag.StopRepairs, Node: id})
	}
}
