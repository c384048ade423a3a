package tables

import (
	"strings"
	"time"

	"github.com/heddle-io/heddle/internal/uid"
)

// Span is a set of workflows with the smallest and the largest id. Ids begin with
// their time, and the history is partitioned by it: from the bounds Postgres sees
// which days to look into, which it cannot see from an array. The parameters of
// the statements that take all three have these very fields.
type Span struct {
	Ids         []uid.Workflow
	First, Last uid.Workflow
}

// SpanOf returns the span of ids in any order.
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

// OfOneDay has a reading statement look into one day's partitions by their names, if
// all of its workflows are of yesterday, today or tomorrow, as most are. Those
// partitions are there: retention keeps at least 48 hours. Through the whole table,
// Postgres would lock every day that there is, for each statement.
func OfOneDay[SQL ~string](sql SQL, lists ...[]uid.Workflow) SQL {
	var d Day
	var first, next uid.Workflow
	for _, ids := range lists {
		for _, id := range ids {
			if next == (uid.Workflow{}) {
				d = DayOf(uid.Time(id))
				first, next = d.First(), (d + 1).First()
			}
			if uid.Compare(id, first) < 0 || uid.Compare(id, next) >= 0 {
				return sql
			}
		}
	}
	if today := DayOf(time.Now()); d < today-1 || d > today+1 {
		return sql
	}
	return SQL(strings.NewReplacer(
		" finished_jobs f", " finished_jobs"+d.Suffix()+" f",
		" attempts a", " attempts"+d.Suffix()+" a",
		" edges e", " edges"+d.Suffix()+" e",
	).Replace(string(sql)))
}
