package dispatch

// The dispatcher asks for four sorts of reads:
//
//   - A refill reads the rows of a stream behind its cursor.
//   - A search reads a stream from a position in front of its cursor, for rows that it has missed.
//   - A sweep is a search that every stream gets periodically, while somebody polls for it. It ends at the horizon.
//   - A scan lists the streams that have rows.
//
// A refill or a search of a stream that nobody polls for is a preload; see preload.go.

const (
	// These bound the loads that one call of Wants returns, and also its sweeps.
	maxLoadsPerBatch = 1_000
	maxRowsPerBatch  = 20_000

	firstPageRows  = 128 // of a search; each further page has twice as many
	maxSearchPages = 8   // after so many, a search pauses until the next sweep

	// These apply while sweeps are slow.
	hintLookBackMicros     = 5_000_000
	hintedStreamKeptMicros = 60_000_000

	streamsPerScan        = 1_000
	urgentScanEveryMicros = 20_000 // replaces Config.ScanEvery while scans are urgent

	// distantSweepsPerScan bounds the sweeps of distant streams, so that any number of them costs as much as the scans.
	distantSweepsPerScan = streamsPerScan
)

// MaxHintStreams is how many streams a sender collects for one hint. A hint with so many may lack others.
const MaxHintStreams = 10_000

// Scan asks for at most Limit streams that have rows, in order, from behind After.
type Scan struct {
	After LanePriority
	First bool // begin at the first stream, and ignore After
	Limit int
	// Soon says that the scan should not wait: a worker is free, and streams were left out for MaxStreams or MaxHintStreams.
	Soon bool
}

// Wants is what the dispatcher asks its owner to read. Loads and Sweeps are two batches for the store.
// The owner opens a mark before each, and hands the results to Loaded.
type Wants struct {
	Loads  []Load // refills and searches, for which workers may be waiting
	Sweeps []Load // periodic searches for rows that nobody has announced
	Scan   *Scan  // nil if none is due; its result goes to Scanned
	Routes bool   // rows have named unknown routes, so SetRoutes is needed; this is said only once
}

// scanState is the progress of the scans, which go over all streams in passes.
type scanState struct {
	after          LanePriority // where the next scan begins
	inFlight       bool
	due            int64
	leftStreamsOut bool // a stream with rows was refused, evicted or missing from a hint during this pass
	// distantSweepsLeft is how many distant streams may be swept before the next scan. Urgent scans
	// renew it only at distantSweepsDue.
	distantSweepsLeft int
	distantSweepsDue  int64
}

// Wants returns what to read now. It asks for each read only once, so the owner must call Loaded
// or Scanned even if the read fails.
func (d *Dispatcher) Wants(now int64) Wants {
	d.now = now
	d.fireStreamTimers()
	d.deactivateIdleClasses()
	w := Wants{Routes: d.routesWanted, Loads: d.beginPreloads(d.beginLoads())}
	d.routesWanted = false
	if d.activeClasses == 0 {
		return w
	}
	if !d.scan.inFlight && isDue(now, d.scan.due, d.config.ScanEvery) {
		w.Scan = d.beginScan()
	}
	w.Sweeps = d.beginDistantSweeps(d.beginSweeps())
	return w
}

// beginScan returns the next scan of the current pass, or the first of a new one.
func (d *Dispatcher) beginScan() *Scan {
	scan := &Scan{After: d.scan.after, First: d.scan.after == (LanePriority{}), Limit: streamsPerScan, Soon: d.isScanUrgent()}
	d.scan.inFlight = true
	if scan.First {
		d.scan.leftStreamsOut = false
	}
	if !scan.Soon || isDue(d.now, d.scan.distantSweepsDue, d.config.ScanEvery) {
		d.scan.distantSweepsLeft = max(d.scan.distantSweepsLeft, distantSweepsPerScan)
		d.scan.distantSweepsDue = d.now + d.config.ScanEvery
	}
	return scan
}

// isDue reports whether something that recurs with this period is due. A due time more than two
// periods ahead also counts, since the clock must have been set back.
func isDue(now, due, period int64) bool { return due <= now || due > now+2*period }

// beginLoads returns a batch of loads for the streams in loadQueue.
func (d *Dispatcher) beginLoads() []Load {
	var loads []Load
	rows := 0
	for left := d.loadQueue.len(); left > 0 && rows < maxRowsPerBatch && len(loads) < maxLoadsPerBatch; left-- {
		s := d.loadQueue.pop()
		s.inLoadQueue = false
		if d.needsLoad(s) {
			load := d.beginLoad(s)
			loads = append(loads, load)
			rows += load.Limit
		} else {
			d.queueLoadIfNeeded(s) // its workers may have stopped polling, so that it needs a preload instead
		}
	}
	return loads
}

// needsLoad reports whether a stream needs a refill or a search, and can have it now.
func (d *Dispatcher) needsLoad(s *stream) bool {
	return !s.dropped && !s.load.inFlight && s.route.isServed() && (d.needsRefill(s) || s.needsSearch())
}

