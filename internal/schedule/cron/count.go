package cron

import (
	"math/bits"
	"time"
)

// Every returns the interval of @every; 0: the expression names times of a clock.
func (s Spec) Every() time.Duration { return s.every }

// Count returns how many fire times are in (after, until]. It takes a step for each day.
func (s Spec) Count(zone *time.Location, start, after, until time.Time) int {
	n := 0
	at := s.Next(zone, start, after)
	if at.IsZero() || at.After(until) {
		return 0
	}
	if s.every > 0 {
		return int((until.Unix()-at.Unix())/int64(s.every/time.Second)) + 1
	}
	for !at.IsZero() && !at.After(until) {
		_, offset := at.Zone()
		last := until
		if _, end := span(at); !end.IsZero() && !last.Before(end) {
			last = end.Add(-time.Second)
		}
		// A change of clocks affects only which time is the first of a span, and Next knows that.
		n += 1 + s.countWall(clock(at, offset).Add(time.Second), clock(last, offset))
		at = s.Next(zone, start, last)
	}
	return n
}

// countWall counts the matches from first to last on a clock that never changes.
func (s Spec) countWall(first, last time.Time) int {
	n := 0
	aDay := s.before(24, 0, 0)
	for day := first.Truncate(24 * time.Hour); !day.After(last); day = day.Add(24 * time.Hour) {
		if !s.month.has(int(day.Month())) || !s.onDay(day) {
			continue
		}
		n += aDay
		if day.Before(first) {
			n -= s.before(first.Clock())
		}
		if next := last.Add(time.Second); next.Sub(day) < 24*time.Hour {
			n -= aDay - s.before(next.Clock())
		}
	}
	return n
}

// before counts the matches of a day before a time of it.
func (s Spec) before(hour, minute, second int) int {
	below := func(v set, n int) int { return bits.OnesCount64(uint64(v) & (1<<uint(n) - 1)) }
	minutes, seconds := bits.OnesCount64(uint64(s.minute)), bits.OnesCount64(uint64(s.second))
	n := below(s.hour, hour) * minutes * seconds
	if s.hour.has(hour) {
		n += below(s.minute, minute) * seconds
		if s.minute.has(minute) {
			n += below(s.second, second)
		}
	}
	return n
}
