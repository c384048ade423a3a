package heddle

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/batchlist"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// getWorkflow reads a workflow with all its batches. A submitter may not list them, and gets only the first.
func (c *Client) getWorkflow(ctx context.Context, op, id string) (*heddlev1.Workflow, error) {
	w, err := c.getWorkflowSummary(ctx, op, id)
	if err != nil {
		return nil, err
	}
	return w, c.addOmittedBatches(ctx, op, w)
}

// getWorkflowSummary reads a workflow with its first batches.
func (c *Client) getWorkflowSummary(ctx context.Context, op, id string) (*heddlev1.Workflow, error) {
	res, err := call(ctx, c, op, rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (*heddlev1.GetResponse, error) {
		return messageOf(rpc.API(e).Workflows.Get(ctx, connect.NewRequest(&heddlev1.GetRequest{WorkflowId: id})))
	})
	return res.GetWorkflow(), err
}

// addOmittedBatches adds the remaining batches to a workflow from getWorkflowSummary.
func (c *Client) addOmittedBatches(ctx context.Context, op string, w *heddlev1.Workflow) error {
	err := batchlist.Complete(func(req *heddlev1.BatchServiceListRequest) (*heddlev1.BatchServiceListResponse, error) {
		return call(ctx, c, op, rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (*heddlev1.BatchServiceListResponse, error) {
			return messageOf(rpc.API(e).Batches.List(ctx, connect.NewRequest(req)))
		})
	}, w)
	if errors.Is(err, ErrDenied) {
		return nil
	}
	return err
}

// listJobs reads a page of jobs.
func (c *Client) listJobs(ctx context.Context, op string, req *heddlev1.JobServiceListRequest) (*heddlev1.JobServiceListResponse, error) {
	return call(ctx, c, op, rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (*heddlev1.JobServiceListResponse, error) {
		return messageOf(rpc.API(e).Jobs.List(ctx, connect.NewRequest(req)))
	})
}

// batchesWithin returns the batch at a path, followed by those inside it. It returns nil if no batch has that path.
func batchesWithin(batches []*heddlev1.Batch, path string) []*heddlev1.Batch {
	var inside []*heddlev1.Batch
	numbers := make(map[int32]bool)
	for _, b := range batches { // they are listed depth first, so each comes after its parent
		if b.GetPath() == path || numbers[b.GetParent()] {
			numbers[b.GetNode()] = true
			inside = append(inside, b)
		}
	}
	return inside
}

// jobIDAt returns the id of the job at a path, or an error that wraps ErrNotFound.
func (c *Client) jobIDAt(ctx context.Context, op string, w *heddlev1.Workflow, path string) (string, error) {
	job, err := c.jobAt(ctx, op, w, path)
	if job == nil && err == nil {
		err = fmt.Errorf("%s: no node has the path %q: %w", op, path, ErrNotFound)
	}
	return job.GetId(), err
}

// jobAt finds the job at a path, which may lead through flows. It returns nil if there is none.
func (c *Client) jobAt(ctx context.Context, op string, w *heddlev1.Workflow, path string) (*heddlev1.Job, error) {
	parentPath, name := "", path
	if i := strings.LastIndexByte(path, '/'); i >= 0 {
		parentPath, name = path[:i], path[i+1:]
	}
	filter := &heddlev1.JobFilter{WorkflowId: new(w.GetId()), Name: &name, Batch: new(int32)}
	if parentPath == "" {
		if w.GetFlow() { // the paths of its calls begin at the root
			*filter.Batch = 1
		}
	} else if inside := batchesWithin(w.GetBatches(), parentPath); len(inside) > 0 {
		filter.Batch = &inside[0].Node
	} else {
		flow, err := c.jobAt(ctx, op, w, parentPath) // the parent is not a batch, so it can only be a flow
		if flow == nil {
			return nil, err
		}
		filter.Batch = &flow.Node
	}
	jobs, err := c.firstJobs(ctx, op, filter)
	if len(jobs) == 0 {
		return nil, err
	}
	return jobs[0], nil
}

// firstJobs returns the first page of a filter's jobs that is not empty. It returns none only if no job matches.
func (c *Client) firstJobs(ctx context.Context, op string, filter *heddlev1.JobFilter) ([]*heddlev1.Job, error) {
	for token := ""; ; {
		res, err := c.listJobs(ctx, op, &heddlev1.JobServiceListRequest{Filter: filter, PageToken: token})
		if err != nil || len(res.GetJobs()) > 0 {
			return res.GetJobs(), err
		}
		token = res.GetNextPageToken()
		if token == "" {
			return nil, nil
		}
	}
}