// needsRefill reports whether a window is less than half full, and the database may have more rows within the horizon.
func (d *Dispatcher) needsRefill(s *stream) bool {
	return !s.atEnd && s.resumeReadAt == 0 && s.window.len() < (d.windowLimit()+1)/2
}

// needsSearch reports whether a search is wanted, and is not pausing after maxSearchPages.
func (s *stream) needsSearch() bool { return s.searchWanted && s.searchPages < maxSearchPages }

// beginLoad returns the load of a stream that needs one. If it needs both, refills and searches alternate.
func (d *Dispatcher) beginLoad(s *stream) Load {
	limit := d.windowLimit()
	isSearch := s.needsSearch() && !(s.lastLoadWasSearch && d.needsRefill(s))
	s.lastLoadWasSearch = isSearch
	after := s.cursor
	if isSearch {
		after = s.searchFrom
		s.searchWanted = false
		limit = min(limit, firstPageRows<<s.searchPages)
	} else {
		limit = max(1, limit-s.window.len())
	}
	s.load = pendingRead{inFlight: true, after: after}
	return Load{Lane: s.id, After: after, Limit: limit}
}

// beginSweeps returns a batch of the sweeps that are due.
func (d *Dispatcher) beginSweeps() []Load {
	// Sweeps that are nearly due go along, so that there are fewer batches.
	soon := d.now + d.config.SweepEvery/4
	var sweeps []Load
	rows := 0
	for d.sweepQueue.len() > 0 && rows < maxRowsPerBatch && len(sweeps) < maxLoadsPerBatch {
		s := d.sweepQueue.front()
		if !s.dropped && !isDue(soon, s.sweepDue, d.config.SweepEvery) {
			break
		}
		d.sweepQueue.pop()
		s.inSweepQueue = false
		if s.dropped || !s.route.isServed() {
			continue // resumeReads queues it again when somebody polls for it
		}
		if s.isDistant() {
			if !s.inDistantQueue {
				s.inDistantQueue = true
				d.distantQueue.push(s)
			}
			continue
		}
		if s.atEnd && !d.limitsAllowStart(s.lane, s.id.Priority, s) {
			// What the sweep might find could not start either.
			s.sweepDue = d.now + d.config.SweepEvery
			d.queueSweep(s)
			continue
		}
		sweep := d.beginSweep(s)
		sweeps = append(sweeps, sweep)
		rows += sweep.Limit
	}
	return sweeps
}

// beginDistantSweeps adds to a batch the sweeps of the distant streams that have waited longest. Each reads about one row.
func (d *Dispatcher) beginDistantSweeps(sweeps []Load) []Load {
	for d.hasDistantSweeps() && len(sweeps) < maxLoadsPerBatch {
		s := d.distantQueue.pop()
		s.inDistantQueue = false
		if s.dropped || !s.route.isServed() || s.inSweepQueue || s.sweep.inFlight {
			continue
		}
		d.scan.distantSweepsLeft--
		sweeps = append(sweeps, d.beginSweep(s))
	}
	return sweeps
}

func (d *Dispatcher) hasDistantSweeps() bool {
	return d.distantQueue.len() > 0 && d.scan.distantSweepsLeft > 0
}

// Horizon returns how far ahead rows are read, in microseconds.
func (d *Dispatcher) Horizon() int64 { return d.config.Horizon }

// beginSweep returns the load of a sweep. It begins at the start of the stream, or goes on with a search that is wanted.
func (d *Dispatcher) beginSweep(s *stream) Load {
	s.sweep = pendingRead{inFlight: true}
	if s.searchWanted {
		if s.searchPages >= maxSearchPages && s.atEnd {
			// The search has many known rows to get through. Let a refill look behind them meanwhile.
			s.atEnd = false
			d.queueLoadIfNeeded(s)
		}
		s.sweep.after = s.searchFrom
		s.searchWanted = false
	}
	s.searchPages = 0
	sweep := Load{Lane: s.id, After: s.sweep.after, Limit: min(d.windowLimit(), firstPageRows), Sweep: true}
	if sweep.After == (Cursor{}) && d.now != 0 {
		sweep.Until = d.now + d.config.Horizon
	}
	return sweep
}

func (d *Dispatcher) queueLoadIfNeeded(s *stream) {
	switch {
	case !s.inLoadQueue && d.needsLoad(s):
		s.inLoadQueue = true
		d.loadQueue.push(s)
	case !s.inPreloadQueue && d.needsPreload(s):
		s.inPreloadQueue = true
		d.preloadQueue.push(s)
	}
}

// queueSweep makes a stream wait for its next sweep. If one is in flight, finishLoad does that later.
func (d *Dispatcher) queueSweep(s *stream) {
	if !s.inSweepQueue && !s.sweep.inFlight {
		s.inSweepQueue = true
		d.sweepQueue.push(s)
	}
}

// resumeReads has the streams of a route swept and refilled, after a time in which nobody polled for them.
func (d *Dispatcher) resumeReads(r *route) {
	for _, s := range r.streams {
		s.sweepDue = d.now
		d.queueSweep(s)
		d.queueLoadIfNeeded(s)
	}
}

