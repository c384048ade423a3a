package recur

import "time"

// Surrounding widens a range of instants by one time of the expression on each side, as far as there is one.
func (r *Rules) Surrounding(from, to time.Time) (first, last time.Time) {
	first, last = from, to
	if before := r.Before(from); !before.IsZero() {
		first = before
	}
	if next := r.nextOfExpression(to); !next.IsZero() {
		last = next
	}
	return first, last
}

// ReplacedTimes finds those of the times that ran which only an earlier expression or zone can have produced. Each of them
// has done the work of the nearest time of today's expression. The result maps that time, in Unix seconds, to the one that ran.
func (r *Rules) ReplacedTimes(ran []time.Time) map[int64]time.Time {
	replaced := map[int64]time.Time{}
	for _, at := range ran {
		nearest := r.nextOfExpression(at.Add(-time.Second))
		isFirstRun := at.Equal(r.created.Truncate(time.Second)) // see OnCreate
		if nearest.IsZero() || nearest.Equal(at) || isFirstRun {
			continue
		}
		if before := r.Before(nearest); !before.IsZero() && at.Sub(before) <= nearest.Sub(at) {
			nearest = before
		}
		replaced[nearest.Unix()] = at
	}
	return replaced
}
