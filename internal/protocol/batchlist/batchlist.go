// Package batchlist reads all batches of a workflow. An engine shows only the first ones with the workflow, which is
// enough to look at, but not to decide by. The package starts no goroutine.
package batchlist

import (
	"cmp"
	"slices"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// MaxShown is how many batches an engine shows with a workflow, or as the members of a batch.
const MaxShown = 1000

// Lister calls BatchService/List.
type Lister func(*heddlev1.BatchServiceListRequest) (*heddlev1.BatchServiceListResponse, error)

// Read returns the batches of a workflow that are in one of the states, by their numbers. Without states, it returns all.
func Read(list Lister, workflow string, states ...heddlev1.State) (batches []*heddlev1.Batch, err error) {
	req := &heddlev1.BatchServiceListRequest{WorkflowId: workflow, States: states, PageSize: 500}
	for more := true; more; more = req.GetPageToken() != "" {
		page, err := list(req)
		if err != nil {
			return nil, err
		}
		for _, found := range page.GetBatches() {
			batches = append(batches, found.GetBatch())
		}
		req.PageToken = page.GetNextPageToken()
	}
	slices.SortFunc(batches, func(a, b *heddlev1.Batch) int { return cmp.Compare(a.GetNode(), b.GetNode()) })
	return batches, nil
}

// Complete adds to a workflow the batches that the engine has left out, or those of them that are in one of the states.
// It makes no call for a workflow with few batches. After an error, the workflow is as it was.
func Complete(list Lister, w *heddlev1.Workflow, states ...heddlev1.State) error {
	shown := w.GetBatches()
	if len(shown) < MaxShown {
		return nil
	}
	all, err := Read(list, w.GetId(), states...)
	for _, b := range all {
		if b.GetNode() > shown[len(shown)-1].GetNode() && b.GetNode() <= w.GetNodes() { // a later one was added meanwhile
			w.Batches = append(w.Batches, b)
		}
	}
	return err
}
