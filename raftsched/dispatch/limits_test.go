package dispatch

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/heddle-io/heddle/internal/rules/resource"
)

// uses makes the row of a job that names resources.
func uses(row Row, names ...string) Row {
	l := resource.Lane{Uses: names}
	row.Lane.Key = l.Pack()
	return row
}

func (r *rig) limited(limits ...Limit) {
	r.limits = limits
	r.d.SetLimits(limits)
}

func one(match string) Limit { return Limit{Match: match, Running: 1} }

// waitFor polls for one kind.
func (r *rig) waitFor(session uint64, kind string, most int) {
	r.pollNo++
	r.add(Poll{Session: session, Poll: r.pollNo, Max: most, Queues: []Queue{{Name: "a"}}, Kinds: []string{kind}})
}

// A place that comes free goes to whom a waiting worker can run, not to the first that
// waits for it.
func TestFreePlaceWithoutAWorker(t *testing.T) {
	r := newRig(t, Config{})
	r.limited(one("smtp"))
	first, x, y := uses(r.row(1, 9), "smtp"), uses(r.row(1, 8), "smtp"), uses(r.row(2, 7), "smtp")
	r.ready(first, x, y)
	r.waitFor(1, "x", 1)
	r.wantRows(r.take(9), []Row{first})
	r.waitFor(2, "y", 1)
	r.wantRows(r.take(9), nil)
	r.finished(first)
	r.wantRows(r.take(9), []Row{y})
}

func TestFreePlaceOfACancelledJob(t *testing.T) {
	r := newRig(t, Config{})
	r.limited(one("smtp"), one("db"))
	a, b := uses(r.row(1, 9), "smtp"), uses(r.row(1, 8), "db")
	gone, both, last := uses(r.row(1, 7), "smtp"), uses(r.row(1, 6), "db", "smtp"), uses(r.row(1, 5), "smtp")
	r.ready(a, b, gone, both, last)
	r.wait(1, 9)
	r.wantRows(r.take(9), []Row{a, b})
	delete(r.table, gone.Job)
	r.d.Gone(gone.Job, gone.Turn)
	r.finished(a)
	r.wait(1, 9)
	r.wantRows(r.take(9), []Row{last}) // the one before it finds db full
}

func TestRulesChangeWhileJobsWaitAndRun(t *testing.T) {
	r := newRig(t, Config{})
	rows := r.rows(1, 10)
	for i := range rows {
		rows[i] = uses(rows[i], "smtp/a")
	}
	r.limited(Limit{Match: "smtp/*", Running: 3})
	r.ready(rows...)
	r.wait(1, 9)
	r.wantRows(r.take(9), rows[:3])
	r.wait(1, 9)
	r.limited(Limit{Match: "smtp/*", Running: 2}) // lowering it stops nothing
	r.finished(rows[0])
	r.wantRows(r.take(9), nil)
	r.limited(Limit{Match: "smtp/*", Running: 2}, Limit{Match: "smtp/a", Running: 4}) // the more specific one decides
	r.wantRows(r.take(9), rows[3:5])
	r.limited(one("smtp/*"), Limit{Match: "smtp/a", Running: Unlimited})
	r.wait(1, 2)
	r.wantRows(r.take(9), rows[5:7])
	r.limited()
	r.wait(1, 9)
	r.wantRows(r.take(9), rows[7:])
	r.limited(Limit{Match: "smtp/a", Running: 9}) // and counts what ran before it
	if got := r.d.Resources("smtp/", 9); len(got) != 1 || got[0].Running != 9 || !got[0].Full || got[0].Limit.Match != "smtp/a" {
		t.Errorf("%+v", got)
	}
}

// Whoever asked first, the most urgent job that somebody can run gets the place.
func TestUrgentJobGetsThePlace(t *testing.T) {
	r := newRig(t, Config{})
	r.limited(one("smtp"))
	first, slow, urgent := uses(r.row(1, 9), "smtp"), uses(r.row(1, 8), "smtp"), uses(r.row(2, 1), "smtp")
	urgent.Priority = 1
	r.ready(first, slow)
	r.waitFor(1, "x", 1)
	r.wantRows(r.take(9), []Row{first})
	r.waitFor(1, "x", 1)
	r.ready(urgent)
	r.waitFor(2, "y", 1)
	r.finished(first)
	r.wantRows(r.take(9), []Row{urgent})
	r.finished(urgent)
	r.wantRows(r.take(9), []Row{slow})
}

