package cron

import "time"

const (
	// lastSecond is the end of the year 9999 in UTC. The API cannot name a later time.
	lastSecond = 253402300799
	// maxSpans bounds the search for one time. The calendar repeats after 400 years, and a year has
	// a few spans between changes of clocks.
	maxSpans = 400 * 8
)

// Next returns the first fire time after an instant, in the zone, or zero if there is none before
// the year 10000. Fire times are whole seconds. Those of @every are counted from the start, which
// is the first of them; other expressions do not use it.
func (s Spec) Next(zone *time.Location, start, after time.Time) time.Time {
	// Every loop over times ends because a time lies after the one before it, and not beyond the last.
	if at := s.next(zone, start, after); at.After(after) && at.Unix() <= lastSecond {
		return at
	}
	return time.Time{}
}

func (s Spec) next(zone *time.Location, start, after time.Time) time.Time {
	if s.every > 0 {
		every, first := int64(s.every/time.Second), start.Unix()
		if after.Unix() >= first {
			first += ((after.Unix()-first)/every + 1) * every
		}
		return time.Unix(first, 0).In(zone)
	}
	// From one change of clocks to the next, the offset is the same.
	t := time.Unix(after.Unix()+1, 0).In(zone)
	for range maxSpans {
		_, offset := t.Zone()
		begin, end := span(t)
		wall := clock(t, offset)
		if s.hour != allHours && !begin.IsZero() {
			_, before := begin.Add(-time.Second).Zone()
			old := clock(begin, before) // what the clock would have shown without the change
			if offset > before && t.Equal(begin) {
				if n := s.nextWall(old); !n.IsZero() && n.Before(clock(begin, offset)) {
					return t
				}
			}
			if wall.Before(old) {
				wall = old
			}
		}
		n := s.nextWall(wall)
		if n.IsZero() {
			return n
		}
		at := time.Unix(n.Unix()-int64(offset), 0)
		if end.IsZero() || at.Before(end) {
			return at.In(zone)
		}
		t = end.In(zone)
	}
	return time.Time{}
}

// Last returns the newest fire time in (after, until], and whether there is one. It needs few
// steps even if that is a long time and the expression fires every second.
func (s Spec) Last(zone *time.Location, start, after, until time.Time) (time.Time, bool) {
	last := s.Next(zone, start, after)
	if last.IsZero() || last.After(until) {
		return time.Time{}, false
	}
	// Next never falls as its argument grows: Next(lo) <= until < Next(hi).
	for lo, hi := after.Unix(), until.Unix(); hi-lo > 1; {
		mid := lo + (hi-lo)/2
		if n := s.Next(zone, start, time.Unix(mid, 0)); !n.IsZero() && !n.After(until) {
			lo, last = mid, n
		} else {
			hi = mid
		}
	}
	return last, true
}

// Moved reports whether a fire time is not what the expression says, because a change of clocks
// left that time out.
func (s Spec) Moved(zone *time.Location, fire time.Time) bool {
	if s.every > 0 {
		return false
	}
	_, offset := fire.In(zone).Zone()
	wall := clock(fire, offset)
	return !s.nextWall(wall).Equal(wall)
}

// clock returns what a clock with that offset shows, as a time in UTC.
func clock(t time.Time, offset int) time.Time { return time.Unix(t.Unix()+int64(offset), 0).UTC() }

// nextWall returns the first match at or after t on a clock that never changes, or zero if there
// is none in the 400 years after which the calendar repeats.
func (s Spec) nextWall(t time.Time) time.Time {
	for last := t.Year() + 400; t.Year() <= last; {
		year, month, day := t.Date()
		h, m, sec := t.Clock()
		hour, minute, second := s.hour.from(h), s.minute.from(m), s.second.from(sec)
		switch {
		case !s.month.has(int(month)):
			t = time.Date(year, month+1, 1, 0, 0, 0, 0, time.UTC)
		case !s.onDay(t) || hour < 0:
			t = time.Date(year, month, day+1, 0, 0, 0, 0, time.UTC)
		case hour > h:
			t = time.Date(year, month, day, hour, 0, 0, 0, time.UTC)
		case minute < 0:
			t = time.Date(year, month, day, h+1, 0, 0, 0, time.UTC)
		case minute > m:
			t = time.Date(year, month, day, h, minute, 0, 0, time.UTC)
		case second < 0:
			t = time.Date(year, month, day, h, m+1, 0, 0, time.UTC)
		default:
			return t.Add(time.Duration(second-sec) * time.Second)
		}
	}
	return time.Time{}
}

func (s Spec) onDay(t time.Time) bool {
	day, weekday := s.day.has(t.Day()) || s.moving.onDate(t), s.weekday.has(int(t.Weekday())) || s.moving.onWeekday(t)
	if s.either {
		return day || weekday
	}
	return day && weekday
}
