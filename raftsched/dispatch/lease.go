package dispatch

import (
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// Granted says that the log has applied the grant of a match, so the job is leased.
func (d *Dispatcher) Granted(m *Match) {
	// The job may have left meanwhile, and m.job been recycled for another.
	if j := m.job; j.row.Job == m.Row.Job && j.state == granting {
		j.state = leased
		j.row.Args, j.row.Opts = nil, nil // the worker has them now
		d.numGranting--
		d.numLeased++
	}
}

// Rejected says that the grant of a match was not applied. The job waits again, if it is still available.
func (d *Dispatcher) Rejected(id uid.Job) {
	entry := d.jobIndex.Find(id)
	if entry == nil || entry.job == nil || entry.job.state != granting {
		return
	}
	j := entry.job
	row, rowGone, mayHaveNewerRow := j.row, j.rowGone, j.mayHaveNewerRow // unindexJob clears j
	d.refundStart(j)
	d.endAssignment(j)
	d.unindexJob(j)
	switch {
	case !rowGone:
		d.readmitRow(&row)
	case mayHaveNewerRow:
		d.hintStream(row.streamID())
	}
}

// readmitRow lets the row of a rejected grant wait again.
func (d *Dispatcher) readmitRow(row *Row) {
	if !d.skipIfSuspended(row, fromMemory) && !row.isExpired(d.now) {
		entry, _ := d.jobIndex.Get(row.Job)
		d.admitRow(row, entry)
	}
}

// Released says that a lease has left the log without an outcome that the dispatcher knows of.
// The dispatcher reads from the database what has become of the row.
func (d *Dispatcher) Released(id uid.Job) {
	entry, _ := d.jobIndex.Get(id)
	j := entry.job
	if j == nil || j.isWaiting() {
		return
	}
	streamID, turn := j.row.streamID(), j.row.Turn
	d.refundStart(j)
	d.endAssignment(j)
	d.recycleJob(j)
	d.recordEnd(id, entry, nil, turn)
	d.hintStream(streamID)
}

// Ended says that the database has an outcome for this turn of a job. If the same transaction has
// made rows ready, use Commit.
func (d *Dispatcher) Ended(id uid.Job, turn int32) {
	entry, _ := d.jobIndex.Get(id)
	j := entry.job
	switch {
	case j == nil || turn < j.row.Turn:
		// The job is unknown, or a later turn of it is here.
	case j.isWaiting():
		d.removeWaiting(j)
		d.recycleJob(j)
		j = nil
	case j.state == granting:
		// The outcome came from an earlier lease, which had been given back. The new grant is too
		// late, but cannot be stopped. The job stays until that grant ends or is rejected.
		j.rowGone = true
		j.mayHaveNewerRow = true
	default:
		mayHaveNewerRow, streamID := j.mayHaveNewerRow, j.row.streamID()
		d.endAssignment(j)
		d.recycleJob(j)
		j = nil
		if mayHaveNewerRow {
			d.hintStream(streamID)
		}
	}
	d.recordEnd(id, entry, j, turn)
}

// Gone says that this turn of a job is no longer available, although no lease has ended it.
func (d *Dispatcher) Gone(id uid.Job, turn int32) {
	entry, _ := d.jobIndex.Get(id)
	j := entry.job
	switch {
	case j == nil || turn < j.row.Turn:
		// The job is unknown, or a later turn of it is here.
	case j.isWaiting():
		d.removeWaiting(j)
		d.recycleJob(j)
		j = nil
	default:
		// A session has the job. Its report will change nothing, because the turn no longer matches.
		j.rowGone = true
	}
	d.recordEnd(id, entry, j, turn)
}

// endAssignment takes a granting or leased job out of the counts of its session and its resources.
func (d *Dispatcher) endAssignment(j *job) {
	d.countAsStopped(j)
	if j.state == leased {
		d.numLeased--
	} else {
		d.numGranting--
	}
	s := j.session
	s.removeJob(j)
	if s.numJobs == 0 && s.dropped {
		delete(d.sessions, s.id)
	}
}

// AddFoundLease adds a lease that the takeover has found. row is the job's row, or nil if it no longer has one.
func (d *Dispatcher) AddFoundLease(lease fsm.Lease, row *Row) {
	entry, _ := d.jobIndex.Get(lease.Job)
	if j := entry.job; j != nil {
		if !j.isWaiting() {
			return
		}
		d.removeWaiting(j)
		d.recycleJob(j)
	}
	s := d.sessionFor(lease.Session)
	j := d.allocJob()
	if row != nil {
		j.row = *row
		j.row.Args, j.row.Opts = nil, nil
		if ln := d.laneFor(row.Lane); ln != nil {
			d.countAsRunning(j, ln, lease.GrantedAt)
		}
	}
	j.row.Job = lease.Job
	j.row.Turn = lease.Turn
	j.state = leased
	s.addJob(j)
	if j.row.Losses >= isolateFromLosses {
		s.runsIsolated = true
		s.heldBackSince = max(s.heldBackSince, lease.GrantedAt)
	}
	d.numLeased++
	entry.job = j
	d.jobIndex.Put(lease.Job, entry)
}
