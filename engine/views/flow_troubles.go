package views

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/internal/flows"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// maxTroublesCounted bounds the stuck flows, and the open marks, that are counted for one workflow.
	maxTroublesCounted = 1000
	// The response to a cancel counts up to maxStoppingFlows flows, among the first maxStoppingSearchJobs open jobs.
	maxStoppingFlows      = 100
	maxStoppingSearchJobs = 10_000
)

// showTroubles fills in, for the flows among jobs, their marks, where they stand, and whether they
// are stuck. For calls, it fills in whether their flows have handled them.
func (v *Views) showTroubles(ctx context.Context, jobs ...*heddlev1.Job) error {
	if err := v.showHandled(ctx, jobs); err != nil {
		return err
	}
	if err := v.showResolved(ctx, jobs); err != nil {
		return err
	}
	var params db.FlowTroublesParams
	var found []*heddlev1.Job
	for _, j := range jobs {
		if !strings.HasPrefix(j.GetKind(), flow.Prefix) {
			continue
		}
		id, err := tables.ParseWorkflowID(j.GetWorkflowId())
		if err != nil {
			return err
		}
		params.Ids = append(params.Ids, id)
		params.Nodes = append(params.Nodes, j.GetNode())
		found = append(found, j)
	}
	if len(found) == 0 {
		return nil
	}
	params.First, params.Last = tables.BoundsOf(params.Ids)
	rows, err := v.readDB.FlowTroubles(ctx, params)
	if err != nil {
		return fmt.Errorf("marks of flows: %w", err)
	}
	for i := range rows {
		r := &rows[i]
		j := found[r.Ord-1]
		j.Mark = heddlev1.Mark(r.Mark)
		j.MarkReason = r.MarkReason
		j.MarkOpen = r.MarkOpen
		j.Stuck = stuckFromRow(r)
	}
	return v.showStandings(ctx, params.Ids, params.Nodes, func(i int, s *heddlev1.Standing) { found[i].Standing = s })
}

// stuckFromRow describes why a flow is stuck, or returns nil if it is not.
func stuckFromRow(r *db.FlowTroublesRow) *heddlev1.Stuck {
	s := flows.StuckOf(r)
	if s == nil {
		return nil
	}
	return &heddlev1.Stuck{
		Since:              tables.ProtoTimeOfColumn(r.StuckAt),
		Error:              s.Error,
		Declined:           s.Declined(),
		ErrorCodes:         s.Codes.List(),
		ErrorCodesComplete: true,
		UndosOwed:          s.Owed,
		UndosRegistered:    s.Registered,
		Waivable:           s.CheckWaiver() == nil,
		CancelWaits:        s.CancelWaits(),
		WaysOut:            s.WaysOut(),
	}
}

// showWorkflowTroubles counts the stuck flows and the open marks in workflows. If a workflow is a
// flow that was submitted alone, it also fills in that flow's mark, where it stands, and whether it is stuck.
func (v *Views) showWorkflowTroubles(ctx context.Context, ids []uid.Workflow, workflows []*heddlev1.Workflow) error {
	if len(ids) == 0 {
		return nil
	}
	counts, err := v.readDB.TroublesOfWorkflows(ctx, db.TroublesOfWorkflowsParams{Ids: ids, MaxRows: maxTroublesCounted})
	if err != nil {
		return fmt.Errorf("marks of flows: %w", err)
	}
	var params db.FlowTroublesParams
	var found []*heddlev1.Workflow
	for _, n := range counts {
		w := workflows[n.Ord-1]
		w.StuckFlows = n.Stuck
		w.OpenMarks = n.OpenMarks
		if w.GetFlow() {
			params.Ids = append(params.Ids, ids[n.Ord-1])
			params.Nodes = append(params.Nodes, 1)
			found = append(found, w)
		}
	}
	if len(found) == 0 {
		return nil
	}
	params.First, params.Last = tables.BoundsOf(params.Ids)
	rows, err := v.readDB.FlowTroubles(ctx, params)
	if err != nil {
		return fmt.Errorf("marks of flows: %w", err)
	}
	for i := range rows {
		r := &rows[i]
		w := found[r.Ord-1]
		w.Mark = heddlev1.Mark(r.Mark)
		w.MarkReason = r.MarkReason
		w.MarkOpen = r.MarkOpen
		w.Stuck = stuckFromRow(r)
	}
	return v.showStandings(ctx, params.Ids, params.Nodes, func(i int, s *heddlev1.Standing) { found[i].Standing = s })
}

