package tables

import (
	"time"

	"github.com/heddle-io/heddle/internal/uid"
)

// Day is a day in UTC, counted from the Unix epoch.
type Day int64

// DayOf returns the day in which a time lies.
func DayOf(t time.Time) Day { return Day(floorDiv(t.UnixMilli(), 86_400_000)) }

// floorDiv rounds down, whereas the operator / would round times before 1970 up. b must be positive.
func floorDiv(a, b int64) int64 {
	q := a / b
	if a%b < 0 {
		q--
	}
	return q
}

// Time returns the beginning of the day.
func (d Day) Time() time.Time { return time.Unix(int64(d)*86_400, 0).UTC() }

// First returns the smallest id that a workflow of the day can have.
func (d Day) First() uid.Workflow { return uid.First(d.Time()) }

// Suffix returns the end of the names of the day's partitions, such as "_20260131".
func (d Day) Suffix() string { return "_" + d.Time().Format("20060102") }
