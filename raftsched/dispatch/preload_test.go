package dispatch

import (
	"fmt"
	"testing"
)

// A poll is matched at once with the rows in memory. So an urgent job must be there already, even if it has arrived
// while nobody could take it.
func TestUrgentJobIsFirstAfterATimeWithoutPolls(t *testing.T) {
	hint := func(r *rig, row Row) {
		r.store(row)
		r.d.Hint([]LanePriority{row.streamID()})
	}
	const window = 4
	// readyAhead commits a job behind more rows of its stream than a window can keep, and returns those rows.
	readyAhead := func(r *rig, last Row) []Row {
		ahead := r.rows(1, (maxWindowGrowth+1)*window)
		for i := range ahead {
			ahead[i].Priority = last.Priority
			ahead[i].RunAt -= second
		}
		r.ready(ahead...)
		r.ready(last)
		r.serveAll()
		return ahead
	}
	// Each situation returns the function that ends it.
	situations := map[string]func(r *rig) func(){
		"no worker yet": func(*rig) func() { return func() {} },
		"all workers are busy": func(r *rig) func() {
			r.ready(r.row(1, 200))
			r.wait(1, 1)
			r.serveAll()
			r.take(1)
			r.now += 2 * idleAfterMicros
			return func() {}
		},
		"the queue is paused": func(r *rig) func() {
			r.wait(2, 1, Queue{Name: "a"})
			r.pausedQ["a"] = true
			r.d.PauseQueue("a", true)
			return func() {
				clear(r.pausedQ)
				r.d.PauseQueue("a", false)
				r.d.DropSession(2)
				clear(r.polls[2])
			}
		},
	}
	arrivals := map[string]func(r *rig, urgent Row){
		"commit": func(r *rig, urgent Row) { r.ready(urgent) },
		"hint":   hint,
		"hint for an empty stream": func(r *rig, urgent Row) {
			r.d.Hint([]LanePriority{urgent.streamID()})
			r.serveAll()
			hint(r, urgent)
		},
		"hint for a stream that was never read": func(r *rig, urgent Row) {
			r.d.createStream(urgent.streamID())
			hint(r, urgent)
		},
		"commit to a stream that was never read": func(r *rig, urgent Row) {
			r.d.createStream(urgent.streamID())
			r.ready(urgent)
		},
		"end of a hold": func(r *rig, urgent Row) {
			hold := r.d.HoldJob(urgent.Job)
			r.ready(urgent)
			r.d.ReleaseHold(hold)
		},
		"hint whose first reads fail": func(r *rig, urgent Row) {
			hint(r, urgent)
			for range preloadsPerChange {
				r.d.Loaded(r.d.BeginMark(), r.d.Wants(r.now).Loads, nil)
			}
		},
		"resumed workflow": func(r *rig, urgent Row) {
			r.d.PauseWorkflow(urgent.Job.Workflow, true)
			r.ready(urgent)
			r.d.PauseWorkflow(urgent.Job.Workflow, false)
		},
		"behind cancelled jobs": func(r *rig, urgent Row) {
			var gone []JobTurn
			for _, row := range readyAhead(r, urgent) {
				delete(r.table, row.Job)
				gone = append(gone, JobTurn{Job: row.Job, Turn: row.Turn})
			}
			r.d.Commit(r.d.BeginMark(), nil, gone, nil)
		},
		"behind paused jobs": func(r *rig, urgent Row) {
			for _, row := range readyAhead(r, urgent) {
				r.pausedW[row.Job.Workflow] = true
				r.d.PauseWorkflow(row.Job.Workflow, true)
			}
		},
		"scheduled beyond the horizon": func(r *rig, urgent Row) {
			urgent.RunAt = r.now + 2*r.d.Horizon()
			r.ready(urgent)
			r.serveAll()
			r.now = urgent.RunAt
		},
	}
	for situation, begin := range situations {
		for arrival, arrive := range arrivals {
			t.Run(situation+"/"+arrival, func(t *testing.T) {
				r := newRig(t, Config{Window: window})
				end := begin(r)
				r.serveAll()
				r.ready(r.row(1, 100))
				urgent := r.row(1, 1)
				urgent.Priority = 1
				arrive(r, urgent)
				r.serveAll()
				end()
				r.wait(1, 1)
				r.wantRows(r.take(1), []Row{urgent})
			})
		}
	}
}

