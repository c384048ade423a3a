package dispatch

// A preload is a load of a stream that is not served, because its workers are busy or its queue is paused. A poll is
// matched at once with the rows in memory, so without preloads it would get a less urgent job than one in the database.

const (
	preloadRows = 128 // a window with so many rows needs no preload
	// preloadsPerChange ends the reading of a stream whose rows do not enter the window, because they are paused or running.
	preloadsPerChange = 4
	// maxPreloadsPerBatch keeps a batch short. Only one is in flight, which leaves a reader for the loads of waiting workers.
	maxPreloadsPerBatch = 64
)

// loadAfterChange queues the load of a stream whose first rows may have changed, even if nobody polls for it.
func (d *Dispatcher) loadAfterChange(s *stream) {
	s.preloadsLeft = preloadsPerChange
	d.queueLoadIfNeeded(s)
}

func (d *Dispatcher) needsPreload(s *stream) bool {
	if s.route.isServed() || s.preloadsLeft == 0 || s.window.len() >= preloadRows {
		return false
	}
	return !s.dropped && !s.load.inFlight && (d.needsRefill(s) || s.needsSearch())
}

func (d *Dispatcher) canBeginPreload() bool {
	return d.preloadQueue.len() > 0 && d.preloadsInFlight == 0
}

// beginPreloads adds to a batch the loads of the streams in preloadQueue.
func (d *Dispatcher) beginPreloads(loads []Load) []Load {
	if !d.canBeginPreload() {
		return loads
	}
	for d.preloadQueue.len() > 0 && d.preloadsInFlight < maxPreloadsPerBatch && len(loads) < maxLoadsPerBatch {
		s := d.preloadQueue.pop()
		s.inPreloadQueue = false
		if d.needsPreload(s) {
			load := d.beginLoad(s)
			if !s.lastLoadWasSearch { // the pages of a search must grow, to get past the running jobs
				load.Limit = min(load.Limit, preloadRows)
			}
			s.load.isPreload = true
			d.preloadsInFlight++
			loads = append(loads, load)
		}
	}
	return loads
}

// finishPreload counts a preload that has ended. One that has failed is repeated.
func (d *Dispatcher) finishPreload(s *stream, hasSucceeded bool) {
	d.preloadsInFlight--
	if hasSucceeded {
		s.preloadsLeft--
	}
}
