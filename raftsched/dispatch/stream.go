package dispatch

// maxUnroutedStreams is how many streams are remembered while their routes are unknown.
const maxUnroutedStreams = 1_000

// stream is what the dispatcher knows of the ready jobs of one lane and priority: a window with
// the first rows, a cursor up to which it has read, and the reads that are under way.
//
// A row up to the cursor is in the window, unless it is granting, leased, isolated, held or paused,
// or was committed so late that only a sweep finds it. Rows behind the cursor are only in the database.
type stream struct {
	id         LanePriority
	route      *route
	levelIndex int // of its priority, in queue.levels and route.roots
	lane       *lane

	window  window
	cursor  Cursor
	atEnd   bool // the database has no rows behind the cursor
	dropped bool // the dispatcher has forgotten it, but the queues of reads may still have it

	hasDueRow  bool
	leaf       treeNode
	contention contention

	// resumeReadAt is when to read on, if the next row in the database is beyond the horizon. Otherwise it is 0.
	resumeReadAt int64
	timerAt      int64
	timerIndex   int // in Dispatcher.streamTimers, or -1

	load              pendingRead // a refill, or a search that is wanted at once
	lastLoadWasSearch bool        // refills and searches alternate if both are needed
	sweep             pendingRead // a periodic search
	preloadsLeft      int         // since the last change of its first rows

	searchWanted bool
	searchFrom   Cursor
	searchPages  int // how many pages the current search has read

	// keptUntil is for how long after a hint the empty stream stays known while sweeps are slow. A new one is read from its start.
	keptUntil int64

	sweepDue       int64
	inSweepQueue   bool
	inDistantQueue bool
	inLoadQueue    bool
	inPreloadQueue bool

	listIndex  int // in Dispatcher.streamList
	routeIndex int // in route.streams
}

// pendingRead is the state of a read of a stream, from Wants until Loaded.
type pendingRead struct {
	inFlight  bool
	isPreload bool
	after     Cursor // where it begins
	// mayMissRows says that rows were left in the database while the read was in flight. It may be
	// too old to see them, so the stream has to be searched from missedFrom afterwards.
	mayMissRows bool
	missedFrom  Cursor
}

func (r *pendingRead) noteRowLeftInDatabase(pos Cursor) {
	from := pos.justBefore()
	if r.inFlight && (!r.mayMissRows || from.Compare(r.missedFrom) < 0) {
		r.mayMissRows = true
		r.missedFrom = from
	}
}

// noteRowLeftInDatabase keeps the reads in flight from moving the cursor past a new row for good.
func (s *stream) noteRowLeftInDatabase(pos Cursor) {
	s.load.noteRowLeftInDatabase(pos)
	s.sweep.noteRowLeftInDatabase(pos)
}

// isEmpty reports whether the stream has no waiting rows, as far as is known.
func (s *stream) isEmpty() bool { return s.atEnd && s.window.len() == 0 }

// isDistant reports whether all waiting rows of the stream are beyond the horizon, as far as is known.
func (s *stream) isDistant() bool {
	return s.resumeReadAt != 0 && s.window.len() == 0 && !s.searchWanted
}

// hasNoReads reports whether no read of the stream is in flight, and no search is wanted.
func (s *stream) hasNoReads() bool { return !s.load.inFlight && !s.sweep.inFlight && !s.searchWanted }

// advanceCursor moves the cursor forward to pos. It never moves it back.
func (s *stream) advanceCursor(pos Cursor) {
	if pos.Compare(s.cursor) > 0 {
		s.cursor = pos
	}
}

// rewindCursor moves the cursor back to pos. The window must have no rows behind pos.
func (s *stream) rewindCursor(pos Cursor) {
	s.cursor = pos
	s.atEnd = false
	s.resumeReadAt = 0
}

// findStream returns a known stream, or nil. It caches the result, since rows come in runs of one stream.
func (d *Dispatcher) findStream(id LanePriority) *stream {
	if s := d.lastStream; s != nil && s.id == id {
		return s
	}
	s := d.streams[id]
	if s != nil {
		d.lastStream = s
	}
	return s
}

// createStream adds a stream. It returns nil if the route is unknown, or if there are MaxStreams
// and none can be evicted.
func (d *Dispatcher) createStream(id LanePriority) *stream {
	if id.Route < 0 {
		return nil // no worker runs such jobs
	}
	r := d.routes[id.Route]
	if r == nil {
		d.noteUnrouted(id)
		return nil
	}
	ln := d.laneFor(id.Lane)
	ln.numStreams++ // before the eviction, which would forget the lane if it took its last stream
	if len(d.streamList) >= d.config.MaxStreams && !d.evictStreamFor(ln, id.Priority) {
		d.noteStreamLeftOut()
		ln.numStreams--
		d.forgetLaneIfUnused(ln)
		return nil
	}
	levelIndex := r.queue.levelIndexFor(id.Priority)
	s := &stream{
		id:         id,
		route:      r,
		levelIndex: levelIndex,
		lane:       ln,
		timerIndex: -1,
		listIndex:  len(d.streamList),
		routeIndex: len(r.streams),
		sweepDue:   d.now + d.config.SweepEvery,
	}
	d.addToTree(s)
	r.streams = append(r.streams, s)
	d.streamList = append(d.streamList, s)
	d.streams[id] = s
	d.lastStream = s
	d.queueSweep(s)
	return s
}

