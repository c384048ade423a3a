package history

import (
	"context"
	"fmt"
	"net/http"
	"sync/atomic"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/test/await"
	heddle "github.com/heddle-io/heddle/sdk"
)

// apiClient makes the calls of the HTTP API that the SDK does not offer. After an error, it uses the next engine.
type apiClient struct {
	workflows []heddlev1connect.WorkflowServiceClient
	jobs      []heddlev1connect.JobServiceClient
	current   atomic.Int32
}

func newAPIClient(client *http.Client, urls []string) *apiClient {
	c := &apiClient{}
	uncompressed := connect.WithAcceptCompression("gzip", nil, nil)
	for _, url := range urls {
		c.workflows = append(c.workflows, heddlev1connect.NewWorkflowServiceClient(client, url, uncompressed))
		c.jobs = append(c.jobs, heddlev1connect.NewJobServiceClient(client, url))
	}
	return c
}

func (c *apiClient) failOver(from int32, err error) error {
	if err != nil {
		c.current.CompareAndSwap(from, (from+1)%int32(len(c.workflows)))
	}
	return err
}

func (c *apiClient) list(ctx context.Context, g graph, runID string) (listing, error) {
	i := c.current.Load()
	res, err := c.workflows[i].Nodes(ctx, connect.NewRequest(&heddlev1.NodesRequest{WorkflowId: runID, PageSize: 500}))
	if err != nil {
		return nil, c.failOver(i, err)
	}
	l, err := g.convertListing(res.Msg)
	if err != nil {
		return nil, await.Abort(err)
	}
	return l, nil
}

func (c *apiClient) get(ctx context.Context, runID string) (*heddlev1.Workflow, error) {
	i := c.current.Load()
	res, err := c.workflows[i].Get(ctx, connect.NewRequest(&heddlev1.GetRequest{WorkflowId: runID}))
	if err != nil {
		return nil, c.failOver(i, err)
	}
	return res.Msg.GetWorkflow(), nil
}

func (c *apiClient) runNow(ctx context.Context, runID string, node int) error {
	i := c.current.Load()
	_, err := c.jobs[i].RunNow(ctx, connect.NewRequest(&heddlev1.JobServiceRunNowRequest{Id: fmt.Sprint(runID, "/", node)}))
	if code := connect.CodeOf(err); err != nil && code != connect.CodeFailedPrecondition && code != connect.CodeInternal {
		err = fmt.Errorf("%w: %w", heddle.ErrUnavailable, err)
	}
	return c.failOver(i, err)
}
