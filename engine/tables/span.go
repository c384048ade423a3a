package tables

import (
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
	s := Span{Ids: ids}
	for i, id := range ids {
		if i == 0 || uid.Compare(id, s.First) < 0 {
			s.First = id
		}
		if uid.Compare(id, s.Last) > 0 {
			s.Last = id
		}
	}
	return s
}
