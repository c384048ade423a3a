package raftsched

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// The log can go back, or begin anew, under a worker that stays (C16).

// backup notes the log and the table as they are. restore stops the node and starts
// another one on them.
func (w *world) backup() (restore func()) {
	synctest.Wait()
	last, _ := w.log.LastIndex()
	rows := map[uid.Job]*dispatch.Row{}
	var epoch uint64
	w.table.set(func() {
		for job, row := range w.table.rows {
			was := *row
			rows[job] = &was
		}
		epoch = w.table.epoch
	})
	return func() {
		w.stop()
		end, _ := w.log.LastIndex()
		if err := w.log.DeleteRange(last+1, end); err != nil {
			w.t.Fatal(err)
		}
		w.table.set(func() {
			w.table.rows, w.table.epoch = rows, epoch
			clear(w.table.ended)
		})
		w.start()
	}
}

// lengthen runs jobs one after the other.
func (k *worker) lengthen() {
	for n := int32(100); n < 130; n++ {
		k.w.submit(n)
		if a := k.report(k.poll(1, time.Second)[0], nil); a != Admitted {
			k.w.t.Fatalf("job %d: %v", n, a)
		}
	}
}

func TestLeasesOfAnotherHistory(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		k := w.worker("p0")
		w.submit(1)
		stays := k.poll(1, time.Second)[0]
		restore := w.backup()
		k.lengthen()
		w.submit(2, 3)
		later := k.poll(2, time.Second)
		restore()

		if a := k.report(later[0], nil); a != Stale {
			t.Errorf("the report of a lease that the log has lost: %v", a)
		}
		delete(k.held, later[0].Lease.Job)
		k.mustBeat()
		synctest.Wait()
		k.seen = 0 // as if no answer had arrived
		if c := k.mustBeat(); len(c.Lost) != 1 || c.Lost[0].Job != later[1].Lease.Job {
			t.Errorf("the heartbeat that names the other one: %+v", c)
		}
		if a := k.report(stays, nil); a != Admitted {
			t.Errorf("the report of a lease from before the backup: %v", a)
		}
	})
}

func TestLeasesOfALogThatWasLost(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		k := w.worker("p0")
		k.lengthen()
		w.submit(1)
		g := k.poll(1, time.Second)[0]
		w.stop()
		fresh := newWorld(t)
		w.log, w.disk = fresh.log, fresh.disk
		w.table.set(func() { w.table.cluster = uid.Workflow{} })
		w.start()
		if a := k.report(g, nil); a != Stale {
			t.Errorf("the report: %v", a)
		}
	})
}

// The numbers of commands go back with the log, and a worker ignores what it seems to have seen.
func TestCommandsAfterTheLogWentBack(t *testing.T) {
	for _, reigns := range []int{1, 3} { // the same epoch again, and a lower one
		bubble(t, nil, func(t *testing.T, w *world) {
			k := w.worker("p0")
			w.submit(1, 2)
			grants := k.poll(2, time.Second)
			restore := w.backup()
			for range reigns {
				w.restart()
			}
			for range 3 {
				w.node.Tell([]uid.Job{grants[0].Lease.Job})
			}
			k.mustBeat()
			seen := k.seen
			restore()

			w.node.Tell([]uid.Job{grants[1].Lease.Job})
			k.mustBeat()
			synctest.Wait()
			k.seen = seen // the answer did not arrive
			c := k.mustBeat()
			if len(c.Cancel) != 1 || c.Cancel[0].Job != grants[1].Lease.Job || c.Number <= seen {
				t.Errorf("after %d lost reigns, a worker that has seen %d is told %+v", reigns, seen, c)
			}
			if c := k.mustBeat(); len(c.Cancel) != 0 {
				t.Errorf("after %d lost reigns, the command is repeated although it was seen: %+v", reigns, c)
			}
		})
	}
}

// A leader whose entries do not commit may be deposed, so it denies nothing.
func TestNoDenialWithoutACommit(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		k := w.worker("p0")
		free := w.log.stick()
		defer free()
		if answers, _ := w.node.Admit(k.session, []HeldLease{{job(1), 1000}}); answers[0] != Unknown {
			t.Errorf("the report: %v", answers[0])
		}
		for range 2 {
			c, err := w.node.Heartbeat(context.Background(), Heartbeat{Session: k.session, CommandsSeen: 9 << 24, Held: []HeldLease{{job(1), 1000}}})
			if err != nil || len(c.Lost) > 0 || c.Number >= 9<<24 {
				t.Errorf("the heartbeat: %+v, %v", c, err)
			}
			synctest.Wait()
		}
	})
}
