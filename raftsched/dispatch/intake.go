package dispatch

import "github.com/heddle-io/heddle/raftsched/fsm"

// Walked hands in the first rows of streams, as a new leader finds them on its walk over all
// ready jobs. It ends the mark.
func (d *Dispatcher) Walked(m Mark, results []Loaded) {
	if d.marks.isOpen(m) {
		for i := range results {
			result := &results[i]
			s := d.findStream(result.Lane)
			if s == nil {
				s = d.createStream(result.Lane)
			}
			if s != nil {
				d.mergeRead(s, Cursor{}, result, m)
				d.refreshStream(s)
				d.loadAfterChange(s)
			}
		}
	}
	d.EndMark(m)
}

// Loaded hands in the results of loads, in the same order, and ends the mark. If the read has
// failed, pass no results. Wants then asks for the loads again at once, so the caller should
// wait a little before it calls that.
func (d *Dispatcher) Loaded(m Mark, loads []Load, results []Loaded) {
	markIsValid := d.marks.isOpen(m)
	for i := range loads {
		var result *Loaded
		if markIsValid && i < len(results) {
			result = &results[i]
		}
		d.finishLoad(&loads[i], result, m)
	}
	d.EndMark(m)
}

// finishLoad ends the read of one stream. result is nil if the read has failed or its mark is void.
func (d *Dispatcher) finishLoad(load *Load, result *Loaded, m Mark) {
	s := d.findStream(load.Lane)
	if s == nil {
		return // it was dropped meanwhile
	}
	pending := &s.load
	if load.Sweep {
		pending = &s.sweep
	}
	if !pending.inFlight || pending.after != load.After {
		return // this load was handed in before
	}
	read := *pending
	*pending = pendingRead{}
	if read.isPreload {
		d.finishPreload(s, result != nil)
	}
	if load.Sweep {
		s.sweepDue = d.now + d.config.SweepEvery
		d.queueSweep(s)
	}
	if result == nil {
		// A refill repeats by itself, since the window is still low. A search does not.
		if load.Sweep || s.lastLoadWasSearch {
			d.searchNow(s, read.after)
		}
	} else {
		d.mergeRead(s, read.after, result, m)
		if read.mayMissRows {
			d.searchNow(s, read.missedFrom)
		}
		sweptWholeStream := load.Sweep && read.after == (Cursor{})
		savesSlowReads := d.sweepsAreSlow && d.now < s.keptUntil
		if sweptWholeStream && len(result.Rows) == 0 && s.isEmpty() && s.hasNoReads() && !savesSlowReads {
			d.dropStream(s) // if it gets rows again, a scan finds it
			return
		}
	}
	d.refreshStream(s)
	d.queueLoadIfNeeded(s)
}

// mergeRead adds the unknown rows that a read has found behind after to the window, and moves the
// stream's cursor. A refill began at the cursor, and a search in front of it.
// DESIGN.md has a table of the moves of the cursor.
func (d *Dispatcher) mergeRead(s *stream, after Cursor, result *Loaded, m Mark) {
	if !s.atEnd && after.Compare(s.cursor) > 0 {
		return // the cursor has moved back meanwhile, so there are unread rows between it and these
	}
	rows, firstBeyondHorizon := d.splitAtHorizon(result)
	readToEnd := result.End && firstBeyondHorizon == nil
	isRefill := after == s.cursor
	lastPos := after
	lastWasUnknown := false
	for i := range rows {
		row := &rows[i]
		pos := row.cursor()
		searchPassedCursor := !isRefill && !s.atEnd && pos.Compare(s.cursor) > 0
		if searchPassedCursor && s.window.len() >= d.windowLimit() {
			// The window is full. The search counts as having stopped at the cursor.
			lastPos = s.cursor
			readToEnd = false
			firstBeyondHorizon = nil
			break
		}
		admissible, entry := d.screenRow(row, m)
		if admissible {
			d.addWaiting(s, row, entry)
		}
		lastPos = pos
		lastWasUnknown = admissible
	}
	reachedCursor := readToEnd || firstBeyondHorizon != nil || lastPos.Compare(s.cursor) >= 0
	switch {
	case readToEnd:
		// Further rows are due after the read began, or are committed late and left to a sweep.
		// So the cursor may jump to that time, and later reads skip the dead entries of the database's index.
		s.atEnd = true
		s.resumeReadAt = 0
		s.advanceCursor(lastPos)
		s.advanceCursor(Cursor{RunAt: result.Now})
	case firstBeyondHorizon != nil:
		before := firstBeyondHorizon.cursor().justBefore()
		if s.window.len() == 0 || s.window.back().pos.Compare(before) <= 0 {
			s.rewindCursor(before) // a search may have found the row in front of the cursor
		}
		s.atEnd = false
		s.resumeReadAt = d.timeToRead(firstBeyondHorizon)
		s.advanceCursor(before)
	case reachedCursor:
		s.atEnd = false
		s.resumeReadAt = 0
		s.advanceCursor(lastPos)
	case lastWasUnknown:
		// More unknown rows may follow this one. The later rows of the window must not overtake
		// them, so they are dropped, and refills read on from here.
		for s.window.len() > 0 && s.window.back().pos.Compare(lastPos) > 0 {
			d.dropLastRow(s)
		}
		s.rewindCursor(lastPos)
	default: // the search goes on with its next page
		s.searchPages++
		s.wantSearchFrom(lastPos)
	}
	if reachedCursor {
		s.searchPages = 0
	}
	d.trimWindow(s)
	d.trimSomeWindows()
}

