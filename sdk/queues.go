package heddle

import (
	"context"
	"time"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// QueueStatus is a snapshot of a queue.
type QueueStatus struct {
	Name   string
	Paused bool
	// Available is the number of jobs that are due and waiting. The count is capped; More is true if there are more.
	Available int64
	More      bool
	Running   int64
	// Oldest is when the job that has waited longest became due, or zero if none
	// is waiting.
	Oldest time.Time
}

// Queues lists the queues the engine knows.
func (c *Client) Queues(ctx context.Context) ([]QueueStatus, error) {
	return call(ctx, c, "list queues", rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) ([]QueueStatus, error) {
		res, err := rpc.API(e).Queues.List(ctx, connect.NewRequest(&heddlev1.QueueServiceListRequest{}))
		if err != nil {
			return nil, err
		}
		all := make([]QueueStatus, len(res.Msg.GetQueues()))
		for i, q := range res.Msg.GetQueues() {
			all[i] = QueueStatus{
				Name: q.GetName(), Paused: q.GetPaused(), Available: q.GetAvailable(), More: q.GetMore(), Running: q.GetRunning(), Oldest: timeOf(q.GetOldest()),
			}
		}
		return all, nil
	})
}

// PauseQueue keeps jobs in the queue from starting; running jobs finish. A
// queue can be paused before it has had any jobs, so a misspelt name is not an
// error.
func (c *Client) PauseQueue(ctx context.Context, queue string) error {
	_, err := call(ctx, c, "pause queue "+queue, rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (struct{}, error) {
		_, err := rpc.API(e).Queues.Pause(ctx, connect.NewRequest(&heddlev1.QueueServicePauseRequest{Queue: queue}))
		return struct{}{}, err
	})
	return err
}

// ResumeQueue lets the jobs of a paused queue start again.
func (c *Client) ResumeQueue(ctx context.Context, queue string) error {
	_, err := call(ctx, c, "resume queue "+queue, rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (struct{}, error) {
		_, err := rpc.API(e).Queues.Resume(ctx, connect.NewRequest(&heddlev1.QueueServiceResumeRequest{Queue: queue}))
		return struct{}{}, err
	})
	return err
}
