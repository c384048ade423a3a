package dispatch

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/raftsched/fsm"
)

// safeguardScene brings a safeguard into force.
type safeguardScene struct {
	config Config
	// begin returns a job that the safeguard holds back. Session 1 then polls for jobs and rounds.
	begin func(r *rig) Row
	// otherUses is a resource that the other work uses, if any.
	otherUses string
	// holdUp is how long other work may wait, in addition to the two seconds of I10.
	holdUp int64
}

// start lets session 1 start these jobs. They do not end.
func (r *rig) start(rows ...Row) {
	r.t.Helper()
	r.ready(rows...)
	r.keepPolling(1, PollForJobs)
	r.wantRows(r.take(len(rows)), rows)
}

// readyRow commits one row, and returns it.
func (r *rig) readyRow(row Row) Row {
	r.ready(row)
	return row
}

// readyIsolated commits n rows that were lost so often, and returns the last one.
func (r *rig) readyIsolated(route int32, n int, losses int16) Row {
	rows := r.rows(route, n)
	for i := range rows {
		rows[i].Losses = losses
	}
	r.ready(rows...)
	return rows[n-1]
}

// contend lets jobs that use only x or y overtake one that uses both, often enough for a reservation. A long job then keeps x.
func (r *rig) contend(both Row) Row {
	r.limited(one("x"), one("y"))
	running := []Row{uses(r.row(jobRoute, 2), "x"), uses(r.row(jobRoute, 1), "y")}
	r.start(running...)
	r.ready(both)
	for i := 0; i < 5 && len(r.d.reservations.holders) == 0; i++ {
		for k, name := range []string{"x", "y"} {
			r.finished(running[k])
			running[k] = uses(r.row(jobRoute, 0), name)
			r.start(running[k])
		}
		r.now += second
		r.keepPolling(1, PollForJobs)
		r.wantRows(r.take(1), nil)
	}
	r.finished(running[1])
	return both
}

// safeguardScenes has the scenes for the rows of the table in DESIGN.md that name no other test.
var safeguardScenes = map[string]map[string]safeguardScene{
	"running alone": {
		"jobs": {holdUp: 61 * second, begin: func(r *rig) Row {
			r.start(r.row(jobRoute, 0))
			return r.readyIsolated(jobRoute, 100, 2)
		}},
		"rounds": {holdUp: 61 * second, begin: func(r *rig) Row {
			r.start(r.row(jobRoute, 0))
			return r.readyIsolated(flowRoute, 100, 2)
		}},
		"a round that is lost while the worker is drained for a job": {holdUp: 61 * second, begin: func(r *rig) Row {
			r.start(r.row(jobRoute, 0))
			round := r.row(flowRoute, -25*second)
			round.Losses = 2
			r.ready(round)
			return r.readyIsolated(jobRoute, 100, 2)
		}},
		"a third loss": {holdUp: 31 * second, begin: func(r *rig) Row {
			r.start(r.row(jobRoute, 0))
			return r.readyIsolated(jobRoute, 1, 8)
		}},
		"a new leader finds a job that has long been running": {begin: func(r *rig) Row {
			row := r.row(jobRoute, 100*second)
			row.Losses = 2
			r.d.AddFoundLease(fsm.Lease{Job: row.Job, Session: 1, GrantedAt: row.RunAt}, &row)
			return row
		}},
		"nobody serves the lost jobs": {begin: func(r *rig) Row { return r.readyIsolated(2, 2*maxIsolated, 2) }},
	},
	"delay after a loss": {"": {begin: func(r *rig) Row {
		row := r.row(jobRoute, -3600*second)
		row.Losses = -5
		return r.readyRow(row)
	}}},
	"limit on running jobs": {"": {begin: func(r *rig) Row {
		r.limited(one("x"))
		r.start(uses(r.row(jobRoute, 9), "x"))
		return r.readyRow(uses(r.row(jobRoute, 8), "x"))
	}}},
	"rate limit": {
		"used up": {begin: func(r *rig) Row {
			r.limited(Limit{Match: "x", Rate: 1, Per: 3600 * second})
			r.start(uses(r.row(jobRoute, 9), "x"))
			return r.readyRow(uses(r.row(jobRoute, 8), "x"))
		}},
		"the log counts too many resources": {config: Config{MaxCountedResources: 1}, begin: func(r *rig) Row {
			r.limited(Limit{Match: "x", Rate: 100, Per: second})
			r.d.SetCountedResources(1)
			return r.readyRow(uses(r.row(jobRoute, 8), "x"))
		}},
	},
	"closed resource": {
		"closed": {begin: func(r *rig) Row {
			r.d.CloseResource("x", r.now+3600*second, 0)
			return r.readyRow(uses(r.row(jobRoute, 8), "x"))
		}},
		"on trial": {begin: func(r *rig) Row {
			r.d.CloseResource("x", r.now, 0)
			r.start(uses(r.row(jobRoute, 9), "x"))
			return r.readyRow(uses(r.row(jobRoute, 8), "x"))
		}},
	},
	"reservation": {
		"for a job that a worker could take": {begin: func(r *rig) Row {
			r.contend(uses(r.row(jobRoute, 9*second), "x", "y"))
			return r.readyRow(uses(r.row(jobRoute, 0), "y"))
		}},
		"for a job that nobody serves": {otherUses: "y", begin: func(r *rig) Row {
			return r.contend(uses(r.row(2, 9*second), "x", "y"))
		}},
		"for a job in a paused queue": {otherUses: "y", begin: func(r *rig) Row {
			r.d.PauseQueue("b", true)
			r.wait(2, 1, Queue{Name: "b"})
			urgent := uses(r.row(3, 9*second), "x", "y")
			urgent.Priority = 1
			return r.contend(urgent)
		}},
	},
	"paused queue": {"": {begin: func(r *rig) Row {
		r.d.PauseQueue("b", true)
		r.wait(2, 1, Queue{Name: "b"})
		return r.readyRow(r.row(3, 9))
	}}},
	"paused workflow": {"": {begin: func(r *rig) Row {
		row := r.readyRow(r.row(jobRoute, 9))
		r.d.PauseWorkflow(row.Job.Workflow, true)
		return row
	}}},
	"hold for a command": {"": {begin: func(r *rig) Row {
		row := r.readyRow(r.row(jobRoute, 9))
		r.d.HoldWorkflow(row.Job.Workflow)
		return row
	}}},
	"bounds on memory": {"": {config: Config{MaxStreams: 20, MaxRows: 20}, begin: func(r *rig) (last Row) {
		r.limited(one("x"))
		r.start(uses(r.row(jobRoute, 9), "x"))
		for i := range 100 {
			last = r.readyRow(uses(r.row(jobRoute, 8), "x", fmt.Sprint("z", i)))
		}
		return last
	}}},
}

