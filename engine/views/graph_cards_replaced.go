package views

import (
	"context"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/dag/layout"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// withoutReplacedNodes returns the cards of the current execution. all has the cards of all nodes, as they are stored.
func (v *Views) withoutReplacedNodes(ctx context.Context, id uid.Workflow, merging cardMerging, all *cardSet) (*cardSet, error) {
	if all.isLoneJob {
		return all, nil
	}
	replaced, err := v.readDB.ReplacedRanges(ctx, id)
	if err != nil || len(replaced) == 0 {
		return all, err
	}
	version := all.version()
	for _, r := range replaced {
		version += r.Hi - r.Lo + 1
	}
	cached := func() *cardSet {
		if cs := v.repairedCardCache.get(id, merging); cs != nil && cs.version() == version && cs.hasCalls == all.hasCalls {
			return cs
		}
		return nil
	}
	keep := func(cs *cardSet) {
		cs.nodeCount, cs.hasCalls, cs.repairedVersion = all.nodeCount, all.hasCalls, version
		v.repairedCardCache.put(id, merging, cs)
	}
	if cs := cached(); cs != nil {
		return cs, nil
	}
	spans := all.spansWithout(replaced)
	var joined []cardSpan
	for _, s := range spans {
		joined = appendSpan(joined, s)
	}
	cs, err := v.layOutAndCache(ctx, id, merging, joined, cached, keep)
	if cs == nil && err == nil {
		cs = all.restrictedTo(spans)
		keep(cs)
	}
	return cs, err
}

// spansWithout returns the nodes that are on cards but not in the sorted ranges. Each span lies on one card.
func (cs *cardSet) spansWithout(omitted []db.ReplacedRangesRow) (spans []cardSpan) {
	for i, lo := range cs.rangeStarts {
		if cs.cardAt(i) == noCard {
			continue
		}
		for last := cs.rangeEnd(i); lo <= last; {
			if len(omitted) > 0 && omitted[0].Lo <= lo {
				lo = max(lo, omitted[0].Hi+1)
				if omitted[0].Hi <= last {
					omitted = omitted[1:]
				}
				continue
			}
			hi := last
			if len(omitted) > 0 {
				hi = min(hi, omitted[0].Lo-1)
			}
			spans = append(spans, cardSpan{lo, hi})
			lo = hi + 1
		}
	}
	return spans
}

// restrictedTo removes all other nodes from a graph that is too large for a new layout. Cards that become empty are dropped.
func (cs *cardSet) restrictedTo(spans []cardSpan) *cardSet {
	spansOf := make([][]cardSpan, len(cs.cards))
	for _, s := range spans {
		card := cs.cardOf(s.lo)
		spansOf[card] = append(spansOf[card], s)
	}
	out := &cardSet{lastNode: cs.lastNode, lastLaidOut: cs.lastLaidOut, groups: cs.groups, merged: cs.merged}
	newIndex := map[int32]int32{noCard: noCard}
	for i, own := range spansOf {
		newIndex[int32(i)] = noCard
		if len(own) == 0 {
			continue
		}
		card := cs.cards[i]
		card.Box, card.First, card.Last, card.Size = newIndex[card.Box], dag.ID(own[0].lo), dag.ID(own[len(own)-1].hi), sizeOfSpans(own)
		newIndex[int32(i)] = int32(len(out.cards))
		out.cards = append(out.cards, card)
	}
	for _, e := range cs.edges {
		if from, to := newIndex[e.From], newIndex[e.To]; from != noCard && to != noCard {
			out.edges = append(out.edges, layout.Edge{From: from, To: to, On: e.On, Size: e.Size})
		}
	}
	for _, s := range spans {
		out.assignFrom(s.lo, newIndex[cs.cardOf(s.lo)])
		out.assignFrom(s.hi+1, noCard)
	}
	return out
}
