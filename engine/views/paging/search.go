package paging

import (
	"context"
	"slices"
	"time"
)

// Search reads a list from its newest to its oldest row until it has enough
// rows or its budget is spent. K is a position in the order of the list.
type Search[R, K any] struct {
	// Bound gives the position that lies so many rows behind from, or false when
	// the list ends before, and then where it ends.
	Bound func(ctx context.Context, from K, rows int32) (low K, more bool, err error)
	// Between gives the rows below from, from low on, newest first; it may leave
	// out rows that keep would.
	Between  func(ctx context.Context, from, low K, limit int) ([]R, error)
	Keep     func(*R) bool // nil: all
	Position func(*R) K
}

// Back reads from a position on, until a time, and by a step at least. next is
// where to go on, nil at the end of the list.
func (q *Search[R, K]) Back(ctx context.Context, from K, want int, until time.Time) (found []R, next *K, err error) {
	over := func() bool { return !time.Now().Before(until) }
	for step := int32(fewestRows); ; {
		began := time.Now()
		low, more, err := q.Bound(ctx, from, step)
		if err != nil {
			return nil, nil, err
		}
		for rest := true; rest; {
			limit := want - len(found)
			if q.Keep != nil {
				limit = max(limit, DefaultSize)
			}
			rows, err := q.Between(ctx, from, low, limit)
			if err != nil {
				return nil, nil, err
			}
			for i := range rows {
				from = q.Position(&rows[i])
				if q.Keep != nil && !q.Keep(&rows[i]) {
					continue
				}
				found = append(found, rows[i])
				if len(found) == want {
					return found, &from, nil
				}
			}
			rest = len(rows) == limit
			if rest && over() {
				return found, &from, nil
			}
		}
		if !more {
			return found, nil, nil
		}
		from = low
		if over() {
			return found, &from, nil
		}
		took := time.Since(began)
		left := float64(step) * float64(time.Until(until)) / float64(took) // rows, at this step's pace
		switch {
		case took < searchStep:
			step = min(2*step, mostRows)
		case took > 2*searchStep:
			step /= 2
		}
		step = int32(max(fewestRows, min(float64(step), left)))
	}
}

// Listed is a list read in one or several searches of the same order.
type Listed[R, K any] struct {
	// Position is that of a row; compare tells which one comes later in the list:
	// it is negative when a does.
	Position func(*R) K
	Compare  func(a, b K) int

	Rows []R
	Next *K // the nearest position at which a search was left
}

// Add takes the result of one search.
func (l *Listed[R, K]) Add(rows []R, next *K) {
	l.Rows = append(l.Rows, rows...)
	if next != nil && (l.Next == nil || l.Compare(*next, *l.Next) > 0) {
		l.Next = next
	}
}

// Cut orders the rows and ends the list where a search was left, since behind
// that it was not everywhere, or after size rows.
func (l *Listed[R, K]) Cut(size int) {
	slices.SortStableFunc(l.Rows, func(a, b R) int { return l.Compare(l.Position(&b), l.Position(&a)) })
	if l.Next != nil {
		n := len(l.Rows)
		for n > 0 && l.Compare(l.Position(&l.Rows[n-1]), *l.Next) < 0 {
			n--
		}
		l.Rows = l.Rows[:n]
	}
	if len(l.Rows) > size {
		last := l.Position(&l.Rows[size-1])
		l.Rows, l.Next = l.Rows[:size], &last
	}
}
