package views

import (
	"context"
	"fmt"
	"time"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// Batches returns a page of batches, those of the newest workflow first. Roots are left out.
// The counts include the members that have ended or are running, and the other open members only
// for batches that are small or have not started.
// A search has a time budget, so a page may be short or empty and still have a next one.
func (v *Views) Batches(ctx context.Context, req *heddlev1.BatchServiceListRequest) (*heddlev1.BatchServiceListResponse, error) {
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	size, err := paging.Size(req.GetPageSize())
	if err != nil {
		return nil, err
	}
	at, err := paging.ReadToken(req.GetPageToken(), paging.LastKey)
	if err != nil {
		return nil, err
	}
	if err := tables.CheckText("name", req.GetName(), tables.MaxNameBytes); err != nil {
		return nil, err
	}
	floor := paging.Key{}
	if req.GetWorkflowId() != "" {
		id, err := tables.ParseWorkflowID(req.GetWorkflowId())
		if err != nil {
			return nil, err
		}
		floor = paging.Key{ID: id}
		if top := (paging.Key{ID: id, Node: maxNode}); at.Compare(top) > 0 {
			at = top
		}
	}
	found, next, err := v.findBatches(ctx, req, at, floor, int(size), paging.Budget)
	if err != nil {
		return nil, fmt.Errorf("list batches: %w", err)
	}
	resp := &heddlev1.BatchServiceListResponse{}
	if next != nil {
		resp.NextPageToken = paging.Token(*next)
		if len(found) < int(size) {
			resp.SearchedBackTo = tables.ProtoTime(uid.Time(next.ID))
		}
	}
	resp.Batches, err = v.batchesFromRows(ctx, found)
	if err != nil {
		return nil, fmt.Errorf("list batches: %w", err)
	}
	return resp, nil
}

func batchKey(b *db.Batch) paging.Key { return paging.Key{ID: b.WorkflowID, Node: b.Node} }

// findBatches finds the next batches between at and floor. If only running batches are asked
// for, it scans only the running workflows.
func (v *Views) findBatches(ctx context.Context, req *heddlev1.BatchServiceListRequest, at, floor paging.Key, size int, budget time.Duration) ([]db.Batch, *paging.Key, error) {
	states := tables.NewStateSet(req.GetStates())
	search := paging.Search[db.Batch, paging.Key]{
		Bound: func(ctx context.Context, from paging.Key, rows int32) (paging.Key, bool, error) {
			found, err := v.readDB.BatchesListBound(ctx, db.BatchesListBoundParams{WorkflowID: from.ID, Node: from.Node, Rows: rows})
			if err != nil || len(found) == 0 {
				return floor, false, err
			}
			if low := (paging.Key{ID: found[0].WorkflowID, Node: found[0].Node}); low.Compare(floor) > 0 {
				return low, true, nil
			}
			return floor, false, nil
		},
		Between: func(ctx context.Context, from, low paging.Key, limit int) ([]db.Batch, error) {
			return v.readDB.BatchesListBetween(ctx, db.BatchesListBetweenParams{
				WorkflowID:    from.ID,
				Node:          from.Node,
				LowWorkflowID: low.ID,
				LowNode:       low.Node,
				Name:          req.GetName(),
				Blocked:       states.Blocked,
				Running:       states.Running,
				Outcomes:      states.Outcomes,
				MaxRows:       int32(limit),
			})
		},
		Position: batchKey,
	}
	if !states.Blocked && states.Outcomes == 0 && floor == (paging.Key{}) {
		if !states.Running {
			return nil, nil, nil
		}
		search.Bound = func(ctx context.Context, from paging.Key, rows int32) (paging.Key, bool, error) {
			return boundOf(v.readDB.RunningWorkflowsBound(ctx, db.RunningWorkflowsBoundParams{ID: from.ID, Rows: rows}))
		}
		search.Between = func(ctx context.Context, from, low paging.Key, limit int) ([]db.Batch, error) {
			return v.readDB.RunningBatches(ctx, db.RunningBatchesParams{
				WorkflowID:    from.ID,
				Node:          from.Node,
				LowWorkflowID: low.ID,
				Name:          req.GetName(),
				MaxRows:       int32(limit),
			})
		}
	}
	search = searchInScope(ctx, v, search, func(b *db.Batch) uid.Workflow { return b.WorkflowID })
	return search.Scan(ctx, at, size, time.Now().Add(budget))
}

// batchesFromRows converts the rows of a list, and adds their workflows' names, their paths and the counts of their open members.
func (v *Views) batchesFromRows(ctx context.Context, rows []db.Batch) ([]*heddlev1.BatchOf, error) {
	if len(rows) == 0 {
		return nil, nil
	}
	var ids []uid.Workflow
	for i := range rows {
		if len(ids) == 0 || ids[len(ids)-1] != rows[i].WorkflowID {
			ids = append(ids, rows[i].WorkflowID)
		}
	}
	named, err := v.workflowNames(ctx, ids)
	if err != nil {
		return nil, err
	}
	out := make([]*heddlev1.BatchOf, len(rows))
	for i := range rows {
		id := rows[i].WorkflowID
		out[i] = &heddlev1.BatchOf{
			WorkflowId:     id.String(),
			Workflow:       named[id].Name,
			CreatedAt:      tables.ProtoTime(uid.Time(id)),
			Batch:          batchFromRow(&rows[i]),
			WorkflowPaused: named[id].Flags&tables.FlagPaused != 0,
		}
	}
	paths, err := v.readBatchPaths(ctx, rows)
	if err != nil {
		return nil, err
	}
	batches := make([]*heddlev1.Batch, len(rows))
	for i, path := range paths {
		batches[i] = out[i].Batch
		batches[i].Path = path
	}
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	if err := v.countOpenMembers(ctx, rows, ids, out, now); err != nil {
		return nil, err
	}
	return out, v.countItems(ctx, rows, batches, now)
}

// readBatchPaths returns the paths of batches. A path is empty unless the batch and all batches and flows around it have names.
func (v *Views) readBatchPaths(ctx context.Context, rows []db.Batch) ([]string, error) {
	around := make(map[paging.Key]db.BatchesAroundRow, len(rows))
	for i := range rows {
		around[batchKey(&rows[i])] = db.BatchesAroundRow{Parent: rows[i].Parent, Name: textOrEmpty(rows[i].Name)}
	}
	var nested db.BatchesAroundParams
	for i := range rows {
		if _, known := around[paging.Key{ID: rows[i].WorkflowID, Node: rows[i].Parent}]; !known && rows[i].Parent != 0 {
			nested.Ids = append(nested.Ids, rows[i].WorkflowID)
			nested.Nodes = append(nested.Nodes, rows[i].Parent)
		}
	}
	if len(nested.Ids) > 0 {
		nested.First, nested.Last = tables.BoundsOf(nested.Ids)
		found, err := v.readDB.BatchesAround(ctx, nested)
		if err != nil {
			return nil, err
		}
		for _, b := range found {
			around[paging.Key{ID: b.WorkflowID, Node: b.Node}] = b
		}
	}
	paths := make([]string, len(rows))
	for i := range rows {
		path := textOrEmpty(rows[i].Name)
		parent := rows[i].Parent
		for path != "" && parent != 0 {
			b := around[paging.Key{ID: rows[i].WorkflowID, Node: parent}]
			if b.Single { // a flow that was submitted alone has no name in paths
				break
			}
			if b.Name == "" {
				path = ""
				break
			}
			path = b.Name + "/" + path
			parent = b.Parent
		}
		paths[i] = path
	}
	return paths, nil
}

// countOpenMembers adds the open members to the counts of a list of batches. It counts them all if
// a batch has not started or is small. Of a large batch, it counts only those that are running.
func (v *Views) countOpenMembers(ctx context.Context, rows []db.Batch, ids []uid.Workflow, out []*heddlev1.BatchOf, now time.Time) error {
	smallBatches := db.MemberCountsParams{Now: tables.TimeParam(now)}
	byKey := make(map[paging.Key]*heddlev1.Counts, len(rows))
	for i := range rows {
		b := &rows[i]
		c := out[i].Batch.Members
		open := c.Total - c.Succeeded - c.Failed - c.Cancelled - c.Skipped
		switch {
		case b.State == tables.StateEnded || open == 0:
		case b.State == tables.StateBlocked:
			c.Blocked = open
		default:
			byKey[batchKey(b)] = c
			if b.Hi-b.Lo < maxOpenJobsCounted { // the query reads the whole range, including the members of nested batches
				smallBatches.Ords = append(smallBatches.Ords, int32(i))
				smallBatches.Ids = append(smallBatches.Ids, b.WorkflowID)
				smallBatches.Nodes = append(smallBatches.Nodes, b.Node)
				smallBatches.Los = append(smallBatches.Los, b.Lo)
				smallBatches.His = append(smallBatches.His, b.Hi)
			}
		}
	}
	if len(byKey) == 0 {
		return nil
	}
	if len(smallBatches.Ords) > 0 {
		counts, err := v.readDB.MemberCounts(ctx, smallBatches)
		if err != nil {
			return err
		}
		for _, n := range counts {
			tables.AddToCounts(out[n.Ord].Batch.Members, heddlev1.State(n.State), n.Jobs)
		}
	}
	return v.countRunningMembers(ctx, ids, byKey)
}

// countRunningMembers adds the leased jobs of some workflows to the counts of their batches, in
// which they may have been counted as available.
func (v *Views) countRunningMembers(ctx context.Context, ids []uid.Workflow, byKey map[paging.Key]*heddlev1.Counts) error {
	leased := db.LeasedMembersParams{}
	for _, id := range ids {
		for _, node := range v.leasedNodes(id) {
			leased.Ids = append(leased.Ids, id)
			leased.Nodes = append(leased.Nodes, node)
		}
	}
	if len(leased.Ids) == 0 {
		return nil
	}
	running, err := v.readDB.LeasedMembers(ctx, leased)
	if err != nil {
		return err
	}
	for _, n := range running {
		if c := byKey[paging.Key{ID: n.WorkflowID, Node: *n.Batch}]; c != nil {
			c.Running += n.Jobs
			c.Available = max(c.Available-n.Jobs, 0)
		}
	}
	return nil
}
