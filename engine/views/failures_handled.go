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
	// unhandled means that it is no call, or that all flows around it have ended because of it. It can be retried.
	unhandled handling = iota
	// undecided means that a flow around it is open, and has not gone on after it so far.
	undecided
	// handled means that a flow around it has gone on, has undone its work, has succeeded, or has forgotten the call.
	handled
)

// placed is a job or a batch, as far as that tells whether a flow has handled it.
type placed struct {
	// holder is the batch or flow around it. It is 0 for the root, and less for a lone job.
	holder  int32
	flags   int32
	outcome dag.Outcome // None: it has not ended
}

func placeOf(r *viewRow) placed {
	return placed{holder: r.Batch, flags: r.Flags, outcome: dag.Outcome(r.Outcome)}
}

// containers are batches and flows by their ids.
type containers map[uid.Job]placed

// readContainers reads the batches and flows around jobs.
func readContainers(ctx context.Context, q *db.Queries, jobs map[uid.Job]placed) (containers, error) {
	var ask db.ContainersParams
	asked := map[uid.Job]bool{}
	for job, p := range jobs {
		if holder := (uid.Job{Workflow: job.Workflow, Node: p.holder}); p.holder > 0 && p.flags&tables.FlagUsed == 0 && !asked[holder] {
			asked[holder] = true
			ask.Ids, ask.Nodes = append(ask.Ids, holder.Workflow), append(ask.Nodes, holder.Node)
		}
	}
	if len(ask.Ids) == 0 {
		return nil, nil
	}
	rows, err := q.Containers(ctx, ask)
	if err != nil {
		return nil, fmt.Errorf("the flows around jobs: %w", err)
	}
	found := make(containers, len(rows))
	for _, r := range rows {
		found[uid.Job{Workflow: r.ID, Node: r.Node}] = placed{holder: r.Holder, flags: r.Flags, outcome: dag.Outcome(r.Outcome)}
	}
	return found, nil
}

// handling judges a job that has ended without success. It is unhandled where the rules of package dag let a retry take
// its outcome back.
func (around containers) handling(id uid.Workflow, n placed) handling {
	for {
		holder, inside := around[uid.Job{Workflow: id, Node: n.holder}]
		isCall := n.flags&tables.FlagCall != 0
		switch {
		case isCall && n.flags&tables.FlagUsed != 0:
			return handled
		case !inside, isCall && n.outcome == dag.None: // an open batch takes its members back
			return unhandled
		case !isCall:
		case n.outcome == dag.Succeeded, holder.outcome == dag.Succeeded:
			return handled
		case holder.outcome == dag.None:
			return undecided
		}
		n = holder
	}
}

// owes reports whether a job is or lies in one of some flows.
func (around containers) owes(job uid.Job, n placed, flows map[uid.Job]bool) bool {
	for inside := true; inside && !flows[job]; {
		job.Node = n.holder
		n, inside = around[job]
	}
	return flows[job]
}

// keepCauses removes the failures that are not a problem: those that flows have handled, or may yet handle. With once, it
// also removes the flows that have only passed on the failure of a call.
func (read *failures) keepCauses(ctx context.Context, q *db.Queries, once bool) error {
	places := make(map[uid.Job]placed, len(read.all))
	for _, f := range read.all {
		places[f.job] = f.place
	}
	around, err := readContainers(ctx, q, places)
	if err != nil {
		return err
	}
	read.all = slices.DeleteFunc(read.all, func(f failure) bool { return around.handling(f.job.Workflow, f.place) != unhandled })
	var flows db.FlowsFailedByCallsParams
	for _, f := range read.all {
		if f.place.flags&tables.FlagBegun != 0 {
			flows.Ids, flows.Nodes = append(flows.Ids, f.job.Workflow), append(flows.Nodes, f.job.Node)
		}
	}
	if err := read.markOwed(ctx, q, around); err != nil || !once || len(flows.Ids) == 0 {
		return err
	}
	rows, err := q.FlowsFailedByCalls(ctx, flows)
	passedOn := make(map[uid.Job]bool, len(rows))
	for _, r := range rows {
		passedOn[uid.Job{Workflow: r.ID, Node: r.Node}] = true
	}
	read.all = slices.DeleteFunc(read.all, func(f failure) bool { return passedOn[f.job] })
	return err
}

// markOwed notes the failures after which a flow has left work behind. They are not over until somebody has seen to that.
func (read *failures) markOwed(ctx context.Context, q *db.Queries, around containers) error {
	var ids []uid.Workflow
	for _, f := range read.all {
		if f.place.flags&(tables.FlagFlow|tables.FlagCall) != 0 || f.place.holder > 0 {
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
	for i := range read.all {
		read.all[i].owed = around.owes(read.all[i].job, read.all[i].place, owing)
	}
	return err
}

// showHandled sets Handled in the jobs whose flows have gone on after them.
func (v *Views) showHandled(ctx context.Context, jobs []*heddlev1.Job) error {
	// The jobs lack their flags, so each is read like the container of a job.
	inside := map[uid.Job]placed{}
	shown := map[uid.Job]*heddlev1.Job{}
	for _, j := range jobs {
		if j.GetBatch() == 0 || !slices.Contains(endedBadly, j.GetState()) {
			continue
		}
		job, err := tables.ParseJobID(j.GetId())
		if err != nil {
			return err
		}
		inside[job], shown[job] = placed{holder: job.Node}, j
	}
	around, err := readContainers(ctx, v.rdb, inside)
	for job, j := range shown {
		j.Handled = around.handling(job.Workflow, around[job]) == handled
	}
	return err
}
