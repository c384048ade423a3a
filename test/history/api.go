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
	"github.com/heddle-io/heddle/internal/uid"
	heddle "github.com/heddle-io/heddle/sdk"
)

// apiClient makes the calls of the HTTP API that the SDK does not offer. After an error, it uses the next engine.
type apiClient struct {
	workflows  []heddlev1connect.WorkflowServiceClient
	jobs       []heddlev1connect.JobServiceClient
	operations []heddlev1connect.OperationServiceClient
	current    atomic.Int32
}

func newAPIClient(client *http.Client, urls []string) *apiClient {
	c := &apiClient{}
	uncompressed := connect.WithAcceptCompression("gzip", nil, nil)
	for _, url := range urls {
		c.workflows = append(c.workflows, heddlev1connect.NewWorkflowServiceClient(client, url, uncompressed))
		c.jobs = append(c.jobs, heddlev1connect.NewJobServiceClient(client, url))
		c.operations = append(c.operations, heddlev1connect.NewOperationServiceClient(client, url))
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
	return c.commandError(i, err)
}

// commandError marks the errors after which the outcome of a command is unknown.
func (c *apiClient) commandError(engine int32, err error) error {
	switch code := connect.CodeOf(err); {
	case err == nil, code == connect.CodeInternal, code == connect.CodeInvalidArgument, code == connect.CodeFailedPrecondition:
		return err
	default:
		return c.failOver(engine, fmt.Errorf("%w: %w", heddle.ErrUnavailable, err))
	}
}

// retryNodes retries some nodes with one command, and returns those that the engine has refused.
func (c *apiClient) retryNodes(ctx context.Context, runID string, nodes []int) (refused []int, err error) {
	req := &heddlev1.RetryRequest{WorkflowId: runID, Node: int32(nodes[0])}
	for _, node := range nodes[1:] {
		req.OtherNodes = append(req.OtherNodes, int32(node))
	}
	i := c.current.Load()
	res, err := c.workflows[i].Retry(ctx, connect.NewRequest(req))
	if connect.CodeOf(err) == connect.CodeFailedPrecondition {
		return nodes, fmt.Errorf("%w: %w", heddle.ErrRefused, err)
	} else if err != nil {
		return nil, c.commandError(i, err)
	}
	for _, result := range res.Msg.GetResults() {
		if result.GetRefused() != "" {
			refused = append(refused, int(result.GetNode()))
		}
	}
	return refused, nil
}

// retryIDs starts a bulk retry of some jobs.
func (c *apiClient) retryIDs(ctx context.Context, runID string, nodes []int) (operationID string, err error) {
	req := &heddlev1.OperationServiceStartRequest{Id: uid.New().String(), Action: heddlev1.Action_ACTION_RETRY, Selection: &heddlev1.Selection{}}
	for _, node := range nodes {
		req.Selection.Ids = append(req.Selection.Ids, fmt.Sprint(runID, "/", node))
	}
	i := c.current.Load()
	res, err := c.operations[i].Start(ctx, connect.NewRequest(req))
	if err != nil {
		return "", c.commandError(i, err)
	}
	return res.Msg.GetOperation().GetId(), nil
}

func (c *apiClient) operation(ctx context.Context, id string) (*heddlev1.Operation, error) {
	i := c.current.Load()
	res, err := c.operations[i].Get(ctx, connect.NewRequest(&heddlev1.OperationServiceGetRequest{Id: id}))
	if err != nil {
		return nil, c.failOver(i, err)
	}
	return res.Msg.GetOperation(), nil
}