// play checks for five minutes that the safeguard holds its job back, while other jobs and rounds keep starting.
func (scene safeguardScene) play(t *testing.T) {
	r := newFlowRig(t, scene.config)
	r.latest = r.now
	r.d.Tick(r.now, 0)
	held := scene.begin(r)
	waiting := map[int32]Row{}
	for range 300 {
		for _, route := range []int32{jobRoute, flowRoute} {
			row, isWaiting := waiting[route]
			if !isWaiting {
				row = r.row(route, 0)
				if scene.otherUses != "" {
					row = uses(row, scene.otherUses)
				}
				waiting[route] = r.readyRow(row)
			}
			if waited := r.now - row.RunAt; waited > scene.holdUp+2*second {
				t.Fatalf("other work of route %d has waited for %d seconds", route, waited/second)
			}
		}
		r.keepPolling(1, PollForJobs)
		r.keepPolling(1, PollForRounds)
		r.serveAll()
		for _, row := range r.take(1_000) {
			if row.Job == held.Job {
				t.Fatal("the safeguard is not in force")
			}
			if row.Job == waiting[row.Lane.Route].Job {
				delete(waiting, row.Lane.Route)
				r.finished(row)
			}
		}
		r.now += second
	}
}

// Each safeguard in the table of DESIGN.md has scenes here, or names its test. internal/arch checks that such a test exists.
func TestSafeguardsStopNoOtherWork(t *testing.T) {
	design, err := os.ReadFile("DESIGN.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(design), "\n## Safeguards that hold work back\n")
	section, _, _ = strings.Cut(section, "\n## ")
	unlisted := maps.Clone(safeguardScenes)
	for line := range strings.Lines(section) {
		cells := strings.Split(line, "|")
		if len(cells) < 3 || strings.HasPrefix(line, "|---") || strings.HasPrefix(line, "| safeguard ") {
			continue
		}
		name := strings.TrimSpace(cells[1])
		delete(unlisted, name)
		if len(safeguardScenes[name]) == 0 && !strings.Contains(line, "`Test") {
			t.Errorf("the safeguard %q has no test; add a scene to safeguardScenes, or name its test in DESIGN.md", name)
		}
		for variant, scene := range safeguardScenes[name] {
			t.Run(strings.TrimSuffix(name+"/"+variant, "/"), scene.play)
		}
	}
	if len(unlisted) > 0 {
		t.Errorf("the table in DESIGN.md lacks %q", slices.Sorted(maps.Keys(unlisted)))
	}
}
