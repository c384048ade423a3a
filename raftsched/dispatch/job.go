package dispatch

import (
	"slices"

	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// loneNode is the node number of a lone job.
	loneNode = 1
	// jobsPerAllocation is how many jobs are allocated at once.
	jobsPerAllocation = 32
)

// jobState says how far a job has come on its way to a worker.
type jobState uint8

const (
	waiting         jobState = iota // in its stream's window
	waitingIsolated                 // in Dispatcher.isolated
	granting                        // matched with a poll, but its grant is not applied yet
	leased
)

// job is what the dispatcher knows of a ready or running job. Jobs are recycled, so
// nothing may keep a pointer to one that has left the index.
type job struct {
	row    Row
	stream *stream // set while it waits in a window

	// These are set while the job is granting or leased.
	session     *session
	lane        *lane  // nil if the takeover did not know its row or route
	startedAt   int64  // the latest tick time at which it can have been matched
	generation  uint32 // session.generation when the session got it
	undelivered bool   // its grant did not reach a worker

	state jobState
	// rowGone says that the row is no longer available, so a rejected grant must not put it back.
	rowGone bool
	// mayHaveNewerRow says that the database may have a later turn of the row, which could not enter
	// while this one was granting or leased. Its stream has to be searched when this job leaves.
	mayHaveNewerRow bool

	// The waiting jobs of one workflow form a doubly linked list.
	workflow   *workflowJobs
	next, prev *job
}

// isWaiting reports whether the job has not been matched with a poll.
func (j *job) isWaiting() bool { return j.state == waiting || j.state == waitingIsolated }

// workflowJobs lists the waiting jobs of a workflow, so that a hold or a pause finds them.
// A lone job has no such list, because the index finds it by the workflow's id.
type workflowJobs struct {
	id    uid.Workflow
	first *job
}

// screenRow reports whether a row that was read under m may start to wait (C3). It may not if its
// job is already here, has ended since the read began, has expired, or is held or paused.
// If an older turn of the job is waiting, screenRow removes that.
//
// It also returns the job's entry in the index, which addWaiting needs.
func (d *Dispatcher) screenRow(row *Row, m Mark) (admissible bool, entry indexEntry) {
	entry, _ = d.jobIndex.Get(row.Job)
	if entry.endedSince(m, row.Turn) {
		return false, entry
	}
	if j := entry.job; j != nil {
		switch {
		case row.Turn <= j.row.Turn:
			return false, entry
		case j.isWaiting(): // the newer row may belong at another position
			d.discardWaiting(j)
			entry.job = nil
		default: // the attempt's end is in the database, but the dispatcher has not heard of it yet
			j.mayHaveNewerRow = true
			return false, entry
		}
	}
	if row.isExpired(d.now) || d.skipIfSuspended(row, m) {
		return false, entry
	}
	return true, entry
}

// addWaiting puts an admissible row into its stream's window, or among the isolated jobs.
func (d *Dispatcher) addWaiting(s *stream, row *Row, entry indexEntry) {
	if row.Losses >= isolateFromLosses {
		d.addIsolated(s, row, entry)
		return
	}
	j := d.indexNewJob(row, s, entry)
	j.state = waiting
	j.stream = s
	s.window.insert(windowEntry{pos: row.cursor(), job: j})
	d.windowRows++
}

// indexNewJob makes the job for a row that starts to wait, and adds it to the index and to its workflow's list.
func (d *Dispatcher) indexNewJob(row *Row, s *stream, entry indexEntry) *job {
	j := d.allocJob()
	j.row = *row
	j.row.Lane = s.id.Lane // so that all jobs of the stream share one copy of the key
	entry.job = j
	d.jobIndex.Put(row.Job, entry)
	d.linkToWorkflow(j)
	return j
}

// removeWaiting takes a job out of its window, or out of the isolated jobs. It stays in the index.
func (d *Dispatcher) removeWaiting(j *job) {
	d.unlinkFromWorkflow(j)
	if j.state == waitingIsolated {
		i := slices.Index(d.isolated, j)
		d.isolated = slices.Delete(d.isolated, i, i+1)
		return
	}
	s := j.stream
	s.window.remove(j.row.cursor())
	j.stream = nil
	d.windowRows--
	d.refreshStream(s)
	d.loadAfterChange(s)
}

// discardWaiting forgets a waiting job that has not ended. A later read may bring its row again.
func (d *Dispatcher) discardWaiting(j *job) {
	d.removeWaiting(j)
	d.unindexJob(j)
}

// allocJob returns a zero job.
func (d *Dispatcher) allocJob() *job {
	if len(d.freeJobs) == 0 {
		slab := make([]job, jobsPerAllocation)
		for i := range slab {
			d.freeJobs = append(d.freeJobs, &slab[i])
		}
	}
	last := len(d.freeJobs) - 1
	j := d.freeJobs[last]
	d.freeJobs = d.freeJobs[:last]
	return j
}

// recycleJob keeps a job that is no longer used for allocJob.
func (d *Dispatcher) recycleJob(j *job) {
	*j = job{}
	if len(d.freeJobs) < d.config.MaxRows {
		d.freeJobs = append(d.freeJobs, j)
	}
}

// linkToWorkflow adds a waiting job to the list of its workflow, unless it is a lone job.
func (d *Dispatcher) linkToWorkflow(j *job) {
	if j.row.Batch < 0 && j.row.Job.Node == loneNode {
		return
	}
	id := j.row.Job.Workflow
	list := d.lastWorkflow
	if list == nil || list.id != id {
		list = d.waitingByWorkflow[id]
		if list == nil {
			list = &workflowJobs{id: id}
			d.waitingByWorkflow[id] = list
		}
		d.lastWorkflow = list
	}
	j.workflow = list
	j.next = list.first
	if list.first != nil {
		list.first.prev = j
	}
	list.first = j
}

// unlinkFromWorkflow takes a job out of the list of its workflow, and forgets the list if it becomes empty.
func (d *Dispatcher) unlinkFromWorkflow(j *job) {
	list := j.workflow
	if list == nil {
		return
	}
	if j.prev != nil {
		j.prev.next = j.next
	} else {
		list.first = j.next
	}
	if j.next != nil {
		j.next.prev = j.prev
	}
	j.workflow, j.next, j.prev = nil, nil, nil
	if list.first == nil {
		delete(d.waitingByWorkflow, list.id)
		if d.lastWorkflow == list {
			d.lastWorkflow = nil
		}
	}
}
