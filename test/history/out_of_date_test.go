package history

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/rounds"
	heddle "github.com/heddle-io/heddle/sdk"
)

func TestFollowingAllAdviceGivesTheResultsWithoutTheOutage(t *testing.T) {
	const concurrentPipelines = 8
	operator := newPipelineOperator(t, startCluster(t, 1).URLs()[0])
	pipelines := make([]*pipeline, cmp.Or(*runsFlag, rounds.Of(100, 1000)))
	for i := range pipelines {
		pipelines[i] = generatePipeline(*seedFlag + uint64(i))
	}
	worker := heddle.NewWorker(operator.client, heddle.WorkerConfig{Slots: 200, NoJobLogs: true})
	pipelineKind.Do(worker, func(_ context.Context, args pipelineArgs) error {
		return pipelines[args.Seed-*seedFlag].handle(args.Job)
	})
	workerCtx, stopWorker := context.WithCancel(t.Context())
	var working, playing sync.WaitGroup
	working.Go(func() {
		if err := worker.Run(workerCtx); workerCtx.Err() == nil {
			t.Errorf("the worker has stopped: %v", err)
		}
	})
	slots := make(chan struct{}, concurrentPipelines)
	for _, p := range pipelines {
		slots <- struct{}{}
		playing.Go(func() {
			defer func() { <-slots }()
			ctx, cancel := context.WithTimeout(t.Context(), 3*await.Patience)
			defer cancel()
			if err := p.followAdvice(ctx, operator); err != nil {
				t.Errorf("seed %d: %v\n%s", p.seed, err, strings.Join(p.description, "\n"))
			}
		})
	}
	playing.Wait()
	stopWorker()
	working.Wait()
}

func newPipelineOperator(t *testing.T, url string) pipelineOperator {
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{url}, RetryFor: await.Patience, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	httpClient := &http.Client{Transport: &http.Transport{}}
	t.Cleanup(httpClient.CloseIdleConnections)
	workflows := heddlev1connect.NewWorkflowServiceClient(httpClient, url)
	return pipelineOperator{
		client: client,
		retry: func(ctx context.Context, runID string) ([]string, error) {
			res, err := workflows.Retry(ctx, connect.NewRequest(&heddlev1.RetryRequest{WorkflowId: runID, Recommended: true}))
			if err != nil {
				return nil, err
			}
			return res.Msg.GetNotes(), nil
		},
		rerun: func(ctx context.Context, runID string, nodes []int32) error {
			_, err := workflows.Rerun(ctx, connect.NewRequest(&heddlev1.RerunRequest{WorkflowId: runID, Node: nodes[0], OtherNodes: nodes[1:]}))
			return err
		},
	}
}
