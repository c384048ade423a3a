package views

import (
	"context"
	"fmt"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
)

// cardsOfBatch lays out one batch with its contents. It omits the nodes that are on no card of the whole workflow.
func (v *Views) cardsOfBatch(ctx context.Context, whole *shownWorkflow, batch int32) (*cardSet, error) {
	if batch < 0 {
		return nil, tables.Invalid("batch is %d, which is not the number of a node", batch)
	}
	contents, err := v.readContentsOfBatch(ctx, whole, batch)
	if err != nil {
		return nil, fmt.Errorf("cards of batch %s/%d: %w", whole.id, batch, err)
	}
	spans := []cardSpan{{batch, batch}}
	for _, node := range contents {
		spans = appendSpan(spans, cardSpan{node, node})
	}
	cs, err := v.layOutSmall(ctx, whole.id, whole.merging, spans)
	if cs == nil && err == nil {
		return nil, tables.Invalid("batch %d is too large for a graph of its own; request the graph of the whole workflow", batch)
	}
	return cs, err
}

// readContentsOfBatch returns the nodes in a batch, at any depth and in ascending order. It stops above LayoutNodes.
func (v *Views) readContentsOfBatch(ctx context.Context, whole *shownWorkflow, batch int32) ([]int32, error) {
	_, row, err := v.readBatchRow(ctx, whole.id, batch)
	if err != nil {
		return nil, err
	}
	batches, err := v.readDB.BatchesWithin(ctx, db.BatchesWithinParams{WorkflowID: whole.id, Batch: batch, Lo: row.Lo, Hi: row.Hi})
	if err != nil {
		return nil, err
	}
	// MemberSpans always includes the root's members, whose numbers may lie between those of the batch's members.
	params := db.MemberSpansParams{WorkflowID: whole.id, Lo: max(row.Lo, batch+1), Hi: row.Hi}
	ofRoot, err := v.readDB.MemberSpans(ctx, params)
	if err != nil {
		return nil, err
	}
	omitted := make([]cardSpan, len(ofRoot))
	for i, s := range ofRoot {
		omitted[i] = cardSpan{s.Lo, s.Hi}
	}
	params.Batches = batches
	spans, err := v.readDB.MemberSpans(ctx, params)
	var nodes []int32
	for _, s := range spans {
		for node := s.Lo; node <= s.Hi && len(nodes) <= int(v.thresholds.LayoutNodes); node++ {
			isShown := node > whole.cardSet.nodeCount || whole.cardSet.cardOf(node) != noCard // the run may have grown since its layout
			if isShown && !spansContain(omitted, node) {
				nodes = append(nodes, node)
			}
		}
	}
	return nodes, err
}