// wantSearchFrom notes that the next search must begin at pos or before it.
func (s *stream) wantSearchFrom(pos Cursor) {
	if !s.searchWanted || pos.Compare(s.searchFrom) < 0 {
		s.searchWanted = true
		s.searchFrom = pos
	}
}

// searchNow has a stream searched from pos, even if its last search is pausing.
func (d *Dispatcher) searchNow(s *stream, pos Cursor) {
	s.searchPages = 0
	s.wantSearchFrom(pos)
	d.loadAfterChange(s)
}

// Hint says that these streams may have new rows, such as from another engine. A hint only causes
// a read, and never carries rows, so it does no harm if it comes late (C4).
//
// If the hint is full, any other stream may have new rows too. The dispatcher then scans for unknown
// streams without pausing, and sweeps all distant ones.
func (d *Dispatcher) Hint(streams []LanePriority) {
	if len(streams) >= MaxHintStreams {
		d.noteStreamLeftOut()
		d.scan.due = d.now
		d.scan.distantSweepsLeft = len(d.streamList)
	}
	for _, id := range streams {
		d.hintStream(id)
		if s := d.findStream(id); s != nil {
			s.keptUntil = d.now + hintedStreamKeptMicros
		}
	}
}

func (d *Dispatcher) hintStream(id LanePriority) {
	s := d.findStream(id)
	switch {
	case s == nil:
		d.createAndLoadStream(id)
	case !s.atEnd && s.resumeReadAt == 0 && !s.load.inFlight:
		d.loadAfterChange(s) // the stream has unread rows anyway, and refills will get to the new ones
	case d.sweepsAreSlow && !s.isDistant(): // a distant stream may wait minutes for its sweep
		recent := Cursor{RunAt: min(s.cursor.RunAt, d.now-hintLookBackMicros)}
		d.searchNow(s, recent)
	default:
		d.searchNow(s, Cursor{})
	}
}

// SetSweepsAreSlow says whether it takes long to read a stream from its start, as while an old snapshot keeps the index
// entries of finished jobs. Hints then search only among the rows that have become due lately, and leave the others to the sweeps.
func (d *Dispatcher) SetSweepsAreSlow(slow bool) { d.sweepsAreSlow = slow }

// Scanned hands in the streams that a scan has found, in order. ok is false if the scan has failed.
func (d *Dispatcher) Scanned(scan Scan, streams []LanePriority, ok bool) {
	if !d.scan.inFlight {
		return
	}
	d.scan.inFlight = false
	d.scan.due = d.now + d.config.ScanEvery
	if d.isScanUrgent() {
		d.scan.due = d.now + urgentScanEveryMicros
	}
	if !ok {
		return
	}
	for _, id := range streams {
		if d.findStream(id) != nil {
			continue
		}
		// No preload: if unserved streams evict each other, every pass would read them all.
		if s := d.createStream(id); s != nil {
			d.queueLoadIfNeeded(s)
		}
	}
	if len(streams) >= scan.Limit {
		d.scan.after = streams[len(streams)-1]
		return
	}
	// The pass is complete. If it has left no stream out, all are known now.
	d.scan.after = LanePriority{}
	d.hasUnknownStreams = d.scan.leftStreamsOut
}

// isScanUrgent reports whether polls are waiting while unknown streams may have jobs for them.
func (d *Dispatcher) isScanUrgent() bool { return d.hasUnknownStreams && d.numPolls > 0 }

// NextWake returns when Match or Wants may return something new although nothing has been handed in.
// That time may have passed already. ok is false if there is no such time.
func (d *Dispatcher) NextWake(now int64) (wake int64, ok bool) {
	wake = noTimer
	if d.numPolls > 0 {
		if d.matchCutShort {
			return now, true
		}
		if len(d.streamTimers) > 0 {
			wake = d.streamTimers[0].timerAt
		}
		if len(d.limiterTimers) > 0 {
			wake = min(wake, now+max(0, d.limiterTimers[0].at-d.tickTime))
		}
		for _, j := range d.isolated {
			if j.row.RunAt > d.now {
				wake = min(wake, j.row.RunAt)
				break
			}
		}
	}
	if len(d.reservations.holders) > 0 {
		wake = min(wake, now+reviewEveryMicros) // to cancel reservations that nobody uses
	}
	if d.canBeginPreload() {
		return now, true
	}
	if d.activeClasses > 0 {
		if d.loadQueue.len() > 0 || d.routesWanted || d.hasDistantSweeps() {
			return now, true
		}
		if d.sweepQueue.len() > 0 {
			wake = min(wake, nowIfDue(now, d.sweepQueue.front().sweepDue, d.config.SweepEvery))
		}
		if !d.scan.inFlight {
			wake = min(wake, nowIfDue(now, d.scan.due, d.config.ScanEvery))
		}
	}
	return wake, wake != noTimer
}

// nowIfDue returns now if isDue says so, and otherwise the due time.
func nowIfDue(now, due, period int64) int64 {
	if isDue(now, due, period) {
		return now
	}
	return due
}
