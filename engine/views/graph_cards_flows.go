package views

import (
	"context"
	"maps"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/dag/layout"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// To its workflow, a flow is one job. Its calls, and the nodes inside them, are on no card and in
// no count of the workflow. The other nodes are called the workflow's own. This file makes the
// cards of a workflow whose flows have made calls.

// ownSpansWindow is how many nodes one statement reads to find the own ones.
const ownSpansWindow = 200_000

// ownBatches is the set of a workflow's batches that are not inside a flow. It is nil if the
// workflow has no calls, and then contains every batch.
type ownBatches map[int32]bool

func (o ownBatches) has(batch int32) bool { return o == nil || batch == 0 || o[batch] }

// readOwnBatches returns the own batches of workflows and the sums of their counters. It leaves out the workflows that have no calls.
func (v *Views) readOwnBatches(ctx context.Context, ids []uid.Workflow) (map[uid.Workflow]ownBatches, []db.BatchSumsRow, error) {
	withCalls, err := v.readDB.WorkflowsWithCalls(ctx, ids)
	if err != nil || len(withCalls) == 0 {
		return nil, nil, err
	}
	batches, err := v.readDB.OwnBatches(ctx, withCalls)
	if err != nil {
		return nil, nil, err
	}
	own := map[uid.Workflow]ownBatches{}
	indexOf := map[uid.Workflow]int{}
	sums := make([]db.BatchSumsRow, len(withCalls))
	for i, id := range withCalls {
		own[id] = ownBatches{}
		indexOf[id] = i
		sums[i].WorkflowID = id
	}
	for _, b := range batches {
		own[b.WorkflowID][b.Node] = true
		s := &sums[indexOf[b.WorkflowID]]
		s.Batches++
		s.Total += int64(b.Total)
		s.Succeeded += int64(b.Succeeded)
		s.Failed += int64(b.Failed)
		s.Cancelled += int64(b.Cancelled)
		s.Skipped += int64(b.Skipped)
		switch dag.Outcome(b.Outcome) {
		case dag.Succeeded:
			s.BatchesSucceeded++
		case dag.Failed:
			s.BatchesFailed++
		case dag.Cancelled:
			s.BatchesCancelled++
		case dag.Skipped:
			s.BatchesSkipped++
		}
	}
	return own, sums, nil
}

// readBatchSums adds up the counters of the own batches of workflows.
func (v *Views) readBatchSums(ctx context.Context, ids []uid.Workflow) ([]db.BatchSumsRow, map[uid.Workflow]ownBatches, error) {
	own, sums, err := v.readOwnBatches(ctx, ids)
	if err != nil || len(own) == len(ids) {
		return sums, own, err
	}
	plain, err := v.readDB.BatchSums(ctx, slices.DeleteFunc(slices.Clone(ids), func(id uid.Workflow) bool { return own[id] != nil }))
	return append(sums, plain...), own, err
}

// cardsWithCalls returns the cards of a workflow that has calls, or nil if it has none. last is
// the cached set of cards, or nil. That is still valid if only calls were added since, so the
// function first checks just the new nodes.
func (v *Views) cardsWithCalls(ctx context.Context, id uid.Workflow, merging cardMerging, nodes int32, last *cardSet) (*cardSet, error) {
	own, _, err := v.readOwnBatches(ctx, []uid.Workflow{id})
	if err != nil || own[id] == nil || nodes == 1 {
		return nil, err
	}
	keep := func(cs *cardSet) *cardSet {
		cs.nodeCount, cs.hasCalls = nodes, true
		v.cardCache.put(id, merging, cs)
		return cs
	}
	if last != nil && last.hasCalls && last.nodeCount < nodes {
		added, err := v.readOwnSpans(ctx, id, own[id], cardSpan{last.nodeCount + 1, nodes})
		if err != nil {
			return nil, err
		}
		if len(added) == 0 {
			return keep(new(*last)), nil
		}
	}
	ranges, stored, err := v.readCards(ctx, id)
	if err != nil {
		return nil, err
	}
	laidOut := nodesCoveredBy(ranges)
	added, err := v.readOwnSpans(ctx, id, own[id], cardSpan{laidOut + 1, nodes})
	if err != nil {
		return nil, err
	}
	if len(added) > 0 {
		const hasCalls = true
		if cs, err := v.layOutWorkflow(ctx, id, merging, append([]cardSpan{{1, laidOut}}, added...), nodes, hasCalls); cs != nil || err != nil {
			return cs, err
		}
	}
	if len(ranges) > 0 {
		return keep(storedCardsWithAdded(&ranges[0], stored, merging, added)), nil
	}
	if len(added) > 0 && added[0].lo == 2 {
		didStore, err := v.storeFirstLayout(ctx, id, added[0].hi)
		if err != nil {
			return nil, err
		}
		if didStore {
			return v.cardsWithCalls(ctx, id, merging, nodes, nil)
		}
	}
	cs, err := v.cardsOfLoneJob(ctx, id)
	if err != nil {
		return nil, err
	}
	return keep(cs), nil
}

// readOwnSpans returns the own nodes within a span.
func (v *Views) readOwnSpans(ctx context.Context, id uid.Workflow, own ownBatches, within cardSpan) (spans []cardSpan, err error) {
	params := db.MemberSpansParams{WorkflowID: id, Batches: slices.Collect(maps.Keys(own))}
	for params.Lo = within.lo; params.Lo <= within.hi; params.Lo = params.Hi + 1 {
		params.Hi = params.Lo + min(within.hi-params.Lo, ownSpansWindow-1)
		rows, err := v.readDB.MemberSpans(ctx, params)
		if err != nil {
			return nil, err
		}
		for _, r := range rows {
			spans = appendSpan(spans, cardSpan{r.Lo, r.Hi})
		}
	}
	return spans, nil
}

// storedCardsWithAdded returns the stored cards. It puts the own nodes that were added after them on the card "appended".
func storedCardsWithAdded(ranges *db.GroupRange, stored *layout.Picture, merging cardMerging, added []cardSpan) *cardSet {
	laidOut := tables.NodesCoveredByCards(ranges.Los)
	if len(added) == 0 {
		return newCardSet(laidOut, ranges, stored, merging)
	}
	cs := newCardSet(added[len(added)-1].hi, ranges, stored, merging)
	group := int32(len(cs.cards) - 1)
	card := &cs.cards[group]
	card.Size = sizeOfSpans(added)
	card.First = dag.ID(added[0].lo)
	card.Node = 0
	cs.rangeStarts = slices.Clone(cs.rangeStarts[:len(cs.rangeStarts)-1])
	cs.rangeCards = cs.rangeCards[:len(cs.rangeCards)-1]
	cs.assignFrom(laidOut+1, noCard)
	for _, s := range added {
		cs.assignFrom(s.lo, group)
		cs.assignFrom(s.hi+1, noCard)
	}
	return cs
}