// explainTroubles returns the reasons that say whether a flow is stuck, whether a cancel is waiting for it, and which mark it has.
func (v *Views) explainTroubles(ctx context.Context, row *jobRow) ([]*heddlev1.Reason, error) {
	if row.Flags&tables.FlagFlow == 0 {
		return nil, nil
	}
	rows, err := v.readDB.FlowTroubles(ctx, db.FlowTroublesParams{
		Ids:   []uid.Workflow{row.WorkflowID},
		Nodes: []int32{row.Node},
		First: row.WorkflowID,
		Last:  row.WorkflowID,
	})
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	r := &rows[0]
	var reasons []*heddlev1.Reason
	if s := flows.StuckOf(r); s != nil {
		reasons = s.Reasons()
		if s.Declined() {
			heldUp, err := v.explainHeldUp(ctx, row)
			if err != nil {
				return nil, err
			}
			reasons = append(reasons, &heddlev1.Reason{Code: "stuck", Text: heldUp})
		}
	}
	if r.Mark != 0 {
		wayOut, err := v.adviceForMark(ctx, row, r)
		if err != nil {
			return nil, err
		}
		reasons = append(reasons, flow.MarkReason(heddlev1.Mark(r.Mark), r.MarkReason, wayOut))
	}
	return reasons, nil
}

// adviceForMark returns advice on what to do about the mark of a flow, or "" if the mark is not open.
func (v *Views) adviceForMark(ctx context.Context, row *jobRow, r *db.FlowTroublesRow) (string, error) {
	switch {
	case !r.MarkOpen:
		return "", nil
	case heddlev1.Mark(r.Mark) != heddlev1.Mark_MARK_UNDO_FAILED || r.MarkIsEarlier || dag.Outcome(row.Outcome) == dag.Succeeded:
		return flow.UndoByHand, nil
	}
	around, err := v.readDB.Surroundings(ctx, db.SurroundingsParams{ID: row.WorkflowID, Node: row.Node})
	if slices.ContainsFunc(around, func(n db.SurroundingsRow) bool { return n.Node != row.Node && n.Flags&tables.FlagFlow != 0 }) {
		return flow.UndoChildByHand, err
	}
	return flow.RetryUndoing, err
}

// Stopping says what a cancel of a node has left to do: how many flows in it have yet to undo their work, and
// whether one of them is stuck. Node 0 is the workflow.
func (v *Views) Stopping(ctx context.Context, id uid.Workflow, node dag.ID) (*heddlev1.CancelResponse, error) {
	found, err := v.mainDB.StoppingFlows(ctx, db.StoppingFlowsParams{
		ID:      id,
		Node:    int32(node),
		MaxRead: maxStoppingSearchJobs,
		MaxRows: maxStoppingFlows,
	})
	if err == nil && node != dag.Root && len(found) > 0 {
		found, err = v.flowsWithin(ctx, found, int32(node))
	}
	res := &heddlev1.CancelResponse{StoppingFlows: int32(len(found))}
	if err != nil || len(found) == 0 {
		return res, err
	}
	var params db.FlowTroublesParams
	for _, f := range found {
		params.Ids = append(params.Ids, f.WorkflowID)
		params.Nodes = append(params.Nodes, f.Node)
	}
	params.First, params.Last = tables.BoundsOf(params.Ids)
	rows, err := v.mainDB.FlowTroubles(ctx, params)
	for i := range rows {
		s := flows.StuckOf(&rows[i])
		if s == nil || s.CancelWaits() == "" {
			continue
		}
		res.Waiting = s.CancelWaits()
		if f := found[rows[i].Ord-1]; f.Node != int32(node) && (f.Node > 1 || f.Name != "") {
			res.Waiting = nodeName(f.Name, f.Node) + ": " + res.Waiting
		}
		break
	}
	return res, err
}

// flowsWithin returns those of a workflow's flows that are the given node, or lie inside it.
func (v *Views) flowsWithin(ctx context.Context, found []db.StoppingFlowsRow, node int32) ([]db.StoppingFlowsRow, error) {
	var params db.BatchesAroundParams
	for _, f := range found {
		params.Ids = append(params.Ids, f.WorkflowID)
		params.Nodes = append(params.Nodes, f.Node)
	}
	params.First, params.Last = tables.BoundsOf(params.Ids)
	around, err := v.mainDB.BatchesAround(ctx, params)
	parents := make(map[int32]int32, len(around))
	for _, b := range around {
		parents[b.Node] = b.Parent
	}
	return slices.DeleteFunc(found, func(f db.StoppingFlowsRow) bool {
		at := f.Node
		for at > node {
			at = parents[at]
		}
		return at != node
	}), err
}
