package dispatch

import (
	"math"
	"slices"

	"github.com/heddle-io/heddle/internal/uid"
)

// HoldID names a hold. A hold keeps jobs from being matched while a command, such as a cancel,
// changes their rows (C14). It has nothing to do with the hold of a failed node's edges.
type HoldID uint64

// suspension keeps jobs of one workflow from being matched, because the workflow is paused or commands
// hold some of its nodes. Their rows are not kept in memory, but are read again afterwards.
type suspension struct {
	workflow     uid.Workflow
	paused       bool
	holds        []*hold
	firstSkipped map[LanePriority]Cursor // the first row of each stream that has to be read again
}

// hold covers the nodes from lo to hi. After its release, it still covers the rows of reads that
// began before that, since these may be from before the command.
type hold struct {
	id         HoldID
	suspension *suspension
	lo, hi     int32
	released   bool
	releasedAt Mark // the last mark that was given before the release
}

// covers reports whether a node's row that was read under m must not be matched.
func (su *suspension) covers(node int32, m Mark) bool {
	if su.paused {
		return true
	}
	for _, h := range su.holds {
		if node >= h.lo && node <= h.hi && (!h.released || m <= h.releasedAt) {
			return true
		}
	}
	return false
}

// coversAll reports whether no row of the workflow can be matched, whenever it is read.
func (su *suspension) coversAll() bool {
	return su.paused || slices.ContainsFunc(su.holds, func(h *hold) bool { return !h.released && h.lo == 0 && h.hi == math.MaxInt32 })
}

// noteSkipped remembers that a row has to be read again.
func (su *suspension) noteSkipped(row *Row) {
	id := row.streamID()
	if first, ok := su.firstSkipped[id]; !ok || row.cursor().Compare(first) < 0 {
		if su.firstSkipped == nil {
			su.firstSkipped = map[LanePriority]Cursor{}
		}
		su.firstSkipped[id] = row.cursor()
	}
}

// HoldJob keeps a job from being matched until the hold is released.
func (d *Dispatcher) HoldJob(id uid.Job) HoldID {
	return d.HoldNodes(id.Workflow, id.Node, id.Node)
}

// HoldWorkflow keeps all jobs of a workflow from being matched until the hold is released.
func (d *Dispatcher) HoldWorkflow(id uid.Workflow) HoldID {
	return d.HoldNodes(id, 0, math.MaxInt32)
}

// HoldNodes keeps the jobs of a workflow with numbers from lo to hi from being matched until the hold
// is released. It does not affect jobs that are already granting or leased.
func (d *Dispatcher) HoldNodes(id uid.Workflow, lo, hi int32) HoldID {
	su := d.suspensionFor(id)
	d.lastHoldID++
	h := &hold{id: d.lastHoldID, suspension: su, lo: lo, hi: hi}
	su.holds = append(su.holds, h)
	d.holds[h.id] = h
	d.discardSuspendedJobs(su)
	return h.id
}

// ReleaseHold ends a hold, after its command was committed or given up. The hold still applies to the
// reads that are open now. Its rows are read again from the database, as the command has left them.
func (d *Dispatcher) ReleaseHold(id HoldID) {
	h := d.holds[id]
	if h == nil {
		return
	}
	delete(d.holds, id)
	h.released = true
	h.releasedAt = d.marks.last
	d.releasedHolds.push(h)
	d.rereadSkipped(h.suspension)
	d.forgetBeforeOldestMark()
}

// removeHold removes a released hold, once the reads that are older than its release have ended.
func (d *Dispatcher) removeHold(h *hold) {
	su := h.suspension
	if i := slices.Index(su.holds, h); i >= 0 {
		su.holds = slices.Delete(su.holds, i, i+1)
	}
	d.rereadSkipped(su)
	d.forgetSuspensionIfUnused(su)
}

// PauseWorkflow pauses or resumes a workflow. While it is paused, none of its jobs is matched.
func (d *Dispatcher) PauseWorkflow(id uid.Workflow, paused bool) {
	if paused {
		su := d.suspensionFor(id)
		su.paused = true
		d.discardSuspendedJobs(su)
		return
	}
	su := d.suspensions[id]
	if su == nil || !su.paused {
		return
	}
	su.paused = false
	d.rereadSkipped(su)
	d.forgetSuspensionIfUnused(su)
}

// suspensionFor returns the suspension of a workflow, which it creates if there is none.
func (d *Dispatcher) suspensionFor(id uid.Workflow) *suspension {
	su := d.suspensions[id]
	if su == nil {
		su = &suspension{workflow: id}
		d.suspensions[id] = su
	}
	return su
}

func (d *Dispatcher) forgetSuspensionIfUnused(su *suspension) {
	if !su.paused && len(su.holds) == 0 {
		delete(d.suspensions, su.workflow)
	}
}

// skipIfSuspended reports whether a row that was read under m is held or paused. If so, it notes
// that the row has to be read again.
func (d *Dispatcher) skipIfSuspended(row *Row, m Mark) bool {
	if len(d.suspensions) == 0 {
		return false
	}
	su := d.suspensions[row.Job.Workflow]
	if su == nil || !su.covers(row.Job.Node, m) {
		return false
	}
	su.noteSkipped(row)
	return true
}

// rereadSkipped has each stream searched from the first row that the suspension has skipped.
func (d *Dispatcher) rereadSkipped(su *suspension) {
	if su.coversAll() {
		return // the search would only skip the rows again, and delay the jobs of other workflows behind them
	}
	firstSkipped := su.firstSkipped
	su.firstSkipped = nil
	for id, pos := range firstSkipped {
		if s := d.findStream(id); s == nil {
			d.createAndLoadStream(id)
		} else {
			d.searchNow(s, pos.justBefore())
		}
	}
}

// discardSuspendedJobs forgets the waiting jobs that a suspension covers.
func (d *Dispatcher) discardSuspendedJobs(su *suspension) {
	if list := d.waitingByWorkflow[su.workflow]; list != nil {
		for j := list.first; j != nil; {
			next := j.next
			d.discardIfSuspended(su, j)
			j = next
		}
	}
	// A lone job is in no list.
	entry, _ := d.jobIndex.Get(uid.Job{Workflow: su.workflow, Node: loneNode})
	if entry.job != nil && entry.job.workflow == nil {
		d.discardIfSuspended(su, entry.job)
	}
}

func (d *Dispatcher) discardIfSuspended(su *suspension, j *job) {
	if j.isWaiting() && su.covers(j.row.Job.Node, fromMemory) {
		su.noteSkipped(&j.row)
		d.discardWaiting(j)
	}
}
