package dispatch

import "testing"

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
		ahead := r.rows(1, 3*maxWindowGrowth*window)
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
			r.pausedQ["a"] = true
			r.d.PauseQueue("a", true)
			return func() {
				clear(r.pausedQ)
				r.d.PauseQueue("a", false)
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
