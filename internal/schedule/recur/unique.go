package recur

import "time"

// maxKeyMargin is how long before a time of the schedule a key is freed for it. The clocks that say when a time is due
// and when a key expires are not read at the same instant.
const maxKeyMargin = time.Second

// KeyHoldTime returns for how long the run for the time at holds its unique key, if it is created now. Zero means until
// its end.
//
// That is uniqueFor, unless it would stop a time that is at least uniqueFor after at. A run is always created a little
// late, so a key that is held for one period would otherwise stop every other time.
func (r *Rules) KeyHoldTime(at, now time.Time, uniqueFor time.Duration) time.Duration {
	next := r.firstTimeWithFreeKey(at, uniqueFor)
	if next.IsZero() {
		return uniqueFor
	}
	margin := min(maxKeyMargin, uniqueFor/2)
	return max(0, min(uniqueFor, next.Sub(now)-margin))
}

// firstTimeWithFreeKey returns the first time that is at least uniqueFor after at. It returns zero if there is none,
// or if the key is held for more than a year.
func (r *Rules) firstTimeWithFreeKey(at time.Time, uniqueFor time.Duration) time.Time {
	if uniqueFor <= 0 || uniqueFor > maxSpan {
		return time.Time{}
	}
	if uniqueFor%day == 0 { // the day on which the clocks go forward counts as a whole one
		_, offsetBefore := at.Add(-time.Second).In(r.Zone).Zone() // at may have been moved to the end of the gap
		_, offsetAfter := at.Add(uniqueFor).In(r.Zone).Zone()
		uniqueFor -= time.Duration(max(offsetAfter-offsetBefore, 0)) * time.Second
	}
	return r.Next(at.Add(uniqueFor - time.Nanosecond))
}

// KeyStopsATime reports whether the key of a coming run would keep the time after it from starting a run.
func (r *Rules) KeyStopsATime(now time.Time, uniqueFor time.Duration) bool {
	at := r.Next(now)
	for n := 0; n < gapsSeen && !at.IsZero(); n++ {
		next := r.Next(at)
		if !next.IsZero() && r.KeyHoldTime(at, at, uniqueFor) > next.Sub(at) {
			return true
		}
		at = next
	}
	return false
}
