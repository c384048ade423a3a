package views

import (
	"context"
	"fmt"
	"slices"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxRelatives bounds the parents of a response, and its continuations.
const maxRelatives = 100

// Relatives returns the parents and the continuations of a job or batch, and the batches around it, the workflow first.
func (v *Views) Relatives(ctx context.Context, id uid.Job) (*heddlev1.JobServiceRelativesResponse, error) {
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	resp, err := v.readRelatives(ctx, id)
	if err != nil {
		return nil, fmt.Errorf("relatives of %s: %w", id, err)
	}
	return resp, nil
}

func (v *Views) readRelatives(ctx context.Context, id uid.Job) (*heddlev1.JobServiceRelativesResponse, error) {
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	up, err := v.readDB.EdgesUp(ctx, db.EdgesUpParams{WorkflowID: id.Workflow, Nodes: []int32{id.Node}, MaxRows: maxRelatives})
	if err != nil {
		return nil, err
	}
	down, err := v.readDB.EdgesDown(ctx, db.EdgesDownParams{WorkflowID: id.Workflow, Nodes: []int32{id.Node}, MaxRows: maxRelatives})
	if err != nil {
		return nil, err
	}
	nodes := []int32{id.Node}
	for _, e := range up {
		nodes = append(nodes, e.Parent)
	}
	for _, e := range down {
		nodes = append(nodes, e.Child)
	}
	slices.Sort(nodes)
	summaries, err := v.readNodeSummaries(ctx, id.Workflow, slices.Compact(nodes), now)
	if err != nil {
		return nil, err
	}
	self := summaries[id.Node]
	if self == nil {
		return nil, notFoundJob(id)
	}
	resp := &heddlev1.JobServiceRelativesResponse{BeforeTotal: int32(len(up)), AfterTotal: int32(len(down))}
	for _, e := range up {
		if summary := summaries[e.Parent]; summary != nil {
			resp.Before = append(resp.Before, describeRelative(summary, summary, int32(e.OnSet)))
		}
	}
	for _, e := range down {
		if summary := summaries[e.Child]; summary != nil {
			resp.After = append(resp.After, describeRelative(summary, self, int32(e.OnSet)))
		}
	}
	paths := batchPathFields{}
	for _, relative := range slices.Concat(resp.GetBefore(), resp.GetAfter()) {
		paths.add(id.Workflow, summaries[relative.GetNode()].Batch, &relative.BatchPath)
	}
	if err := paths.fill(ctx, v.readDB); err != nil {
		return nil, err
	}
	if len(up) == maxRelatives || len(down) == maxRelatives {
		total, err := v.readDB.CountEdges(ctx, db.CountEdgesParams{WorkflowID: id.Workflow, Node: id.Node})
		if err != nil {
			return nil, err
		}
		resp.BeforeTotal = int32(total.Up)
		resp.AfterTotal = int32(total.Down)
	}
	root, err := v.readDB.FindWorkflow(ctx, id.Workflow)
	if err != nil {
		return nil, err
	}
	for _, w := range root { // a lone job has no root, so its Around stays empty
		resp.Around = append(resp.Around, &heddlev1.BatchName{Name: textOrEmpty(w.Name), State: tables.BatchState(w.State, w.Outcome)})
	}
	if self.Batch == 0 {
		return resp, nil
	}
	around, err := v.readDB.BatchAncestry(ctx, db.BatchAncestryParams{WorkflowID: id.Workflow, Node: self.Batch})
	if err != nil {
		return nil, err
	}
	slices.Reverse(around)
	for _, b := range around {
		if !b.Single { // a flow that was submitted alone is already listed, as the workflow
			resp.Around = append(resp.Around, &heddlev1.BatchName{
				Node:  b.Node,
				Name:  b.Name,
				State: tables.BatchState(b.State, b.Outcome),
				Flow:  b.Flags&tables.FlagFlow != 0,
			})
		}
	}
	return resp, nil
}

// describeRelative describes the node at one end of an edge, and whether the edge has fired or died. That
// depends on the parent. If a parent has failed with HoldOnFailure, the edges that did not fire stay open.
func describeRelative(summary, parent *nodeSummary, on int32) *heddlev1.Relative {
	r := &heddlev1.Relative{Node: summary.Node, Name: summary.Name, Kind: summary.kind, State: summary.state, On: uint32(on)}
	if outcome := parent.outcomeForEdges(); outcome != 0 {
		r.Fired = outcome&on != 0
		onHold := parent.state == heddlev1.State_STATE_FAILED && parent.Flags&tables.FlagHold != 0
		r.Died = !r.Fired && !onHold
	}
	return r
}
