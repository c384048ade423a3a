package dispatch

import "github.com/heddle-io/heddle/raftsched/fsm"

// KeptFrom is the length of a window, in microseconds, above which its starts are kept
// outside the log too.
const KeptFrom = 60_000_000

// Lost is what is known of the starts that an earlier log knew, if that was lost.
type Lost struct {
	At      int64                 // when, in microseconds of the database's clock; 0: none was lost
	Windows map[string]fsm.Window // of the resources whose windows are longer than KeptFrom
}

// add the starts that a resource's own window does not know. Nobody has kept those of short
// windows: as many are taken as the rate allows, which makes a pause of one window.
func (l *Lost) add(w *fsm.Window, name string, rule Limit) {
	switch earlier, kept := l.Windows[name]; {
	case l.At == 0:
	case rule.Per <= KeptFrom:
		w.Follow(fsm.NewWindow(rule.Per, []int64{l.At, int64(rule.Rate)}))
	case kept:
		w.Follow(earlier)
	}
}

// SetLost tells what was lost. It comes before the limits.
func (d *Dispatcher) SetLost(l Lost) { d.lost = l }

// Kept is a window to be kept outside the log.
type Kept struct {
	Resource string
	Per      int64 // microseconds
	Runs     []int64
	Last     int64 // the last start
}

func (d *Dispatcher) keepLater(g *gate) {
	if g.rate > 0 && g.per > KeptFrom && !g.unkept {
		g.unkept = true
		d.unkept = append(d.unkept, g)
	}
}

// Unkept gives the windows with starts since the last call, once.
func (d *Dispatcher) Unkept() []Kept {
	out := make([]Kept, len(d.unkept))
	for i, g := range d.unkept {
		g.unkept = false
		out[i] = Kept{Resource: g.name, Per: g.per, Runs: g.window.Runs(), Last: g.window.Last()}
	}
	d.unkept = nil
	return out
}
