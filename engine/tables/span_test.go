package tables

import (
	"bytes"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/uid"
)

func TestDayBoundsIncludeTheirDaysAndNoOthers(t *testing.T) {
	day := DayOf(time.Date(2026, 11, 20, 0, 0, 0, 0, time.UTC))
	first, last := DayBoundsOf([]uid.Workflow{uid.NewAt((day + 1).Time()), uid.NewAt(day.Time().Add(time.Hour))})
	for id, want := range map[uid.Workflow]bool{
		uid.NewAt(day.Time().Add(-time.Millisecond)): false,
		day.First(): true,
		uid.NewAt((day + 2).Time().Add(-time.Millisecond)): true,
		(day + 2).First(): false,
	} {
		if IsWithin(id, first, last) != want {
			t.Errorf("%s is within %s and %s: %v", id, first, last, !want)
		}
	}
	for _, id := range []uid.Workflow{{}, uid.Workflow(bytes.Repeat([]byte{0xff}, 16))} {
		if first, last := DayBoundsOf([]uid.Workflow{id}); !IsWithin(id, first, last) {
			t.Errorf("%s is outside its own bounds", id)
		}
	}
}
