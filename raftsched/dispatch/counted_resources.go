package dispatch

import "github.com/heddle-io/heddle/raftsched/fsm"

// crowdedFor is when a resource is looked at again that rates cannot count yet, in
// microseconds.
const crowdedFor = 10_000_000

// SetCounted tells of how many resources the log counts starts, when all of them are in it.
// The log forgets what is over only with an entry that has starts: if it is full, it gets
// one.
func (d *Dispatcher) SetCounted(n int) {
	d.counted = n
	if n >= d.config.MaxCounted && d.elapsed >= d.cleared+lookEvery {
		d.cleared = d.elapsed
		d.starts = append(d.starts, fsm.Starts{Per: 1, At: d.elapsed})
	}
}

// crowded: the log would have to count the starts of one more resource than it may.
func (d *Dispatcher) crowded(g *gate) bool {
	return g.rate > 0 && d.counted >= d.config.MaxCounted && !g.window.Counts(d.elapsed)
}

// room says whether one more job may use a resource now, and if not, when time alone may
// change that; 0: it does not.
func (d *Dispatcher) room(g *gate) (bool, int64) {
	if d.crowded(g) {
		return false, d.elapsed + crowdedFor
	}
	return g.room(d.elapsed)
}

// countable says whether all that a stream uses can be counted. Others may have filled the
// log since its gates were looked at.
func (d *Dispatcher) countable(s *stream) bool {
	if d.counted < d.config.MaxCounted {
		return true
	}
	for _, g := range s.lane.gates {
		if d.crowded(g) {
			d.swing(g)
			return false
		}
	}
	return true
}
