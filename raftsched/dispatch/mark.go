package dispatch

import (
	"github.com/heddle-io/heddle/internal/uid"
)

// A read that began before a job ended may return after that, with the job's old row. The
// dispatcher must not hand that row out again (C3). So each read and transaction gets a number
// before it begins, its mark. The end of a job leaves a tombstone with the last mark given so far.
// A row is ignored if its mark is not newer than the tombstone.

// Mark identifies a read or a transaction whose rows are handed in later. Marks count from 1.
type Mark uint64

// fromMemory stands in for the mark of a row that the dispatcher already had. It is older than all marks.
const fromMemory Mark = 0

// BeginMark opens a mark. Call it before the read or the transaction begins. Exactly one call of
// Loaded, Walked, Commit or EndMark must close the mark.
func (d *Dispatcher) BeginMark() Mark { return d.marks.begin() }

// EndMark closes a mark without handing in rows, as when the read or transaction did not happen,
// or has changed nothing that matters here.
func (d *Dispatcher) EndMark(m Mark) {
	d.marks.close(m)
	d.forgetBeforeOldestMark()
}

// marks gives out marks, and knows which of them are open.
type marks struct {
	last    Mark   // the mark that was given last
	base    Mark   // the oldest open mark, if there is one
	open    []bool // open[i] says whether the mark base+i is open
	numOpen int
}

func (ms *marks) begin() Mark {
	ms.last++
	if len(ms.open) == 0 {
		ms.base = ms.last
	}
	ms.open = append(ms.open, true)
	ms.numOpen++
	return ms.last
}

func (ms *marks) isOpen(m Mark) bool {
	return m >= ms.base && m-ms.base < Mark(len(ms.open)) && ms.open[m-ms.base]
}

func (ms *marks) close(m Mark) {
	if !ms.isOpen(m) {
		return
	}
	ms.open[m-ms.base] = false
	ms.numOpen--
	firstOpen := 0
	for firstOpen < len(ms.open) && !ms.open[firstOpen] {
		firstOpen++
	}
	if firstOpen == len(ms.open) {
		ms.open = ms.open[:0]
		return
	}
	ms.open = ms.open[firstOpen:]
	ms.base += Mark(firstOpen)
}

// oldest returns the oldest open mark. If none is open, it returns the next one to be given.
func (ms *marks) oldest() Mark {
	if ms.numOpen == 0 {
		return ms.last + 1
	}
	return ms.base
}

// indexEntry is what the index knows of a job: the job itself, its tombstone, or both.
type indexEntry struct {
	job       *job  // nil unless it is waiting, granting or leased
	endedAt   Mark  // the last mark that was given before its end; 0 if there is no tombstone
	endedTurn int32 // the highest turn that has ended
}

// endedSince reports whether this turn of the job has ended since the read with the mark m began.
func (e indexEntry) endedSince(m Mark, turn int32) bool {
	return e.endedAt != 0 && e.endedAt >= m && e.endedTurn >= turn
}

// tombstone names an entry of the index that can go once all marks up to endedAt are closed.
type tombstone struct {
	job     uid.Job
	endedAt Mark
}

// needsTombstone reports whether a read that began before the entry's end is still open.
func (d *Dispatcher) needsTombstone(e *indexEntry) bool {
	return e.endedAt != 0 && e.endedAt >= d.marks.oldest()
}

// recordEnd updates the index after a turn of a job has ended, and leaves a tombstone if a mark is open.
// old is the job's entry so far. remaining is the job that stays in the index, or nil.
func (d *Dispatcher) recordEnd(id uid.Job, old indexEntry, remaining *job, turn int32) {
	if d.marks.numOpen == 0 {
		if remaining == nil {
			d.jobIndex.Delete(id)
		} else {
			d.jobIndex.Put(id, indexEntry{job: remaining})
		}
		return
	}
	if d.needsTombstone(&old) {
		turn = max(turn, old.endedTurn)
	}
	d.jobIndex.Put(id, indexEntry{job: remaining, endedAt: d.marks.last, endedTurn: turn})
	d.tombstones.push(tombstone{job: id, endedAt: d.marks.last})
	if d.tombstones.len() > d.config.MaxTombstones {
		// One slow reader must not use up the memory. Its mark becomes void, and its rows are read again.
		d.marks.close(d.marks.oldest())
		d.forgetBeforeOldestMark()
	}
}

// unindexJob takes a job that has not ended out of the index, and recycles it. The tombstone of
// an earlier turn stays.
func (d *Dispatcher) unindexJob(j *job) {
	id := j.row.Job
	if entry := d.jobIndex.Find(id); entry != nil && d.needsTombstone(entry) {
		entry.job = nil
	} else {
		d.jobIndex.Delete(id)
	}
	d.recycleJob(j)
}

// forgetBeforeOldestMark removes the tombstones and released holds that no open mark needs any more.
func (d *Dispatcher) forgetBeforeOldestMark() {
	oldest := d.marks.oldest()
	for d.tombstones.len() > 0 && d.tombstones.front().endedAt < oldest {
		t := d.tombstones.pop()
		if entry := d.jobIndex.Find(t.job); entry != nil && entry.job == nil && entry.endedAt == t.endedAt {
			d.jobIndex.Delete(t.job)
		}
	}
	for d.releasedHolds.len() > 0 && d.releasedHolds.front().releasedAt < oldest {
		d.removeHold(d.releasedHolds.pop())
	}
}
