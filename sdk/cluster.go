package heddle

import (
	"context"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// ResumeCluster ends the cluster's hold, so that jobs and scheduled runs start again. A cluster is on hold if its
// database was copied, restored or adopted, or if an engine was started with Paused. The call needs the role admin, and
// does nothing if there is no hold.
//
// After a restore, work that finished after the backup runs again. So call it only when a person has confirmed that, and
// never whenever your program starts.
func (c *Client) ResumeCluster(ctx context.Context) error {
	_, err := call(ctx, c, "resume the cluster", rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (struct{}, error) {
		_, err := rpc.API(e).Cluster.Resume(ctx, connect.NewRequest(&heddlev1.ClusterServiceResumeRequest{}))
		return struct{}{}, err
	})
	return err
}
