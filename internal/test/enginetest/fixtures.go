package enginetest

import (
	"context"
	"fmt"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
)

// In makes a node a member of a batch.
func In(batch string, n *heddlev1.NodeSpec) *heddlev1.NodeSpec {
	n.In = batch
	return n
}

// BigBatch returns a batch that is just large enough to be started or cancelled in chunks.
func BigBatch(after ...*heddlev1.ParentRef) []*heddlev1.NodeSpec {
	nodes := []*heddlev1.NodeSpec{Batch("big", after...)}
	for i := range 2001 {
		nodes = append(nodes, In("big", Job(fmt.Sprintf("j%d", i), "k")))
	}
	return nodes
}

// QuickRetries returns options that retry a job immediately.
func QuickRetries(attempts int32) *heddlev1.JobOptions {
	none := 0.0
	return &heddlev1.JobOptions{Retry: &heddlev1.RetryPolicy{
		Attempts: attempts, Backoff: heddlev1.Backoff_BACKOFF_FIXED, Initial: durationpb.New(time.Millisecond), Jitter: &none,
	}}
}

// Succeeding returns handlers that succeed without doing anything.
func Succeeding(kinds ...string) map[string]Handler {
	all := map[string]Handler{}
	for _, kind := range kinds {
		all[kind] = func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport { return Succeed("") }
	}
	return all
}

// WorkNoops runs a worker for the kind "noop". The channel receives the workflow id of each job that starts, in hex.
func WorkNoops(c *Client) <-chan string {
	started := make(chan string, 1000)
	c.Work(8, map[string]Handler{"noop": func(_ context.Context, l *heddlev1.Lease) *heddlev1.AttemptReport {
		started <- fmt.Sprintf("%x", l.GetWorkflowId())
		return Succeed("")
	}})
	return started
}

// WantWatchEnds reads a stream to its end, and checks the last state.
func WantWatchEnds(t *testing.T, stream *connect.ServerStreamForClient[heddlev1.WatchResponse], want heddlev1.State) {
	t.Helper()
	var last heddlev1.State
	for stream.Receive() {
		last = stream.Msg().GetWorkflow().GetState()
	}
	if err := stream.Err(); err != nil || last != want {
		t.Errorf("watched to the end: %v, %v; want %v", last, err, want)
	}
}

// AwaitLimitReason waits until a limit holds back one of the jobs, and returns the explanation.
func AwaitLimitReason(t *testing.T, c *Client, ids ...string) (text string) {
	t.Helper()
	await.Until(t, "an explanation", func() bool {
		for _, id := range ids {
			res, err := c.Jobs.Explain(t.Context(), connect.NewRequest(&heddlev1.JobServiceExplainRequest{Id: id}))
			if err != nil {
				return false // its engine may be starting
			}
			for _, r := range res.Msg.GetReasons() {
				if r.GetCode() == "limit" {
					text = r.GetText()
				}
			}
		}
		return text != ""
	})
	return text
}