// splitAtHorizon returns the rows of a result that are due within the horizon, and the first row that is not, or nil.
func (d *Dispatcher) splitAtHorizon(result *Loaded) (within []Row, firstBeyond *Row) {
	if d.now == 0 { // the owner does not know the database's clock before the first read
		d.now = result.Now
	}
	horizon := max(d.now, result.Now) + d.config.Horizon
	n := len(result.Rows)
	for n > 0 && result.Rows[n-1].RunAt > horizon {
		n--
	}
	if n < len(result.Rows) {
		firstBeyond = &result.Rows[n]
	}
	return result.Rows[:n], firstBeyond
}

// timeToRead returns when to read a row that is beyond the horizon now. By then it is well inside.
func (d *Dispatcher) timeToRead(row *Row) int64 { return row.RunAt - d.config.Horizon/2 }

// Commit hands in what a committed transaction of the leader has changed, and ends its mark.
// ended are the leases whose outcome it has written. gone are the jobs that it has made
// unavailable without a lease, as by a cancel. ready are the rows that it has made available.
func (d *Dispatcher) Commit(m Mark, ended []fsm.Lease, gone []JobTurn, ready []Row) {
	markIsValid := d.marks.isOpen(m)
	d.marks.close(m) // its own rows are newer than its ends, so they need no protection from them
	for i := range ended {
		d.Ended(ended[i].Job, ended[i].Turn)
	}
	for i := range gone {
		d.Gone(gone[i].Job, gone[i].Turn)
	}
	for i := range ready {
		row := &ready[i]
		if !markIsValid {
			d.hintStream(row.streamID())
			continue
		}
		if admissible, entry := d.screenRow(row, m); admissible {
			d.admitRow(row, entry)
		}
	}
	d.forgetBeforeOldestMark()
}

// admitRow adds an admissible row that no read has brought. If the stream has unread rows before it,
// or it is beyond the horizon, the row is left to a later read.
func (d *Dispatcher) admitRow(row *Row, entry indexEntry) {
	id := row.streamID()
	s := d.findStream(id)
	if s == nil {
		s = d.createStream(id)
		if s == nil {
			return
		}
		s.atEnd = !d.hasUnknownStreams // if all streams are known, a new one has no other rows
	}
	pos := row.cursor()
	noUnreadRowsBefore := s.atEnd || pos.Compare(s.cursor) <= 0
	beyondHorizon := row.RunAt > d.now+d.config.Horizon
	switch {
	case beyondHorizon && (s.atEnd || s.resumeReadAt != 0):
		if noUnreadRowsBefore {
			s.atEnd = false
			s.cursor = pos.justBefore()
			s.resumeReadAt = d.timeToRead(row)
		}
		s.noteRowLeftInDatabase(pos)
	case noUnreadRowsBefore:
		d.addWaiting(s, row, entry)
		if s.atEnd {
			s.advanceCursor(pos)
		}
		d.trimWindow(s)
		d.trimSomeWindows()
	default:
		s.noteRowLeftInDatabase(pos)
		d.loadAfterChange(s)
	}
	d.refreshStream(s)
	d.queueLoadIfNeeded(s)
}
