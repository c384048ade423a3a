package tables

import (
	"time"

	"github.com/heddle-io/heddle/internal/uid"
)

// Span is a set of workflows, with the smallest and the largest of their ids. Ids begin with their time, and the history
// is partitioned by it. From the two bounds, Postgres can tell which partitions to read, which it cannot from an array.
//
// The parameters of such queries have the same fields, so a Span can be converted to them.
type Span struct {
	Ids         []uid.Workflow
	First, Last uid.Workflow
}

// SpanOf returns the span of some ids, which need not be sorted.
func SpanOf(ids []uid.Workflow) Span {
	first, last := BoundsOf(ids)
	return Span{Ids: ids, First: first, Last: last}
}

// BoundsOf returns the smallest and the largest of some ids, for queries that have more parameters than a Span.
func BoundsOf(ids []uid.Workflow) (first, last uid.Workflow) {
	for i, id := range ids {
		if i == 0 || uid.Compare(id, first) < 0 {
			first = id
		}
		if uid.Compare(id, last) > 0 {
			last = id
		}
	}
	return first, last
}

// DayBoundsOf is BoundsOf, widened to whole days. These bounds select the same partitions.
func DayBoundsOf(ids []uid.Workflow) (first, last uid.Workflow) {
	first, last = BoundsOf(ids)
	endOfDay := uid.First((DayOf(uid.Time(last)) + 1).Time().Add(-time.Millisecond))
	for i := timeBytes; i < len(endOfDay); i++ {
		endOfDay[i] = 0xff
	}
	if uid.Compare(endOfDay, last) > 0 { // on the last day that an id can have, it is not
		last = endOfDay
	}
	return DayOf(uid.Time(first)).First(), last
}

// timeBytes is the length of the time with which an id begins.
const timeBytes = 6

// IsWithin reports whether id is between first and last, including both.
func IsWithin(id, first, last uid.Workflow) bool {
	return uid.Compare(first, id) <= 0 && uid.Compare(id, last) <= 0
}
