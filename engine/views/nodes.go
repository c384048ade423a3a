package views

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxEdgesOnPage bounds the edges of one page of nodes.
const maxEdgesOnPage = 5000

// AllNodes, given to Nodes as the batch, asks for the nodes of all batches.
const AllNodes dag.ID = -1

// Nodes returns a page of a workflow's nodes in the order of their numbers: the direct members of
// a batch, or all nodes. It includes up to 5,000 edges that lead to those nodes. isOther is needed only if the request has row_batches.
func (v *Views) Nodes(ctx context.Context, id uid.Workflow, batch dag.ID, req *heddlev1.NodesRequest, isOther RowFilter) (*heddlev1.NodesResponse, error) {
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	size, err := paging.Size(req.GetPageSize())
	if err != nil {
		return nil, err
	}
	after, err := paging.ReadToken(req.GetPageToken(), paging.Key{ID: id})
	if err != nil {
		return nil, err
	}
	if after.ID != id {
		return nil, tables.Invalid("page_token %q belongs to another workflow", req.GetPageToken())
	}
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	start, omitted, err := v.skipOtherRows(ctx, id, req.GetRowBatches(), isOther, after.Node, size)
	if err != nil {
		return nil, fmt.Errorf("nodes of workflow %s: %w", id, err)
	}
	resp, err := v.readNodePage(ctx, id, batch, tables.NewStateSet(req.GetStates()), omitted, start, size, now)
	if err == nil && req.GetWithAttempts() {
		err = v.showAttemptsOnPage(ctx, id, resp)
	}
	if err == nil && req.GetWithoutArgs() {
		err = v.showUndone(ctx, jobsThatMayBeUndone(resp))
	} else if err == nil {
		const wholeArgs = false
		err = v.showArgs(ctx, resp.GetJobs(), wholeArgs)
	}
	if err != nil {
		return nil, fmt.Errorf("nodes of workflow %s: %w", id, err)
	}
	if len(resp.Jobs)+len(resp.Batches) == 0 && after.Node == 0 {
		if _, err := v.Workflow(ctx, id); err != nil {
			return nil, err
		}
	}
	return resp, nil
}

// jobsThatMayBeUndone omits the jobs of which the page shows that they have neither earlier attempts nor earlier arguments.
func jobsThatMayBeUndone(page *heddlev1.NodesResponse) []*heddlev1.Job {
	return slices.DeleteFunc(slices.Clone(page.GetJobs()), func(job *heddlev1.Job) bool {
		_, hasHistory := slices.BinarySearch(page.GetNodesWithAttempts(), job.GetNode())
		return hasHistory && len(job.GetAttempts()) == 0
	})
}

func (v *Views) readNodePage(ctx context.Context, id uid.Workflow, batch dag.ID, states tables.StateSet, omitted map[int32]bool, after, size int32, now time.Time) (*heddlev1.NodesResponse, error) {
	found, more, err := v.nodesBetween(ctx, id, batch, states, after, math.MaxInt32, int(size), now)
	if err != nil || len(found) == 0 {
		return &heddlev1.NodesResponse{}, err
	}
	resp := &heddlev1.NodesResponse{}
	if more {
		resp.NextPageToken = paging.Token(paging.Key{ID: id, Node: found[len(found)-1].number})
	}
	found = slices.DeleteFunc(found, func(n nodeRow) bool { return omitted[n.number] })
	numbers := make([]int32, len(found))
	for i, n := range found {
		numbers[i] = n.number
		if n.batch != nil {
			resp.Batches = append(resp.Batches, batchFromRow(n.batch))
			continue
		}
		view, err := v.jobFromRow(ctx, n.job, now)
		if err != nil {
			return nil, err
		}
		resp.Jobs = append(resp.Jobs, view)
	}
	if err := errors.Join(v.showTroubles(ctx, resp.Jobs...), v.showOrigins(ctx, resp.Jobs...)); err != nil {
		return nil, err
	}
	edges, err := v.readDB.EdgesAmong(ctx, db.EdgesAmongParams{WorkflowID: id, Children: numbers, MaxRows: maxEdgesOnPage})
	if err != nil {
		return nil, err
	}
	for _, e := range edges {
		resp.Edges = append(resp.Edges, &heddlev1.Edge{Parent: e.Parent, Child: e.Child, On: uint32(e.OnSet)})
	}
	return resp, nil
}

// nodeRow is the row of a node. Exactly one of job and batch is set.
type nodeRow struct {
	number int32
	job    *jobRow
	batch  *db.Batch
}

// nodesBetween reads up to size nodes in the order of their numbers, from the one after after up to
// until. They are the direct members of batch, unless that is AllNodes. more reports whether others follow.
func (v *Views) nodesBetween(ctx context.Context, id uid.Workflow, batch dag.ID, states tables.StateSet, after, until int32, size int, now time.Time) (found []nodeRow, more bool, err error) {
	jobs, err := v.readDB.NodeJobs(ctx, db.NodeJobsParams{
		WorkflowID: id,
		After:      after,
		Until:      until,
		Batch:      int32(batch),
		MaxRows:    int32(size) + 1,
		Now:        tables.TimeParam(now),
		Leased:     v.leasedNodes(id),
		Blocked:    states.Blocked,
		Running:    states.Running,
		Available:  states.Available,
		Scheduled:  states.Scheduled,
		Retryable:  states.Retryable,
		Outcomes:   states.Outcomes,
	})
	if err != nil {
		return nil, false, err
	}
	batches, err := v.readDB.NodeBatches(ctx, db.NodeBatchesParams{
		WorkflowID: id,
		After:      after,
		Until:      until,
		Parent:     int32(batch),
		MaxRows:    int32(size) + 1,
		Blocked:    states.Blocked,
		Running:    states.Running,
		Outcomes:   states.Outcomes,
	})
	if err != nil {
		return nil, false, err
	}
	for i, j := 0, 0; i < len(jobs) || j < len(batches); {
		if len(found) == size {
			return found, true, nil
		}
		if i == len(jobs) || j < len(batches) && batches[j].Node < jobs[i].Node {
			found = append(found, nodeRow{number: batches[j].Node, batch: &batches[j]})
			j++
			continue
		}
		row := jobRow(jobs[i])
		found = append(found, nodeRow{number: row.Node, job: &row})
		i++
	}
	return found, false, nil
}