// noteUnrouted asks the owner for the routes, and remembers a stream until they arrive.
func (d *Dispatcher) noteUnrouted(id LanePriority) {
	d.routesWanted = true
	if d.unroutedStreams == nil {
		d.unroutedStreams = map[LanePriority]struct{}{}
	}
	if len(d.unroutedStreams) < maxUnroutedStreams {
		d.unroutedStreams[id] = struct{}{}
	}
}

// createAndLoadStream adds a stream, and has it read from its start.
func (d *Dispatcher) createAndLoadStream(id LanePriority) {
	if s := d.createStream(id); s != nil {
		d.loadAfterChange(s)
	}
}

// dropStream forgets a stream and its rows.
func (d *Dispatcher) dropStream(s *stream) {
	for s.window.len() > 0 {
		d.dropLastRow(s)
	}
	d.refreshStream(s)
	s.resumeReadAt = 0
	d.setStreamTimer(s, noTimer)
	s.dropped = true
	delete(d.streams, s.id)
	if d.lastStream == s {
		d.lastStream = nil
	}
	moved := swapRemove(&d.streamList, s.listIndex)
	moved.listIndex = s.listIndex
	moved = swapRemove(&s.route.streams, s.routeIndex)
	moved.routeIndex = s.routeIndex
	d.cancelReservation(s)
	d.removeFromTree(s)
	s.lane.numStreams--
	d.forgetLaneIfUnused(s.lane)
}

// maxWindowGrowth is how many times Config.Window a stream may keep. Reads do not fill it that far, but a row that a commit
// has passed on would have to be read again if it were dropped. The limit keeps changes in the middle of a window cheap.
const maxWindowGrowth = 4

// windowLimit returns up to how many rows a read fills a window.
func (d *Dispatcher) windowLimit() int { return min(d.config.Window, d.rowsPerStream()) }

// rowsPerStream returns each stream's part of Config.MaxRows.
func (d *Dispatcher) rowsPerStream() int {
	return max(d.config.MaxRows/max(1, len(d.streamList)), minWindow)
}

// trimWindow drops the last rows of a window that is too long, and moves the cursor back in front of them.
func (d *Dispatcher) trimWindow(s *stream) {
	if limit := min(maxWindowGrowth*d.config.Window, d.rowsPerStream()); s.window.len() > limit {
		for s.window.len() > limit {
			d.dropLastRow(s)
		}
		s.rewindCursor(s.window.back().pos)
	}
}

// dropLastRow forgets the last row of a window. The caller has to move the cursor.
func (d *Dispatcher) dropLastRow(s *stream) {
	j := s.window.popBack().job
	d.unlinkFromWorkflow(j)
	d.windowRows--
	d.unindexJob(j)
}

// trimSomeWindows trims the next few windows, if all windows together have too many rows.
// That happens when new streams have lowered the limit for the older ones.
func (d *Dispatcher) trimSomeWindows() {
	const streamsPerCall = 8
	if d.windowRows <= max(d.config.MaxRows, minWindow*len(d.streamList)) {
		return
	}
	for range min(streamsPerCall, len(d.streamList)) {
		s := d.nextStreamInRotation()
		before := s.window.len()
		d.trimWindow(s)
		if s.window.len() != before {
			d.refreshStream(s)
		}
	}
}

// nextStreamInRotation returns all streams one after the other, and then begins again.
func (d *Dispatcher) nextStreamInRotation() *stream {
	d.streamCursor = (d.streamCursor + 1) % len(d.streamList)
	return d.streamList[d.streamCursor]
}

// refreshStream must be called whenever the first row of a stream may have changed. If that row
// is due, it offers the stream in the tree. Otherwise it sets the stream's timer.
func (d *Dispatcher) refreshStream(s *stream) {
	hasRows := s.window.len() > 0
	due := hasRows && s.window.front().pos.RunAt <= d.now
	if s.hasDueRow != due {
		s.hasDueRow = due
		if due {
			d.countDueStream(s, 1)
		} else {
			d.countDueStream(s, -1)
		}
	}
	s.updateLeaf()
	if s.inDistantQueue && !s.inSweepQueue && !s.isDistant() {
		s.sweepDue = d.now + d.config.SweepEvery
		d.queueSweep(s)
	}
	wakeAt := int64(noTimer)
	if hasRows && !due {
		wakeAt = s.window.front().pos.RunAt
	}
	if s.resumeReadAt != 0 {
		wakeAt = min(wakeAt, s.resumeReadAt)
	}
	d.setStreamTimer(s, wakeAt)
}

// countDueStream adds delta to all counts of due streams that include s.
func (d *Dispatcher) countDueStream(s *stream, delta int) {
	s.lane.dueStreams += delta
	for _, lim := range s.lane.limiters {
		lim.dueStreams += delta
		lim.limitUse.Waiting += delta
	}
	s.route.queue.levels[s.levelIndex].dueStreams += delta
	s.route.queue.dueStreams += delta
	d.dueStreams += delta
}
