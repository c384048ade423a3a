//go:build slow

package engine

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/internal/test/rounds"
)

// At whatever moment the engine gives up its connections, a submission gets an error that says to try again.
func TestSubmissionsWhileConnectionsBreak(t *testing.T) {
	t.Parallel()
	e := startEngine(t, testConfig(t, pgtest.DSN(t)))
	c := enginetest.Dial(t, e.Addr())
	var left atomic.Int64
	left.Store(int64(rounds.Of(100, 400)))
	var wg sync.WaitGroup
	for n := range 4 {
		wg.Go(func() {
			graph := &heddlev1.Graph{}
			for range 1 + n*n*20 {
				graph.Nodes = append(graph.Nodes, &heddlev1.NodeSpec{Node: &heddlev1.NodeSpec_Job{Job: &heddlev1.JobSpec{Kind: "k"}}})
			}
			for i := left.Add(-1); i > 0; i = left.Add(-1) {
				res, err := c.WorkflowServiceClient.Submit(t.Context(), connect.NewRequest(&heddlev1.SubmitRequest{
					Submissions: []*heddlev1.Submission{{Name: "w", Work: &heddlev1.Submission_Graph{Graph: graph}}},
				}))
				if err == nil && res.Msg.GetResults()[0].GetCode() != "" {
					err = errors.New(res.Msg.GetResults()[0].String())
				}
				if err != nil && connect.CodeOf(err) != connect.CodeUnavailable {
					t.Error(err)
				}
				if err == nil && i%3 == 0 {
					e.pg.Break()
				}
			}
		})
	}
	wg.Wait()
}
