package dispatch

import (
	"fmt"
	"testing"
)

const threeDays = 3 * 24 * 3_600 * second

// rowsWithKeys makes one row for each of n keys with a prefix, due after some time.
func (r *rig) rowsWithKeys(prefix string, n int, dueIn int64) []Row {
	rows := make([]Row, n)
	for i := range rows {
		rows[i] = keyed(r.row(1, -dueIn), fmt.Sprintf("%s%05d", prefix, i))
	}
	return rows
}

func TestSweepsEndAtTheHorizon(t *testing.T) {
	r := newRig(t, Config{})
	running := r.row(1, 0)
	r.ready(running)
	for range 500 {
		r.ready(r.row(1, -threeDays))
	}
	r.wait(1, 1)
	r.wantRows(r.take(1), []Row{running})
	r.wait(2, 1)
	r.serveAll()
	for range 5 {
		r.now += 2 * second
		w := r.serve()
		if len(w.Loads) != 0 || len(w.Sweeps) != 1 {
			t.Fatalf("wants %+v, want one sweep", w)
		}
		if n := len(r.load(w.Sweeps)[0].Rows); n != 2 {
			t.Fatalf("the sweep reads %d rows, want the running job and the first distant one", n)
		}
	}
	unannounced := r.row(1, 0)
	r.store(unannounced)
	r.now += 2 * second
	r.serveAll()
	r.wantRows(r.take(1), []Row{unannounced})
}

func TestDistantStreamsAreSweptInTurn(t *testing.T) {
	r := newRig(t, Config{})
	distant := r.rowsWithKeys("d", 2*distantSweepsPerScan, threeDays)
	r.ready(distant...)
	r.wait(1, 1)
	swept := map[LanePriority]bool{}
	for range 2 {
		r.now += 2 * second
		sweeps := 0
		for range 3 {
			for _, sweep := range r.serve().Sweeps {
				swept[sweep.Lane] = true
				sweeps++
			}
		}
		if sweeps != distantSweepsPerScan {
			t.Fatalf("%d sweeps for one scan, want %d", sweeps, distantSweepsPerScan)
		}
	}
	if len(swept) != len(distant) {
		t.Errorf("%d of %d streams were swept", len(swept), len(distant))
	}

	// The stream that was swept last gets a job within the horizon, so it no longer waits for its turn.
	r.now += second
	r.serveAll()
	key := distant[len(distant)-1].Lane.Key
	r.ready(keyed(r.row(1, -30*second), key))
	unannounced := keyed(r.row(1, 0), key)
	r.store(unannounced)
	r.now += second
	r.serveAll()
	r.wantRows(r.take(1), []Row{unannounced})
}

func TestFullHintFindsAllStreamsAtOnce(t *testing.T) {
	for _, when := range []string{"between scans", "during the first scan of a pass"} {
		t.Run(when, func(t *testing.T) {
			r := newRig(t, Config{})
			distant := r.rowsWithKeys("d", 2*streamsPerScan, threeDays)
			r.ready(distant...)
			r.wait(1, 9)
			r.now += 2 * second
			var scan *Scan
			var found []LanePriority
			if when == "between scans" {
				r.serveAll()
			} else {
				w := r.d.Wants(r.now)
				r.d.Loaded(r.d.BeginMark(), w.Sweeps, r.load(w.Sweeps))
				scan, found = w.Scan, r.lanes(*w.Scan)
			}
			// The hint has no room for a new stream at either end of the index, nor for a distant one.
			missing := []Row{keyed(r.row(1, 0), "a"), keyed(r.row(1, 0), distant[0].Lane.Key), keyed(r.row(1, 0), "z")}
			r.store(missing...)
			full := make([]LanePriority, MaxHintStreams)
			for i := range full {
				full[i] = distant[1].streamID()
			}
			r.d.Hint(full)
			if scan != nil {
				r.d.Scanned(*scan, found, true)
			}
			for end := r.now + second; r.now <= end; r.now += 5 * urgentScanEveryMicros {
				r.serveAll()
			}
			if got := r.take(9); len(got) != len(missing) {
				t.Errorf("%d of the %d jobs that the hint lacked have started after a second", len(got), len(missing))
			}
			if r.d.isScanUrgent() || r.d.hasUnknownStreams {
				t.Error("the scans are still urgent after a whole pass")
			}
		})
	}
}

// A distant stream may wait minutes for its sweep, so these jobs must start without one.
func TestHintedJobsOfADistantStreamNeedNoSweep(t *testing.T) {
	for name, dueIn := range map[string]int64{"beyond the horizon": 600 * second, "backdated": -600 * second} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, Config{})
			r.dropsSweeps = true
			r.d.SetSweepsAreSlow(true)
			r.ready(r.row(1, -threeDays))
			r.wait(1, 1)
			r.serveAll()
			hinted := r.row(1, -dueIn)
			r.store(hinted)
			r.d.Hint([]LanePriority{hinted.streamID()})
			r.serveAll()
			r.now += max(dueIn, 0)
			r.serveAll()
			r.wantRows(r.take(1), []Row{hinted})
		})
	}
}
