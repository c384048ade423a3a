// Package firetime has the headers by which the jobs of a schedule's run learn for
// which time they run. The engine writes them, the SDK reads them.
package firetime

import "time"

const (
	at       = "heddle-fire-time"
	previous = "heddle-fire-time-before"
	lastRan  = "heddle-fire-time-last-run"
)

// Times are those of a run: the time for which it was started, the one before, and the
// last one before it that ran.
type Times struct{ At, Previous, LastRan time.Time }

// Put adds the times to the headers of a run.
func (t Times) Put(headers map[string]string) {
	headers[at] = t.At.Format(time.RFC3339Nano)
	if !t.Previous.IsZero() {
		headers[previous] = t.Previous.Format(time.RFC3339Nano)
	}
	if !t.LastRan.IsZero() {
		headers[lastRan] = t.LastRan.Format(time.RFC3339Nano)
	}
}

// Of reads them; zero: the run belongs to no schedule.
func Of(headers map[string]string) Times {
	return Times{At: read(headers[at]), Previous: read(headers[previous]), LastRan: read(headers[lastRan])}
}

func read(text string) time.Time {
	t, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		return time.Time{}
	}
	return t
}
