package main

import (
	"context"

	"github.com/dbos-inc/dbos-transact-golang/dbos"
)

// dbosPipeline starts a child workflow for each chunk of items, without a queue.
func dbosPipeline(ctx dbos.Context, spec pipelineSpec) (int, error) {
	items, err := dbos.RunAsStep(ctx, func(context.Context) ([]int, error) { return listItems(spec.Items), nil })
	if err != nil {
		return 0, err
	}
	return sumChunks(items, spec.chunkItems(), slots, func(chunk []int) (pendingSum, error) {
		child, err := dbos.RunWorkflow(ctx, dbosChunk, chunk)
		return func() (int, error) { return child.GetResult() }, err
	})
}

// dbosChunk runs two steps for each item. They run sequentially, because concurrent steps (dbos.Go) are no faster:
// each checkpoint locks the workflow's row.
func dbosChunk(ctx dbos.Context, items []int) (total int, _ error) {
	for _, item := range items {
		extracted, err := dbos.RunAsStep(ctx, func(context.Context) (int, error) { return extract(item), nil })
		if err != nil {
			return 0, err
		}
		transformed, err := dbos.RunAsStep(ctx, func(context.Context) (int, error) { return transform(item, extracted), nil })
		if err != nil {
			return 0, err
		}
		total += transformed
	}
	return total, nil
}

func (d *dbosCaller) pipeline(_ context.Context, spec pipelineSpec) (int, error) {
	run, err := dbos.RunWorkflow(d.ctx, dbosPipeline, spec)
	if err != nil {
		return 0, err
	}
	return run.GetResult()
}
