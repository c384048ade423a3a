package sdktest

import "github.com/heddle-io/heddle/dag"

// awaitNewerCode ends the test because a job was declined or, after AllowStuck, lets the job wait for another handler.
// An engine would offer it again and again, but here the same handler would get it each time.
func (r *Run) awaitNewerCode(id dag.ID) {
	e, j := r.e, r.jobs[id]
	e.t.Helper()
	j.declined = true
	if !e.allowsStuck {
		e.t.Fatalf("sdktest: %s was declined because it needs newer code (see Versioned), and a real engine would retry it until its code is changed: %s", r.calledFlow(id), j.err)
	}
	e.stuckJobs = append(e.stuckJobs, stuckJob{r, id, j})
	if !j.deadline.IsZero() {
		r.await(&e.waiting, id, j.deadline)
	}
}

// stuckReason returns why a flow is stuck or a job was declined, or "" if it is not waiting for other code.
func (r *Run) stuckReason(id dag.ID, j *job) string {
	switch {
	case j.flow != nil:
		return j.flow.stuck
	case j.declined && int(id) < len(r.jobs) && r.jobs[id] == j && r.sim.Node(id).State == dag.Released:
		return j.err
	}
	return ""
}
