package sdktest

import (
	"container/heap"
	"math"
	"time"

	"github.com/heddle-io/heddle/dag"
	heddle "github.com/heddle-io/heddle/sdk"
)

// This file applies the decisions of package dag to the jobs and the queues, as the engine's store does to its rows.

// startDelay lets the Delay of a job count from now.
func (r *Run) startDelay(id dag.ID) {
	j := r.jobs[id]
	if end := r.e.now.Add(j.spec.GetOptions().GetDelay().AsDuration()); end.After(j.notBefore) {
		j.notBefore = end
	}
}

// isDelayed is dag.Region.IsDelayed.
func (r *Run) isDelayed(id dag.ID) bool {
	j := r.jobs[id]
	return j.attempt == 0 && (j.spec.GetOptions().GetDelay().AsDuration() > 0 || j.spec.GetRunAt() != nil)
}

// hadAttempt is dag.Region.HadAttempt.
func (r *Run) hadAttempt(id dag.ID) bool {
	j := r.jobs[id]
	return j.attempt > 0 || j.cutOff || j.endedEarly || j.hasStoredStep()
}

// release queues a job that may now run. Its time limits count from when it is due.
func (r *Run) release(id dag.ID) {
	j := r.jobs[id]
	if j.wait.GetEnded() != nil {
		r.beginRunWait(id)
		return
	}
	if j.wait != nil {
		due := r.due(j.wait)
		if j.sent != nil {
			due = r.e.now
		}
		r.queue(&r.e.waiting, id, due)
		return
	}
	due := r.e.now
	if j.notBefore.After(due) {
		due = j.notBefore
	}
	if at := j.spec.GetRunAt(); at != nil && at.AsTime().After(due) {
		due = at.AsTime()
	}
	j.deadline = time.Time{}
	if d := j.spec.GetOptions().GetDeadline().AsDuration(); d > 0 {
		j.deadline = due.Add(d)
	}
	q := &r.e.waiting
	if j.again { // it was held back during its backoff
		q = &r.e.retries
	}
	r.await(q, id, due)
}

// queue lets a job wait; what it waited for before is history.
func (r *Run) queue(q *queue, id dag.ID, due time.Time) {
	j := r.jobs[id]
	j.turn++
	if !j.expires.IsZero() && j.expires.Before(due) {
		due = j.expires
	}
	j.due, j.again, j.full = due, q == &r.e.retries, ""
	r.e.order++
	heap.Push(q, entry{run: r, node: id, job: j, due: due, priority: r.priority(id), order: r.e.order, turn: j.turn})
}

// priority is the job's own, else that of the nearest batch that has one, else 2.
func (r *Run) priority(id dag.ID) int32 {
	for at := id; at != dag.NoBatch; at = r.sim.Node(at).Batch {
		if p := r.jobs[at].priority; p != 0 {
			return p
		}
	}
	return 2
}

// apply carries events out, with the cascades that they start, and queues what they set free.
// The decision is that of the events alone.
func (r *Run) apply(events ...dag.Event) (dag.Decision, error) {
	d, err := r.sim.Apply(events...)
	if err != nil {
		return d, err
	}
	r.follow(d.Changes)
	if err := r.applyOwedFresh(d.Changes); err != nil {
		return d, err
	}
	for len(r.sim.Cascades()) > 0 {
		step, err := r.sim.Apply(r.sim.NextStep(0, math.MaxInt32))
		if err != nil {
			return d, err
		}
		r.follow(step.Changes)
	}
	r.free()
	r.e.notifyWaiters(r.state)
	return d, nil
}

// follow brings the jobs and the queues up to date with what the rules have changed.
func (r *Run) follow(changes []dag.Change) {
	for _, c := range changes {
		if j := r.jobs[c.Node.ID]; c.Node.State != dag.Ended {
			j.endedAt = time.Time{}
		} else if c.Reset || j.endedAt.IsZero() {
			j.endedAt = r.e.now
			r.e.ends++
			j.endNumber = r.e.ends
			r.callEnded(c.Node)
		}
		if !c.Node.IsBatch {
			r.jobChanged(&c)
		}
		if c.Node.Flow {
			r.flowChanged(&c)
		}
	}
	for _, c := range changes { // a job can be listed before the parent whose end has released it
		r.jobs[c.Node.ID].endsWhenQueued = r.e.ends
	}
}

// jobChanged follows what the rules have done to a job, a flow or a wait.
func (r *Run) jobChanged(c *dag.Change) {
	n, j := &c.Node, r.jobs[c.Node.ID]
	was := j.node
	j.node = *n
	if c.Rerun {
		j.stamp = r.keyOf(n.ID).Rerun().Stamp(r.id)
	}
	if c.Told && j.running != nil {
		j.running.tell(heddle.ErrCancelled)
	}
	if j.sent != nil && j.sent.life != n.Life {
		j.sent = nil
	}
	if c.Reset {
		if j.tries > 0 || n.Begun { // a retry ends a backoff, but not a Delay
			j.notBefore = time.Time{}
		}
		j.turn++
		j.tries, j.again, j.result, j.err, j.codes = 0, false, nil, "", ""
		j.beginAnew()
	}
	if c.StartsDelay(&was) {
		r.startDelay(n.ID)
	}
	switch {
	case n.State != dag.Released:
	case n.Queued:
		j.turn++ // it leaves its queue
	case c.Released || c.Reset || was.Queued && !n.Parked:
		r.release(n.ID)
	}
}

// applyOwedFresh discards the steps and calls of the jobs and flows that were still stopping when a retry with Fresh came.
func (r *Run) applyOwedFresh(changes []dag.Change) error {
	for i := range changes {
		c := &changes[i]
		if !c.Fresh {
			continue
		}
		clear(r.jobs[c.Node.ID].steps)
		if c.Node.Begun && c.Node.Total == 0 {
			if err := r.startOver(c.Node.ID); err != nil {
				return err
			}
		}
	}
	return nil
}
