package sdktest

import (
	"maps"
	"strings"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/idempotency"
)

// keyOf returns the idempotency key of a job.
func (r *Run) keyOf(id dag.ID) idempotency.Key {
	return idempotency.OfJob(r.id, int32(id), r.jobs[id].stamp)
}

// stampKeys gives the nodes from first on their keys.
func (r *Run) stampKeys(first dag.ID, keys []idempotency.Key) {
	for i, j := range r.jobs[first:] {
		j.stamp = keys[i].Stamp(r.id)
	}
}

// stampRun gives the jobs of a new run, none of which has begun, the keys that follow from the key of the run.
func (r *Run) stampRun(key idempotency.Key, work *heddlev1.Submission) {
	nodes := keyNodes(work.GetGraph())
	for i := range nodes {
		nodes[i].Container = -nodes[i].Container // as in a graph that is added
	}
	r.stampKeys(1, key.RunNodes(nodes, r.lone))
}

// keyOfCall returns the idempotency key of a stored call of a flow.
func (r *Run) keyOfCall(id dag.ID, place int32) idempotency.Key {
	f := r.jobs[id].flow
	return r.keyOf(id).Call(f.history, f.calls[place].GetName())
}

// callKeys returns the keys of the nodes that a flow is about to add for a call.
func (r *Run) callKeys(id dag.ID, c *heddlev1.Call, add *heddlev1.CallNodes) []idempotency.Key {
	call, nodes := r.keyOf(id).Call(r.jobs[id].flow.history, c.GetName()), keyNodes(add.GetGraph())
	if add.Into == nil {
		return call.CallNodes(nodes)
	}
	batch := r.sim.Node(dag.ID(c.GetNode() + add.GetInto()))
	return call.Sequence(add.GetInto(), batch.Total).Nodes(nodes)
}

// keyNodes returns what the keys of a graph are made from.
func keyNodes(graph *heddlev1.Graph) []idempotency.Node {
	nodes := make([]idempotency.Node, len(graph.GetNodes()))
	for i, node := range graph.GetNodes() {
		spec := flow.Spec(node)
		nodes[i] = idempotency.Node{
			Container: node.GetContainer(), Name: node.GetName(),
			Kind: strings.TrimPrefix(spec.GetKind(), flow.Prefix), Key: spec.GetKey(), Tenant: spec.GetTenant(), Args: spec.GetArgs(),
		}
	}
	return nodes
}

// countForgotten gives new keys to the calls that the flow is about to forget.
func (f *flowState) countForgotten(calls []*heddlev1.Call) {
	counts := map[string]int32{} // a round may still have the old map
	maps.Copy(counts, f.history.Forgotten)
	for _, c := range calls {
		counts[c.GetName()] = f.history.Forgotten[c.GetName()] + 1
	}
	f.history.Forgotten = counts
}

// beginLap gives new keys to all calls of the flow.
func (f *flowState) beginLap() { f.history = idempotency.History{Laps: f.history.Laps + 1} }
