package create

import (
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// LaneOf returns the stream of a ready job: its lane and priority.
func LaneOf(row *dispatch.Row) dispatch.LanePriority {
	return dispatch.LanePriority{Lane: row.Lane, Priority: row.Priority}
}

// Lanes is a set of streams with new ready jobs, which the dispatcher has to read from the table. The zero value is an
// empty set, so the many transactions that need none allocate nothing.
type Lanes map[dispatch.LanePriority]struct{}

// Add adds the stream of a job, unless the set is full. The dispatcher answers a full set with a scan for all streams.
func (l *Lanes) Add(row *dispatch.Row) {
	if *l == nil {
		*l = Lanes{}
	}
	if len(*l) < dispatch.MaxHintStreams {
		(*l)[LaneOf(row)] = struct{}{}
	}
}

// List returns the streams in no particular order.
func (l Lanes) List() []dispatch.LanePriority {
	if len(l) == 0 {
		return nil
	}
	lanes := make([]dispatch.LanePriority, 0, len(l))
	for lane := range l {
		lanes = append(lanes, lane)
	}
	return lanes
}
