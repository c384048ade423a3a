package dispatch

import "github.com/heddle-io/heddle/raftsched/fsm"

// The log counts the starts of each resource that has a rate, so that a new leader knows them.
// Config.MaxCountedResources bounds the number of such resources. Beyond it, jobs of further ones wait.

const (
	// uncountedRetryMicros is how long a resource waits before it checks again whether the log can count its starts.
	uncountedRetryMicros = 10_000_000
	// pruneEveryMicros is how often a full log is made to forget old starts.
	pruneEveryMicros = 1_000_000
)

// SetCountedResources sets the number of resources whose starts the log counts. Call it when the log has
// applied all starts so far.
//
// The log forgets old starts only when it applies an entry with starts. So if it is at its limit,
// the dispatcher adds an empty record to the next entry.
func (d *Dispatcher) SetCountedResources(n int) {
	d.countedResources = n
	if n >= d.config.MaxCountedResources && d.tickTime >= d.pruneRequestedAt+pruneEveryMicros {
		d.pruneRequestedAt = d.tickTime
		d.pendingStarts = append(d.pendingStarts, fsm.Starts{Per: 1, At: d.tickTime})
	}
}

// cannotCountStart reports whether a start at this limiter would make the log count more resources than it may.
func (d *Dispatcher) cannotCountStart(lim *limiter) bool {
	return lim.rate > 0 && d.countedResources >= d.config.MaxCountedResources && !lim.starts.Counts(d.tickTime)
}

// limiterAllowsStart is limiter.allowsStart, but also says no if the log could not count the start.
func (d *Dispatcher) limiterAllowsStart(lim *limiter) (allowed bool, opensAt int64) {
	if d.cannotCountStart(lim) {
		return false, d.tickTime + uncountedRetryMicros
	}
	return lim.allowsStart(d.tickTime)
}

// confirmStartsCanBeCounted reports whether the log can count a start at all limiters of a stream.
// Other resources may have filled the log since these were updated. If so, it hides the stream.
func (d *Dispatcher) confirmStartsCanBeCounted(s *stream) bool {
	if d.countedResources < d.config.MaxCountedResources {
		return true
	}
	for _, lim := range s.lane.limiters {
		if d.cannotCountStart(lim) {
			d.updateLimiter(lim)
			return false
		}
	}
	return true
}
