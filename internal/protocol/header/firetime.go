package header

import "time"

const (
	at       = "heddle-fire-time"
	previous = "heddle-fire-time-before"
	lastRan  = "heddle-fire-time-last-run"
)

// FireTimes are the times of a schedule's run: the one for which it was started, the one before, and
// the last one before it that ran. The engine writes them into the headers of the run's jobs.
type FireTimes struct{ At, Previous, LastRan time.Time }

// Put adds the times to the headers of a run.
func (t FireTimes) Put(headers map[string]string) {
	headers[at] = t.At.Format(time.RFC3339Nano)
	if !t.Previous.IsZero() {
		headers[previous] = t.Previous.Format(time.RFC3339Nano)
	}
	if !t.LastRan.IsZero() {
		headers[lastRan] = t.LastRan.Format(time.RFC3339Nano)
	}
}

// FireTimesOf reads them. They are zero if the run belongs to no schedule.
func FireTimesOf(headers map[string]string) FireTimes {
	return FireTimes{At: read(headers[at]), Previous: read(headers[previous]), LastRan: read(headers[lastRan])}
}

func read(text string) time.Time {
	t, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		return time.Time{}
	}
	return t
}
