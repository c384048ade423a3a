package dispatch

import (
	"testing"

	"github.com/heddle-io/heddle/raftsched/fsm"
)

// Endless work gets nearly all that a rate allows, and never more.
func TestRates(t *testing.T) {
	for name, c := range map[string]struct {
		limit   Limit
		minutes int64
		least   int
	}{
		"100 a minute":         {Limit{Match: "smtp", Rate: 100, Per: 60 * second}, 30, 2850},
		"100 a minute, evenly": {Limit{Match: "smtp", Rate: 100, Per: 60 * second, Smooth: true}, 30, 2850},
		"5 a second":           {Limit{Match: "smtp", Rate: 5, Per: second}, 2, 570},
		"2000 a second":        {Limit{Match: "s*", Rate: 2000, Per: second, Smooth: true}, 1, 114_000},
		"3 an hour":            {Limit{Match: "smtp", Rate: 3, Per: 3600 * second}, 600, 30},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorks(1000, c.limit)
			lane := uses(Row{Lane: Lane{Route: 1}}, "smtp").Lane
			var starts []int64
			waiting := 0
			for begun := w.now; w.now < begun+c.minutes*60*second; {
				if waiting < 500 {
					w.put(lane, 2, 1000)
					waiting += 1000
				}
				started := w.start(func(Lane) int64 { return second / 10 })
				for range started {
					starts = append(starts, w.now)
				}
				waiting -= len(started)
				to, ok := w.d.NextWake(w.now)
				if len(w.runs) > 0 && (!ok || w.runs[0].ends < to) {
					to = w.runs[0].ends
				}
				w.pass(max(to, w.now+second/100))
			}
			rate, per := int(c.limit.Rate), c.limit.Per
			for i := rate; i < len(starts); i++ {
				if starts[i]-starts[i-rate] < per {
					t.Fatalf("%d starts in %d us", rate+1, starts[i]-starts[i-rate])
				}
			}
			if len(starts) < c.least {
				t.Errorf("%d started, want %d", len(starts), c.least)
			}
			if even := per / int64(rate); c.limit.Smooth && even > 2*smoothBurst {
				for i := 1; i < len(starts); i++ {
					if starts[i]-starts[i-1] < even-smoothBurst {
						t.Fatalf("%d us between two starts, want some %d", starts[i]-starts[i-1], even)
					}
				}
			}
		})
	}
}

// What the log has to know of starts is told once, and taken back if a job never reached
// its worker.
func TestStartsForTheLog(t *testing.T) {
	r := newRig(t, Config{})
	known := fsm.Window{}
	known.Add(r.now-second, 1, 60*second)
	r.d.SetLoggedStarts(func(string) fsm.Window { return known.Clone() })
	r.limited(Limit{Match: "smtp", Rate: 3, Per: 60 * second})
	rows := r.rows(1, 4)
	for i := range rows {
		rows[i] = uses(rows[i], "smtp")
	}
	r.ready(rows...)
	r.wait(1, 9)
	r.wantRows(r.take(9), rows[:2]) // one had started before
	want := fsm.Starts{Resource: "smtp", Per: 60 * second, At: r.now, N: 2}
	if got := r.d.TakeStarts(); len(got) != 1 || got[0] != want {
		t.Errorf("%+v", got)
	}
	if r.d.HasStarts() {
		t.Error("told twice")
	}
	r.wait(1, 9)
	r.wantRows(r.take(9), nil)
	r.drop(rows[0].Job)
	r.d.Released(rows[0].Job)
	r.serveAll()
	want.N = -1
	if got := r.d.TakeStarts(); len(got) != 1 || got[0] != want {
		t.Errorf("%+v", got)
	}
	r.wantRows(r.take(9), rows[:1])
	for _, res := range r.d.Resources("smtp", 9) {
		if res.Started != 3 || !res.Full || res.OpensIn != 59*second || res.Waiting != 1 {
			t.Errorf("%+v", res)
		}
	}
}

// A job that has sent nothing gives its start back to its mail server, also if other jobs have started since.
func TestRefundOfAnEmail(t *testing.T) {
	const day = 24 * 3600 * second
	for _, c := range []struct {
		name, resource   string
		isBeforeLimit    bool
		wantStartedAfter int
	}{
		{name: "a mail server", resource: "smtp/shop", wantStartedAfter: 1},
		{name: "another resource", resource: "crm"},
		{name: "a start that was never counted", resource: "smtp/shop", isBeforeLimit: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t, Config{})
			limit := Limit{Match: c.resource, Rate: 3, Per: day}
			rows := r.rows(1, 9)
			for i := range rows {
				rows[i] = uses(rows[i], c.resource)
			}
			if !c.isBeforeLimit {
				r.limited(limit)
			}
			r.ready(rows...)
			r.wait(1, 1)
			r.wantRows(r.take(1), rows[:1])
			r.now += second
			r.limited(limit)
			r.wait(1, 9)
			r.take(9)

			r.d.RefundEmail(rows[0].Job)
			r.finished(rows[0])
			r.wait(1, 9)
			if started := r.take(9); len(started) != c.wantStartedAfter {
				t.Errorf("%d more jobs started, want %d", len(started), c.wantStartedAfter)
			}
			var logged fsm.Window
			for _, s := range r.d.TakeStarts() {
				if s.N > 0 {
					logged.Add(s.At, int64(s.N), s.Per)
				} else {
					logged.Back(s.At)
				}
			}
			if n := logged.Count(r.now, day); n != 3 {
				t.Errorf("the next leader would count %d starts, want 3", n)
			}
		})
	}
}

func TestRefundOfAnEmailUnderASmoothRate(t *testing.T) {
	r := newRig(t, Config{})
	r.limited(Limit{Match: "smtp/shop", Rate: 3, Per: 3600 * second, Smooth: true})
	rows := r.rows(1, 3)
	for i := range rows {
		rows[i] = uses(rows[i], "smtp/shop")
	}
	r.ready(rows...)
	r.wait(1, 9)
	r.wantRows(r.take(9), rows[:1])
	r.d.RefundEmail(rows[0].Job)
	r.finished(rows[0])
	r.wait(1, 9)
	r.wantRows(r.take(9), rows[1:2])
}
