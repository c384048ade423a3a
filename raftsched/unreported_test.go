package raftsched

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// forget takes job 1, and then says that it holds nothing. It returns the attempts that were counted before.
func (k *worker) forget() int16 {
	k.w.t.Helper()
	grants := k.poll(1, 3*time.Second)
	if len(grants) != 1 {
		k.w.t.Fatalf("granted %v", grants)
	}
	clear(k.held)
	k.mustBeat()
	k.mustBeat() // the same lease counts once
	synctest.Wait()
	return grants[0].Row.Attempt
}

func TestAJobThatIsNeverReported(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		k := w.worker("p0")
		w.submit(1)
		for i := range Unreported {
			if counted := k.forget(); counted != 0 {
				t.Fatalf("%d attempts are counted after %d grants", counted, i)
			}
		}
		if ends := <-w.ends; len(w.ends) != 0 || len(ends) != 1 || ends[0].Reason != EndUnreported || ends[0].Worker != "worker p0" {
			t.Fatalf("ends: %+v, and %d more", ends, len(w.ends))
		}
		if first, second := k.forget(), k.forget(); first != 1 || second != 2 {
			t.Errorf("from then on, each grant counts; got %d and %d", first, second)
		}
	})
}

func TestAReportEndsTheCountOfLostGrants(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		k := w.worker("p0")
		w.submit(1)
		for range 3 {
			for range Unreported - 1 {
				k.forget()
			}
			if a := k.report(k.poll(1, 3*time.Second)[0], func(*dispatch.Row) {}); a != Admitted {
				t.Fatalf("the report: %v", a)
			}
		}
		if len(w.ends) != 0 {
			t.Errorf("an attempt was ended: %+v", <-w.ends)
		}
	})
}
