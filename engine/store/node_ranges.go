package store

import (
	"cmp"
	"slices"

	"github.com/heddle-io/heddle/dag"
)

// nodeRanges is a set of the nodes of one workflow, as ranges of their numbers.
type nodeRanges []dag.Span

func (r *nodeRanges) add(first, last dag.ID) {
	if first <= last {
		*r = append(*r, dag.Span{From: first, To: last})
	}
}

// merge sorts the ranges, and joins those that overlap or touch.
func (r *nodeRanges) merge() {
	slices.SortFunc(*r, func(a, b dag.Span) int { return cmp.Compare(a.From, b.From) })
	var merged nodeRanges
	for _, span := range *r {
		if last := len(merged) - 1; last >= 0 && span.From <= merged[last].To+1 {
			merged[last].To = max(merged[last].To, span.To)
		} else {
			merged = append(merged, span)
		}
	}
	*r = merged
}

// has reports whether a node is in the set. The ranges must be sorted, and must not overlap.
func (r nodeRanges) has(id dag.ID) bool {
	i, _ := slices.BinarySearchFunc(r, id, func(span dag.Span, id dag.ID) int { return cmp.Compare(span.To, id) })
	return i < len(r) && r[i].Has(id)
}

func (r nodeRanges) size() (nodes int64) {
	for _, span := range r {
		nodes += int64(span.To - span.From + 1)
	}
	return nodes
}

func (r nodeRanges) ids() (ids []dag.ID) {
	for _, span := range r {
		for id := span.From; id <= span.To; id++ {
			ids = append(ids, id)
		}
	}
	return ids
}

// los and his return the first and the last numbers of the ranges, as arguments of a statement.
func (r nodeRanges) los() []int32 { return r.ends(func(span dag.Span) dag.ID { return span.From }) }
func (r nodeRanges) his() []int32 { return r.ends(func(span dag.Span) dag.ID { return span.To }) }

func (r nodeRanges) ends(endOf func(dag.Span) dag.ID) []int32 {
	ends := make([]int32, len(r))
	for i, span := range r {
		ends[i] = int32(endOf(span))
	}
	return ends
}
