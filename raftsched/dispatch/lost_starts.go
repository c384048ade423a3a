package dispatch

import "github.com/heddle-io/heddle/raftsched/fsm"

// The log counts the starts for rates, but a log can be lost. So that a rate per day does not begin
// again at zero then, the owner also saves the starts of long rates in the database.

// SaveStartsAboveMicros is the span of a rate, in microseconds, above which its starts are also saved in the database.
const SaveStartsAboveMicros = 60_000_000

// Lost is what the database knows of the starts that a lost log had counted.
type Lost struct {
	At      int64                 // when the log was lost, in microseconds of the database's clock; 0 if none was
	Windows map[string]fsm.Window // the saved starts, by resource
}

// SetLostStarts sets what is known of a lost log. Call it before SetLimits.
func (d *Dispatcher) SetLostStarts(l Lost) { d.lostStarts = l }

// addTo adds the starts that the lost log had counted for a resource to those of the current log.
func (l *Lost) addTo(starts *fsm.Window, resource string, limit Limit) {
	if l.At == 0 {
		return
	}
	if limit.Per <= SaveStartsAboveMicros {
		// The starts of short rates are not saved. Assume that the rate was used up, which
		// makes the jobs pause for one span.
		starts.Follow(fsm.NewWindow(limit.Per, []int64{l.At, int64(limit.Rate)}))
	} else if saved, ok := l.Windows[resource]; ok {
		starts.Follow(saved)
	}
}

// Kept holds the recent starts of a resource, to be saved in the database.
type Kept struct {
	Resource string
	Per      int64   // the span of the rate, in microseconds
	Runs     []int64 // the starts, as fsm.Window.Runs encodes them
	Last     int64   // the time of the last start
}

// noteUnsaved notes that a limiter has new starts, if its rate is long enough for them to be saved.
func (d *Dispatcher) noteUnsaved(lim *limiter) {
	if lim.rate > 0 && lim.per > SaveStartsAboveMicros && !lim.unsaved {
		lim.unsaved = true
		d.unsavedLimiters = append(d.unsavedLimiters, lim)
	}
}

// TakeUnsavedStarts returns what is to be saved of the resources that have had starts since the last call.
func (d *Dispatcher) TakeUnsavedStarts() []Kept {
	toSave := make([]Kept, len(d.unsavedLimiters))
	for i, lim := range d.unsavedLimiters {
		lim.unsaved = false
		toSave[i] = Kept{Resource: lim.name, Per: lim.per, Runs: lim.starts.Runs(), Last: lim.starts.Last()}
	}
	d.unsavedLimiters = nil
	return toSave
}
