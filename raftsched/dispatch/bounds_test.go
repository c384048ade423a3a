package dispatch

import (
	"fmt"
	"testing"

	"github.com/heddle-io/heddle/internal/rules/resource"
)

// However many streams and rows there are, what is kept is bounded, and all
// rows run.
func TestBoundedOverManyStreams(t *testing.T) {
	r := newRig(t, Config{MaxRows: 300, MaxStreams: 50})
	total := 0
	for k := range 120 {
		rows := r.rows(1, 10)
		for i := range rows {
			rows[i] = keyed(rows[i], fmt.Sprintf("%03d", k))
		}
		total += len(rows)
		if k%2 == 0 {
			r.ready(rows...)
		} else {
			r.store(rows...)
		}
		if s := r.d.Stats(); s.Streams > 50 || s.Rows > 300 {
			t.Fatalf("%+v after %d streams", s, k+1)
		}
	}
	for range 400 {
		r.wait(1, 50)
		r.serve()
		if s := r.d.Stats(); s.Streams > 50 || s.Rows > 300 {
			t.Fatalf("%+v", s)
		}
		for _, row := range r.take(100) {
			total--
			r.finished(row)
		}
		r.now += second / 4
	}
	if total != 0 {
		t.Fatalf("%d jobs did not run", total)
	}
}

func TestWindowIsBounded(t *testing.T) {
	r := newRig(t, Config{Window: 10})
	rows := r.rows(1, 100)
	for i := range rows { // the last first
		r.ready(rows[len(rows)-1-i])
	}
	if n := r.d.Stats().Rows; n != 10*maxWindowGrowth {
		t.Fatalf("%d rows are kept", n)
	}
	var got []Row
	for len(got) < 100 {
		r.wait(1, 7)
		r.serveAll()
		more := r.take(7)
		if len(more) == 0 {
			break
		}
		got = append(got, more...)
	}
	r.wantRows(got, rows)
}

func TestPausedFloodIsNotKept(t *testing.T) {
	r := newRig(t, Config{Window: 10})
	flood := r.rows(1, 300)
	for i := range flood {
		flood[i].Job.Workflow = flood[0].Job.Workflow
		flood[i].Job.Node, flood[i].Batch = int32(i+2), 0
	}
	r.pausedW[flood[0].Job.Workflow] = true
	r.d.PauseWorkflow(flood[0].Job.Workflow, true)
	r.store(flood...)
	behind := r.row(1, 0)
	r.store(behind)
	r.wait(1, 1)
	r.serveAll()
	r.wantRows(r.take(9), []Row{behind})
	if n := r.d.jobIndex.Len(); n != 1 {
		t.Fatalf("%d jobs are kept", n)
	}
	// A row that nobody tells of is found behind them.
	late := r.row(1, 0)
	late.RunAt = r.now + second
	r.store(late)
	r.wait(1, 1)
	found := false
	for start := r.now; !found && r.now < late.RunAt+2*second && r.now >= start; r.now += second / 10 {
		r.serveAll()
		found = len(r.take(1)) == 1
	}
	if !found {
		t.Fatal("not found within 2 s (I10)")
	}
	clear(r.pausedW)
	r.d.PauseWorkflow(flood[0].Job.Workflow, false)
	got := 0
	for range 200 {
		r.wait(1, 10)
		r.serve()
		got += len(r.take(10))
	}
	if got != len(flood) {
		t.Fatalf("%d of %d ran after the pause", got, len(flood))
	}
}

// Jobs that run alone are kept in bounds too.
func TestPoisonIsBounded(t *testing.T) {
	r := newRig(t, Config{Window: 5_000})
	rows := r.rows(1, 1_500)
	for i := range rows {
		rows[i].Losses = 2
	}
	r.ready(rows...)
	if n := r.d.Stats().Rows; n != maxIsolated {
		t.Fatalf("%d rows are kept", n)
	}
	left := len(rows)
	for range 6_000 {
		r.wait(1, 9)
		r.serve()
		for _, row := range r.take(9) {
			left--
			r.finished(row)
		}
		r.now += second / 1_000
	}
	if left != 0 {
		t.Fatalf("%d did not run", left)
	}
}

// Jobs that run alone, of a route that nobody serves or that has more than its
// share, keep none of another route out.
func TestPoisonOfOthersMakesRoom(t *testing.T) {
	lost := func(rows []Row) []Row {
		for i := range rows {
			rows[i].Losses = 2
		}
		return rows
	}
	t.Run("unserved", func(t *testing.T) {
		r := newRig(t, Config{Window: 5_000})
		r.ready(lost(r.rows(1, maxIsolated))...)
		r.wait(1, 1, Queue{Name: "b"})
		one := lost(r.rows(3, 1))
		r.ready(one...)
		r.wantRows(r.take(9), one)
		// Those that made room are found once somebody serves them.
		left := maxIsolated
		for range 6_000 {
			r.wait(2, 9)
			r.serve()
			for _, row := range r.take(9) {
				left--
				r.finished(row)
			}
			r.now += second / 1_000
		}
		if left != 0 {
			t.Errorf("%d did not run", left)
		}
	})
	t.Run("served", func(t *testing.T) {
		r := newRig(t, Config{Window: 5_000})
		r.wait(1, 1, Queue{Name: "a"})
		r.ready(lost(r.rows(1, 1))...)
		r.take(1) // session 1 is busy with it from now on
		r.ready(lost(r.rows(1, maxIsolated))...)
		r.wait(1, 1, Queue{Name: "a"})
		r.wait(2, 1, Queue{Name: "b"})
		one := lost(r.rows(3, 1))
		r.ready(one...)
		r.wantRows(r.take(9), one)
		if n := r.d.Stats().Rows; n > maxIsolated {
			t.Errorf("%d rows are kept", n)
		}
	})
}

