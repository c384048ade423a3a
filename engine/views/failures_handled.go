package views

import (
	"context"
	"fmt"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// handling is what the flows around a job have made of its failure.
type handling int

const (
	// unhandled means that the job is not a call, or that all flows around it have ended because of it. It can be retried.
	unhandled handling = iota
	// undecided means that a flow around it is open, and has not gone on after it so far.
	undecided
	// handled means that a flow around it has gone on, has undone its work, has succeeded, or has forgotten the call.
	handled
)

// nestedNode has what is needed of a job or a batch to tell whether a flow has handled its failure.
type nestedNode struct {
	// container is the batch or flow directly around the node. It is 0 for the root, and negative for a lone job.
	container int32
	flags     int32
	outcome   dag.Outcome // dag.None while the node is open
}

func nestedNodeOf(r *jobRow) nestedNode {
	return nestedNode{container: r.Batch, flags: r.Flags, outcome: dag.Outcome(r.Outcome)}
}

// containers has batches and flows by their ids.
type containers map[uid.Job]nestedNode

// readContainers reads the batches and flows around jobs, up to their roots.
func readContainers(ctx context.Context, q *db.Queries, jobs map[uid.Job]nestedNode) (containers, error) {
	var params db.ContainersParams
	asked := map[uid.Job]bool{}
	for job, node := range jobs {
		container := uid.Job{Workflow: job.Workflow, Node: node.container}
		if node.container > 0 && node.flags&tables.FlagUsed == 0 && !asked[container] {
			asked[container] = true
			params.Ids = append(params.Ids, container.Workflow)
			params.Nodes = append(params.Nodes, container.Node)
		}
	}
	if len(params.Ids) == 0 {
		return nil, nil
	}
	params.First, params.Last = tables.BoundsOf(params.Ids)
	rows, err := q.Containers(ctx, params)
	if err != nil {
		return nil, fmt.Errorf("the flows around jobs: %w", err)
	}
	found := make(containers, len(rows))
	for _, r := range rows {
		found[uid.Job{Workflow: r.ID, Node: r.Node}] = nestedNode{container: r.Holder, flags: r.Flags, outcome: dag.Outcome(r.Outcome)}
	}
	return found, nil
}

// handling returns what the flows around a job have made of its end without success. It walks
// outwards from the job. The result is unhandled exactly where package dag allows a retry of the job.
func (around containers) handling(id uid.Workflow, n nestedNode) handling {
	for {
		container, inside := around[uid.Job{Workflow: id, Node: n.container}]
		isCall := n.flags&tables.FlagCall != 0
		switch {
		case isCall && n.flags&tables.FlagUsed != 0:
			return handled
		case !inside, isCall && n.outcome == dag.None: // the root is reached, or an open batch whose members can still be retried
			return unhandled
		case !isCall: // for a member of a batch, that batch decides
		case n.outcome == dag.Succeeded, container.outcome == dag.Succeeded:
			return handled
		case container.outcome == dag.None:
			return undecided
		}
		n = container
	}
}

// isInAnyFlow reports whether a job is one of the given flows, or lies inside one.
func (around containers) isInAnyFlow(job uid.Job, n nestedNode, flows map[uid.Job]bool) bool {
	for inside := true; inside && !flows[job]; {
		job.Node = n.container
		n, inside = around[job]
	}
	return flows[job]
}

// dropHandled removes the failures that are not a problem: those that flows have handled, or may
// yet handle. If dropPassedOn is set, it also removes the flows that have only passed on the
// failure of a call, so that such a failure counts once.
func (fs *failures) dropHandled(ctx context.Context, q *db.Queries, dropPassedOn bool) error {
	nodes := make(map[uid.Job]nestedNode, len(fs.all))
	for _, f := range fs.all {
		nodes[f.job] = f.node
	}
	around, err := readContainers(ctx, q, nodes)
	if err != nil {
		return err
	}
	fs.around = around
	fs.all = slices.DeleteFunc(fs.all, func(f failure) bool { return around.handling(f.job.Workflow, f.node) != unhandled })
	var flows db.FlowsFailedByCallsParams
	for _, f := range fs.all {
		if f.node.flags&tables.FlagBegun != 0 {
			flows.Ids = append(flows.Ids, f.job.Workflow)
			flows.Nodes = append(flows.Nodes, f.job.Node)
		}
	}
	if err := fs.flagOpenMarks(ctx, q, around); err != nil {
		return err
	}
	if !dropPassedOn || len(flows.Ids) == 0 {
		return nil
	}
	flows.First, flows.Last = tables.BoundsOf(flows.Ids)
	rows, err := q.FlowsFailedByCalls(ctx, flows)
	passedOn := make(map[uid.Job]bool, len(rows))
	for _, r := range rows {
		passedOn[uid.Job{Workflow: r.ID, Node: r.Node}] = true
	}
	fs.all = slices.DeleteFunc(fs.all, func(f failure) bool { return passedOn[f.job] })
	return err
}

// flagOpenMarks flags the failures in flows that have an open mark. Such a problem goes on until somebody deals with the mark.
func (fs *failures) flagOpenMarks(ctx context.Context, q *db.Queries, around containers) error {
	var ids []uid.Workflow
	for _, f := range fs.all {
		if f.node.flags&(tables.FlagFlow|tables.FlagCall) != 0 || f.node.container > 0 {
			ids = append(ids, f.job.Workflow)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	slices.SortFunc(ids, uid.Compare)
	rows, err := q.OwingFlows(ctx, slices.Compact(ids))
	owing := make(map[uid.Job]bool, len(rows))
	for _, r := range rows {
		owing[uid.Job{Workflow: r.WorkflowID, Node: r.Node}] = true
	}
	for i := range fs.all {
		fs.all[i].hasOpenMark = around.isInAnyFlow(fs.all[i].job, fs.all[i].node, owing)
	}
	return err
}

// showHandled sets Handled in the jobs whose flows have gone on after them.
func (v *Views) showHandled(ctx context.Context, jobs []*heddlev1.Job) error {
	// The jobs of the API lack their flags. So each is given as its own container, which makes
	// readContainers read its row too.
	inside := map[uid.Job]nestedNode{}
	shown := map[uid.Job]*heddlev1.Job{}
	for _, j := range jobs {
		if j.GetBatch() == 0 || !slices.Contains(failedOrCancelled, j.GetState()) {
			continue
		}
		job, err := tables.ParseJobID(j.GetId())
		if err != nil {
			return err
		}
		inside[job] = nestedNode{container: job.Node}
		shown[job] = j
	}
	around, err := readContainers(ctx, v.readDB, inside)
	for job, j := range shown {
		j.Handled = around.handling(job.Workflow, around[job]) == handled
	}
	return err
}
