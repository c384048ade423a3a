package dispatch

import (
	"fmt"
	"testing"

	"github.com/heddle-io/heddle/raftsched/fsm"
)

// The log counts the starts of so many resources at once. The others wait for the windows of
// those to be over, and all get their turn.
func TestCountedResources(t *testing.T) {
	const most, resources = 7, 50
	r := newRig(t, Config{MaxCountedResources: most})
	r.d.SetLoggedStarts(func(string) fsm.Window { return fsm.Window{} })
	r.limited(Limit{Match: "smtp/*", Rate: 2, Per: 30 * second})
	var log *fsm.State
	index := uint64(0)
	apply := func(c fsm.Command) {
		index++
		if _, err := log.Apply(index, c.Append(nil)); err != nil {
			t.Fatal(err)
		}
	}
	log = fsm.New()
	apply(fsm.Lead{Node: "a"})
	for n := range resources {
		for range 3 { // the third one of each waits for the next window
			r.ready(uses(r.row(1, 1), fmt.Sprint("smtp/", n)))
		}
	}
	r.ready(r.row(1, 1))
	started := 0
	for begun := r.now; started < 3*resources+1; r.now += second {
		if r.now > begun+3600*second {
			t.Fatalf("%d have started in an hour", started)
		}
		r.d.Tick(r.now, 0)
		r.d.SetCountedResources(log.Counted())
		r.wait(1, 1000)
		rows := r.take(1000)
		if started == 0 && len(rows) != 2*most+1 {
			t.Errorf("%d start at once, want 2 of %d resources each, and one that has no rate", len(rows), most)
		}
		started += len(rows)
		if r.d.HasStarts() {
			apply(&fsm.Schedule{Epoch: 1, Starts: r.d.TakeStarts()})
		}
		if n := log.Counted(); n > most {
			t.Fatalf("the log counts %d resources", n)
		}
	}
}
