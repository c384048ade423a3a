//go:build restate

package main

import (
	"context"
	"encoding/json"
	"fmt"

	restate "github.com/restatedev/sdk-go"
)

// restatePipeline calls a service for each chunk of items.
// See https://docs.restate.dev/guides/parallelizing-work.
func restatePipeline(ctx restate.WorkflowContext, spec pipelineSpec) (int, error) {
	items, err := restate.Run(ctx, func(restate.RunContext) ([]int, error) { return listItems(spec.Items), nil })
	if err != nil {
		return 0, err
	}
	return sumChunks(items, spec.chunkItems(), slots/spec.chunkItems(), func(chunk []int) (pendingSum, error) {
		child := restate.Service[int](ctx, "chunk", "process").RequestFuture(chunk)
		return func() (int, error) { return child.Response() }, nil
	})
}

// restateChunk runs two durable steps for each item, one stage at a time.
// See https://docs.restate.dev/develop/go/concurrent-tasks.
func restateChunk(ctx restate.Context, items []int) (total int, _ error) {
	extracted, err := restateStage(ctx, len(items), func(i int) int { return extract(items[i]) })
	if err != nil {
		return 0, err
	}
	transformed, err := restateStage(ctx, len(items), func(i int) int { return transform(items[i], extracted[i]) })
	for _, value := range transformed {
		total += value
	}
	return total, err
}

// restateStage runs count durable steps in parallel, and returns their stored results. It waits for all of them
// together, which costs less than waiting for each in turn.
func restateStage(ctx restate.Context, count int, step func(i int) int) ([]int, error) {
	if count == 1 {
		result, err := restate.Run(ctx, func(restate.RunContext) (int, error) { return step(0), nil })
		return []int{result}, err
	}
	futures := make([]restate.Future, count)
	for i := range futures {
		futures[i] = restate.RunAsync(ctx, func(restate.RunContext) (int, error) { return step(i), nil })
	}
	for _, err := range restate.Wait(ctx, futures...) {
		if err != nil {
			return nil, err
		}
	}
	results := make([]int, count)
	for i, future := range futures {
		result, err := future.(restate.RunAsyncFuture[int]).Result()
		if err != nil {
			return nil, err
		}
		results[i] = result
	}
	return results, nil
}

func (r *restateCaller) pipeline(ctx context.Context, spec pipelineSpec) (total int, err error) {
	body, err := r.post(ctx, fmt.Sprintf("%s/pipeline/%d/run", r.ingressURL, r.lastRun.Add(1)), spec)
	if err != nil {
		return 0, err
	}
	err = json.Unmarshal(body, &total)
	return total, err
}