func TestPreloadsOfAPausedWorkflowEnd(t *testing.T) {
	r := newRig(t, Config{})
	rows := r.rows(1, 4*preloadsPerChange*preloadRows)
	run := rows[0].Job.Workflow
	for i := range rows {
		rows[i].Job.Workflow, rows[i].Job.Node, rows[i].Batch = run, int32(i+2), 0
	}
	r.pausedW[run] = true
	r.d.PauseWorkflow(run, true)
	r.store(rows...)
	r.d.Hint([]LanePriority{rows[0].streamID()})
	loads := 0
	for range 4 * preloadsPerChange {
		loads += len(r.serve().Loads)
	}
	if loads != preloadsPerChange {
		t.Errorf("%d loads, want %d", loads, preloadsPerChange)
	}
}

func TestHintsDoNotPreloadAFilledWindow(t *testing.T) {
	r := newRig(t, Config{})
	rows := r.rows(1, preloadRows)
	r.store(rows...)
	for _, want := range []int{1, 0} {
		r.d.Hint([]LanePriority{rows[0].streamID()})
		if got := len(r.serve().Loads); got != want {
			t.Fatalf("%d loads after a hint, want %d", got, want)
		}
	}
}

func TestOneBatchOfPreloadsIsInFlight(t *testing.T) {
	r := newRig(t, Config{})
	const keys = 3 * maxPreloadsPerBatch
	for i := range keys {
		row := keyed(r.row(1, 5), fmt.Sprint(i))
		r.store(row)
		r.d.Hint([]LanePriority{row.streamID()})
	}
	if wake, ok := r.d.NextWake(r.now); !ok || wake != r.now {
		t.Fatal("the dispatcher does not ask to be woken for its preloads")
	}
	mark, preloads := r.d.BeginMark(), r.d.Wants(r.now).Loads
	if len(preloads) != maxPreloadsPerBatch {
		t.Fatalf("%d preloads are in flight, want %d", len(preloads), maxPreloadsPerBatch)
	}
	if _, ok := r.d.NextWake(r.now); ok {
		t.Fatal("the dispatcher asks to be woken although no preload can begin")
	}

	served := r.row(3, 5)
	r.wait(1, 1, Queue{Name: "b"})
	r.store(served)
	r.d.Hint([]LanePriority{served.streamID()})
	if loads := r.serve().Loads; len(loads) != 1 {
		t.Fatalf("%d loads, want only that for the worker", len(loads))
	}
	r.wantRows(r.take(1), []Row{served})

	r.d.Loaded(mark, preloads, r.load(preloads))
	r.serveAll()
	if got := r.d.Stats().Rows; got != keys {
		t.Errorf("%d rows are in memory, want %d", got, keys)
	}
}

func TestALoadBecomesAPreloadWhenThePollsStop(t *testing.T) {
	r := newRig(t, Config{})
	r.ready(r.row(1, 200))
	r.wait(1, 1)
	r.serveAll()
	r.take(1)
	urgent := r.row(1, 1)
	urgent.Priority = 1
	r.store(urgent)
	r.d.Hint([]LanePriority{urgent.streamID()})
	r.now += 2 * idleAfterMicros // as while the owner pauses after a failed read
	r.serveAll()
	r.wait(1, 1)
	r.wantRows(r.take(1), []Row{urgent})
}

func TestAPreloadGetsPastRunningJobs(t *testing.T) {
	r := newRig(t, Config{})
	running := r.rows(1, 2*preloadsPerChange*preloadRows)
	r.ready(running...)
	r.wait(1, len(running))
	r.serveAll()
	r.wantRows(r.take(len(running)), running)
	r.now += 2 * idleAfterMicros
	lessUrgent, next := r.row(1, 100), r.row(1, 1)
	lessUrgent.Priority++
	r.ready(lessUrgent)
	r.store(next)
	r.d.Hint([]LanePriority{next.streamID()})
	r.serveAll()
	r.wait(1, 1)
	r.wantRows(r.take(1), []Row{next})
}
