package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
)

const (
	// pipelineItems is the size of the pipeline workload, unless -n is given.
	pipelineItems = 10_000
	// realisticItems is the size of the pipeline-realistic workload, unless -n is given.
	realisticItems = 2000
	// warmUpItems is the size of the unmeasured pipeline that opens connections and prepares statements.
	warmUpItems = 100
	// bulkChunkItems is how many items share a child workflow in the bulk pipelines of DBOS and Restate.
	bulkChunkItems = 50
)

// pipelineSpec describes one pipeline.
type pipelineSpec struct {
	Items int
	// IsBulk lets a peer regroup the work by stage or in chunks, so that an item may wait for other items.
	IsBulk bool
	// IsRealistic makes the handlers take time and return documents; see pipeline_realistic.go.
	IsRealistic bool
}

func isPipeline(workload string) bool {
	return workload == "pipeline" || workload == "pipeline-bulk" || workload == realisticPipeline
}

// pipelineOf returns the pipeline of a workload. If items is 0, the pipeline has its default size.
func pipelineOf(workload string, items int) pipelineSpec {
	if workload == realisticPipeline {
		return pipelineSpec{Items: cmp.Or(items, realisticItems), IsRealistic: true}
	}
	return pipelineSpec{Items: cmp.Or(items, pipelineItems), IsBulk: workload == "pipeline-bulk"}
}

// chunkItems returns how many items share a child workflow in DBOS and Restate.
func (s pipelineSpec) chunkItems() int {
	if s.IsBulk {
		return bulkChunkItems
	}
	return 1
}

// pipelinePeer is a peer that runs the pipeline workload, with the handlers in this process.
type pipelinePeer interface {
	open(ctx context.Context, dsn string, o options) error
	close()
	enginePids() []int
	// pipeline runs listItems, then extract and transform for each item, and returns the stored sum of the results.
	// The result of extract is committed before transform starts, so that each stage can be retried separately.
	pipeline(ctx context.Context, spec pipelineSpec) (int, error)
}

var pipelinePeers = map[string]func() pipelinePeer{
	"heddle":       func() pipelinePeer { return &heddleCaller{heddleSystem: heddleSystem{nodes: 1}} },
	"heddle-three": func() pipelinePeer { return &heddleCaller{heddleSystem: heddleSystem{nodes: 3}} },
	"river":        func() pipelinePeer { return &riverPipeline{} },
	"dbos":         func() pipelinePeer { return &dbosCaller{} },
	"restate":      func() pipelinePeer { return newRestate().(pipelinePeer) },
}

// listItems is the producer's work.
func listItems(count int) []int {
	items := make([]int, count)
	for i := range items {
		items[i] = i + 1
	}
	return items
}

// extract is an item's first stage.
func extract(item int) int { return 2 * item }

// transform is an item's second stage. It multiplies, so that the sum is wrong if two items swap their first results.
func transform(item, extracted int) int { return item * extracted }

// measurePipeline measures one pipeline, from its submission until the caller has the sum.
func measurePipeline(ctx context.Context, pg *postgres, dsn string, o options, r *Result) error {
	peer := pipelinePeers[r.Peer]()
	defer peer.close()
	spec := pipelineOf(r.Workload, o.items)
	if spec.IsRealistic {
		o.slots = realisticSlots
	}
	if err := peer.open(ctx, dsn, o); err != nil {
		return err
	}
	if err := checkPipeline(ctx, peer, pipelineOf(r.Workload, warmUpItems)); err != nil {
		return fmt.Errorf("warm up: %w", err)
	}
	var profiling sync.WaitGroup
	defer profiling.Wait()
	if o.profile != "" && r.Peer == "heddle" {
		profiling.Go(func() { profile(filepath.Join(o.profile, "engine-"+r.Workload+".pprof"), o.seconds) })
	}
	all := processes{postgres: o.postgres, engines: peer.enginePids(), worker: os.Getpid()}
	m := &meter{pg: pg, processes: all, options: o, result: r}
	jobs := 2*spec.Items + 2 // with the producer and the sum
	err := m.measure(ctx, jobs, func() error { return checkPipeline(ctx, peer, spec) })
	if spec.IsRealistic {
		r.TimesIdeal = round(r.Seconds / idealTime(spec.Items).Seconds())
	}
	return err
}

// checkPipeline runs a pipeline, and returns an error if its sum is wrong.
func checkPipeline(ctx context.Context, peer pipelinePeer, spec pipelineSpec) error {
	want := 0
	for _, item := range listItems(spec.Items) {
		want += transform(item, extract(item))
	}
	got, err := peer.pipeline(ctx, spec)
	return checkResult(got, want, err)
}

// pendingSum waits for the result of a child that has been started.
type pendingSum func() (int, error)

// sumChunks starts a child for each chunk of items, at most limit at a time, and adds up their results.
// It is deterministic, so that a workflow may call it.
func sumChunks(items []int, chunkItems, limit int, start func(chunk []int) (pendingSum, error)) (total int, _ error) {
	chunks := slices.Collect(slices.Chunk(items, chunkItems))
	var started []pendingSum
	for finished := range chunks {
		for len(started) < min(finished+limit, len(chunks)) {
			child, err := start(chunks[len(started)])
			if err != nil {
				return 0, err
			}
			started = append(started, child)
		}
		sum, err := started[finished]()
		if err != nil {
			return 0, err
		}
		total += sum
	}
	return total, nil
}
