package main

import (
	"context"
	"fmt"
	"strconv"

	heddle "github.com/heddle-io/heddle/sdk"
)

var (
	listKind      = heddle.NewKind[int, heddle.None]("list")
	extractKind   = heddle.NewKind[int, int]("extract")
	transformKind = heddle.NewKind[int, int]("transform")
	sumKind       = heddle.NewKind[heddle.None, int]("sum")

	realisticListKind      = heddle.NewKind[int, heddle.None]("realistic-list")
	realisticExtractKind   = heddle.NewKind[int, document]("realistic-extract")
	realisticTransformKind = heddle.NewKind[int, document]("realistic-transform")
	realisticSumKind       = heddle.NewKind[heddle.None, int]("realistic-sum")

	bulkListKind      = heddle.NewKind[int, heddle.None]("bulk-list")
	bulkAdvanceKind   = heddle.NewKind[heddle.None, heddle.None]("bulk-advance")
	bulkTransformKind = heddle.NewKind[[2]int, int]("bulk-transform") // the item and its first result
	bulkSumKind       = heddle.NewKind[heddle.None, int]("bulk-sum")
)

// registerPipeline follows docs/workflows.md: a producer adds a nested batch for each item.
func registerPipeline(w *heddle.Worker) {
	listKind.Do(w, func(ctx context.Context, count int) error {
		return produceItems(ctx, count, extractKind, transformKind)
	})
	extractKind.Handle(w, func(_ context.Context, item int) (int, error) { return extract(item), nil })
	transformKind.Handle(w, func(ctx context.Context, item int) (int, error) {
		extracted, err := extractKind.Result(ctx, "extract")
		if err != nil {
			return 0, err
		}
		return transform(item, extracted), nil
	})
	sumKind.Handle(w, func(ctx context.Context, _ heddle.None) (int, error) { return sumResults(ctx, transformKind) })
}

// registerRealisticPipeline is registerPipeline with handlers that take time and return documents.
func registerRealisticPipeline(w *heddle.Worker) {
	realisticListKind.Do(w, func(ctx context.Context, count int) error {
		return produceItems(ctx, count, realisticExtractKind, realisticTransformKind)
	})
	realisticExtractKind.Handle(w, func(_ context.Context, item int) (document, error) { return fetchDocument(extract(item)), nil })
	realisticTransformKind.Handle(w, func(ctx context.Context, item int) (document, error) {
		extracted, err := realisticExtractKind.Result(ctx, "extract")
		if err != nil {
			return document{}, err
		}
		return fetchDocument(transform(item, extracted.Value)), nil
	})
	realisticSumKind.Handle(w, func(ctx context.Context, _ heddle.None) (total int, _ error) {
		for member, err := range realisticTransformKind.AllResults(ctx, "items") {
			if err != nil {
				return 0, err
			}
			total += member.Value.Value
		}
		return total, nil
	})
}

// registerBulkPipeline adds the handlers for a batch per stage. The second producer reads all results of the first stage.
func registerBulkPipeline(w *heddle.Worker) {
	bulkListKind.Do(w, func(ctx context.Context, count int) error {
		for _, item := range listItems(count) {
			heddle.Then(ctx).Add(extractKind.Job(item))
		}
		return nil
	})
	bulkAdvanceKind.Do(w, func(ctx context.Context, _ heddle.None) error {
		for member, err := range extractKind.AllResults(ctx, "extracts") {
			if err != nil {
				return err
			}
			item, err := extractKind.ArgsOf(member)
			if err != nil {
				return err
			}
			heddle.Then(ctx).Add(bulkTransformKind.Job([2]int{item, member.Value}))
		}
		return nil
	})
	bulkTransformKind.Handle(w, func(_ context.Context, args [2]int) (int, error) { return transform(args[0], args[1]), nil })
	bulkSumKind.Handle(w, func(ctx context.Context, _ heddle.None) (int, error) { return sumResults(ctx, bulkTransformKind) })
}

func sumResults[A any](ctx context.Context, kind heddle.Kind[A, int]) (total int, _ error) {
	for member, err := range kind.AllResults(ctx, "items") {
		if err != nil {
			return 0, err
		}
		total += member.Value
	}
	return total, nil
}

// produceItems adds the items with Then. Nested batches must fit in one API message, so it splits a longer list across
// AddNow calls, as docs/workflow-reference.md advises.
func produceItems[R any](ctx context.Context, count int, first, second heddle.Kind[int, R]) error {
	const itemsPerMessage = 10_000
	items := listItems(count)
	for len(items) > itemsPerMessage {
		page := items[:itemsPerMessage]
		if err := heddle.AddNow(ctx, "from/"+strconv.Itoa(page[0]), func(g *heddle.Group) { addItems(g, page, first, second) }); err != nil {
			return err
		}
		items = items[itemsPerMessage:]
	}
	addItems(heddle.Then(ctx), items, first, second)
	return nil
}

func addItems[R any](g *heddle.Group, items []int, first, second heddle.Kind[int, R]) {
	for _, item := range items {
		stages := g.Batch("item-" + strconv.Itoa(item))
		extracted := stages.Add(first.Job(item, heddle.JobOptions{Name: "extract"}))
		stages.Add(second.Job(item)).After(extracted)
	}
}

func (h *heddleCaller) pipeline(ctx context.Context, spec pipelineSpec) (int, error) {
	wf := heddle.NewWorkflow("pipeline")
	batch, sum := wf.Batch("items"), sumKind
	switch {
	case spec.IsBulk:
		extracts := wf.Batch("extracts")
		extracts.AddFrom(bulkListKind.Job(spec.Items))
		batch.After(extracts)
		batch.AddFrom(bulkAdvanceKind.Job(heddle.None{}))
		sum = bulkSumKind
	case spec.IsRealistic:
		batch.AddFrom(realisticListKind.Job(spec.Items))
		sum = realisticSumKind
	default:
		batch.AddFrom(listKind.Job(spec.Items))
	}
	wf.Add(sum.Job(heddle.None{}, heddle.JobOptions{Name: "sum"})).After(batch)
	run, err := h.client.Submit(ctx, wf)
	if err != nil {
		return 0, err
	}
	outcome, err := run.Wait(ctx)
	if err != nil {
		return 0, err
	}
	if outcome != heddle.Succeeded {
		return 0, fmt.Errorf("the pipeline's outcome is %v", outcome)
	}
	return sum.ResultOf(ctx, run, "sum")
}
