package dispatch

import "testing"

// A provider takes 100 requests a minute and tells all others to come back in a minute.
// 10,000 jobs wait for it, 500 slots are free. Few attempts are thrown away, and no job of
// before an opening closes it again.
func TestClosedResource(t *testing.T) {
	w := newWorks(500)
	lane := uses(Row{Lane: Lane{Route: 1}}, "smtp/x").Lane
	other := Lane{Route: 1, Key: "other"}
	w.put(lane, 2, 1500)
	w.put(other, 2, 1)
	waiting, done, refused, others := 1500, 0, 0, 0
	minute, taken := int64(0), 0
	var later []int64 // when those that were refused began
	for begun := w.now; w.now < begun+3600*second; {
		if m := w.now / (60 * second); m != minute {
			minute, taken = m, 0
		}
		for _, row := range w.start(func(l Lane) int64 {
			if l == other {
				return second
			}
			taken++
			if taken <= 100 {
				done++
				return second
			}
			refused++
			later = append(later, w.now)
			return second / 10
		}) {
			if row.Lane == other {
				others++
			} else {
				waiting--
			}
		}
		if waiting < 500 {
			w.put(lane, 2, 500)
			waiting += 500
		}
		to, ok := w.d.NextWake(w.now)
		if len(w.runs) > 0 && (!ok || w.runs[0].ends < to) {
			to = w.runs[0].ends
		}
		w.now = max(to, w.now+second/100)
		w.d.Tick(w.now, 0)
		for len(later) > 0 && later[0]+second/10 <= w.now {
			w.d.CloseResource("smtp/x", w.now+60*second, later[0])
			later = later[1:]
		}
		w.pass(w.now)
	}
	t.Logf("%d done, %d refused", done, refused)
	if done < 2000 || refused > done/2 || others != 1 {
		t.Errorf("%d done, %d refused, %d others", done, refused, others)
	}
}

func TestOldNewsAndOpening(t *testing.T) {
	r := newRig(t, Config{})
	rows := r.rows(1, 9)
	for i := range rows {
		rows[i] = uses(rows[i], "smtp")
	}
	r.ready(rows...)
	r.wait(1, 2)
	r.wantRows(r.take(9), rows[:2])
	began := r.now
	r.now += second
	r.match(0)
	if !r.d.CloseResource("smtp", r.now+60*second, began) {
		t.Error("the first news is refused")
	}
	r.wait(1, 9)
	r.wantRows(r.take(9), nil)
	if got := r.d.KeptBackBy(rows[2].streamID()); len(got) != 1 || got[0].OpensIn != 60*second {
		t.Errorf("%+v", got)
	}
	r.now += 60 * second
	r.wantRows(r.take(9), rows[2:3])
	if r.d.CloseResource("smtp", r.now+60*second, began) {
		t.Error("a job of before closes it again")
	}
	r.wait(1, 9)
	r.wantRows(r.take(9), nil)
	r.finished(rows[2])
	r.wantRows(r.take(9), rows[3:5]) // one more for each that ends
	r.limited(one("smtp"))           // full and closed
	r.d.CloseResource("smtp", r.now+60*second, 0)
	if got := r.d.KeptBackBy(rows[5].streamID()); len(got) != 1 || !got[0].Closed || got[0].OpensIn != 60*second {
		t.Errorf("%+v", got)
	}
	r.limited()
	r.d.OpenResource("smtp")
	r.wait(1, 9)
	r.wantRows(r.take(9), rows[5:])
}