// A job that runs alone waits for its resources too, and no worker is emptied meanwhile.
func TestLostTwiceAndFull(t *testing.T) {
	r := newRig(t, Config{})
	r.limited(one("smtp"))
	first, poison, other := uses(r.row(1, 9), "smtp"), uses(r.row(1, 8), "smtp"), r.row(1, 7)
	poison.Losses = 2
	r.ready(first)
	r.wait(1, 1)
	r.wantRows(r.take(9), []Row{first})
	r.ready(poison, other)
	r.wait(1, 9)
	r.wantRows(r.take(9), []Row{other})
	r.finished(first)
	r.finished(other)
	r.wait(1, 9)
	r.wantRows(r.take(9), []Row{poison})
}

// Jobs that use two busy resources start now and then, whoever else has them.
func TestJobsWithTwoBusyResources(t *testing.T) {
	for _, keys := range []int{1, 10} {
		t.Run(fmt.Sprint(keys, " keys"), func(t *testing.T) {
			r := rand.New(rand.NewPCG(3, 3))
			w := newWorks(100, Limit{Match: "x", Running: 2}, Limit{Match: "y", Running: 2})
			lane := func(key int, names ...string) Lane {
				l := resource.Lane{Key: fmt.Sprint(key), Uses: names}
				return Lane{Route: 1, Key: l.Pack()}
			}
			both := lane(0, "x", "y")
			waiting := map[Lane]int{}
			for k := range keys {
				waiting[lane(k, "x")], waiting[lane(k, "y")] = 0, 0
			}
			started, others := 0, 0
			begun := w.now
			for came := w.now; w.now < begun+3600*second; {
				for l, n := range waiting {
					if n < 3 {
						w.put(l, 2, 3)
						waiting[l] += 3
					}
				}
				if w.now >= came {
					w.put(both, 2, 1)
					came += 300 * second
				}
				for _, row := range w.start(func(Lane) int64 { return second + r.Int64N(9*second) }) {
					if row.Lane == both {
						started++
					} else {
						others++
						waiting[row.Lane]--
					}
				}
				to := w.now + second
				if len(w.runs) > 0 {
					to = min(to, w.runs[0].ends)
				}
				w.pass(to)
			}
			t.Logf("%d of 12 started, and %d others", started, others)
			if started < 11 || others < 2000 {
				t.Errorf("%d of 12 started, and %d others", started, others)
			}
		})
	}
}

// One tenant's many keys, or a job's many resources, give it no more turns.
func TestTurnsOfTenants(t *testing.T) {
	w := newWorks(0, one("a*"))
	for i := range 100 {
		l := resource.Lane{Tenant: "large", Key: fmt.Sprint(i), Uses: []string{fmt.Sprint("r", i), "s", "t"}}
		w.put(Lane{Route: 1, Key: l.Pack()}, 2, 1)
	}
	small := resource.Lane{Tenant: "small"}
	w.put(Lane{Route: 1, Key: small.Pack()}, 2, 10)
	w.free = 20
	n := 0
	for _, row := range w.start(func(Lane) int64 { return second }) {
		if row.Lane.Key == small.Pack() {
			n++
		}
	}
	if n != 10 {
		t.Errorf("the small tenant got %d of 20 slots, want 10", n)
	}
}

func TestWhatKeepsAJobBack(t *testing.T) {
	r := newRig(t, Config{})
	r.limited(one("smtp/*"), Limit{Match: "queue/a", Running: 5}, one("key/k"))
	a, b := uses(r.row(1, 9), "smtp/x", "smtp/y"), uses(r.row(1, 8), "smtp/y", "smtp/z")
	r.ready(a, b)
	r.wait(1, 9)
	r.wantRows(r.take(9), []Row{a})
	if got := r.d.KeptBackBy(b.streamID()); len(got) != 1 || got[0].Name != "smtp/y" || got[0].Limit.Match != "smtp/*" || got[0].Running != 1 {
		t.Errorf("%+v", got)
	}
	plain := r.row(1, 1)
	if got := r.d.KeptBackBy(plain.streamID()); got != nil {
		t.Errorf("nothing keeps it back, but %+v", got)
	}
	for _, res := range r.d.Resources("", 100) {
		if res.Name == "smtp/y" && (res.Waiting != 1 || !res.Full) || res.Name == "queue/a" && (res.Running != 1 || res.Full || res.Limit.Running != 5) {
			t.Errorf("%+v", res)
		}
	}
}