// What one poll gets is bounded by its size, so that the slots of a worker do not
// decide how much memory its answers take.
func TestAnswersAreBoundedBySize(t *testing.T) {
	r := newRig(t, Config{})
	rows := r.rows(1, 200)
	for i := range rows {
		rows[i].ArgsElsewhere = 1 << 20
		if i%2 == 0 {
			rows[i].ArgsElsewhere, rows[i].Args = 0, make([]byte, 1<<20)
		}
	}
	r.ready(rows...)
	r.wait(1, 1000)
	got := r.take(1000)
	if len(got) != maxPollBytes>>20 {
		t.Errorf("one poll got %d jobs of a megabyte", len(got))
	}
	for _, want := range []int{64, 64, 64, 5} {
		for s := range uint64(100) {
			r.wait(s+2, 1000)
		}
		got = r.take(1000)
		if len(got) != want {
			t.Errorf("a match gave %d jobs, want %d", len(got), want)
		}
		if wake, ok := r.d.NextWake(r.now); want == 64 && (!ok || wake > r.now) {
			t.Error("what is left is not matched at once")
		}
	}
	large := r.row(1, 0)
	large.ArgsElsewhere = 2 * maxMatchBytes
	r.ready(large)
	if got := r.take(1000); len(got) != 1 {
		t.Error("a job larger than the bound does not run")
	}
}

// Streams that wait for something full make room for one that could start, and are found
// again at once when they can.
func TestFullMemory(t *testing.T) {
	row := func(r *rig, route int32, i int) Row {
		row := r.row(route, 100)
		l := resource.Lane{Key: fmt.Sprint(i), Uses: []string{"closed"}}
		row.Lane.Key = l.Pack()
		return row
	}
	setup := func(t *testing.T) (r *rig, many []Row) {
		r = newRig(t, Config{MaxStreams: 50})
		r.limited(one("closed"))
		holder := uses(r.row(1, 200), "closed")
		r.ready(holder)
		r.wait(1, 1)
		r.wantRows(r.take(1), []Row{holder})
		for i := range 200 {
			many = append(many, row(r, 1, i))
		}
		r.ready(many...)
		return r, many
	}
	t.Run("a full resource", func(t *testing.T) {
		r, _ := setup(t)
		r.wait(1, 9)
		r.wantRows(r.take(9), nil)
		free := keyed(r.row(1, 5), "free")
		r.store(free)
		r.d.Hint([]LanePriority{free.streamID()})
		r.serveAll()
		r.wantRows(r.take(9), []Row{free})
	})
	t.Run("a busy kind", func(t *testing.T) {
		r := newRig(t, Config{MaxStreams: 50})
		for i := range 200 {
			r.ready(keyed(r.row(1, 100), fmt.Sprint(i)))
		}
		r.waitFor(1, "x", 1)
		r.serveAll()
		if len(r.take(1)) != 1 {
			t.Fatal("nothing starts")
		}
		r.waitFor(2, "y", 1)
		other := r.row(2, 5)
		r.store(other)
		r.d.Hint([]LanePriority{other.streamID()})
		r.serveAll()
		r.wantRows(r.take(9), []Row{other})
	})
	t.Run("all start in the end", func(t *testing.T) {
		r, many := setup(t)
		r.limited(Limit{Match: "closed", Running: 1000})
		started, begun := 0, r.now
		for ; started < len(many) && r.now < begun+5*second; r.now += 20_000 {
			r.wait(1, 500)
			r.serve()
			for _, row := range r.take(500) {
				started++
				r.finished(row)
			}
		}
		if started < len(many) {
			t.Errorf("%d of %d started in 5 s", started, len(many))
		}
	})
}

// What waits for a full resource is not read again and again.
func TestFullResourceIsNotSwept(t *testing.T) {
	r := newRig(t, Config{})
	r.limited(one("smtp"))
	for i := range 1000 {
		row := r.row(1, 100)
		l := resource.Lane{Key: fmt.Sprint(i), Uses: []string{"smtp"}}
		row.Lane.Key = l.Pack()
		r.ready(row)
	}
	r.wait(1, 1)
	r.take(1)
	asked := 0
	for begun := r.now; r.now < begun+10*second; r.now += 100_000 {
		r.wait(1, 1)
		w := r.serve()
		asked += len(w.Loads) + len(w.Sweeps)
	}
	if asked > 100 {
		t.Errorf("%d reads in 10 s of what cannot start", asked)
	}
}
