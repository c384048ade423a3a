package raftsched

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

const (
	maxStreamsPerLoad  = 256
	maxConcurrentLoads = 2
	// walkPause is how long sweeps do not try to walk the index of ready jobs after it has proved too long.
	walkPause = 30 * time.Second
	// A walk does not end at the horizon. If it has read more than maxDistantRowsInWalk rows beyond it, the pause is
	// distantWalkPause, because such rows usually stay for long.
	maxDistantRowsInWalk = 256
	distantWalkPause     = 10 * time.Minute
	// slowSweep is how long a sweep may take before hints no longer search from the start of a stream.
	slowSweep = 50 * time.Millisecond
	// maxClockAge is the age at which the estimate of the database's clock needs a new reading.
	maxClockAge = 30 * time.Second
	// The pause after a failed read grows from minReadBackoff to maxReadBackoff.
	minReadBackoff = 50 * time.Millisecond
	maxReadBackoff = 2 * time.Second
)

var errCannotRead = errors.New("the leader cannot read jobs from postgres; its log says why")

// readState tracks the reads that the dispatcher has asked for. A load reads the next rows of a stream.
// A sweep searches a stream for rows whose hint was lost, and a scan searches for new streams.
type readState struct {
	loads         []dispatch.Load // not yet started
	loadsInFlight int
	sweeps        []dispatch.Load // not yet started
	scan          *dispatch.Scan  // not yet started; it goes with the next sweeps
	sweeping      bool
	// nextSweep is when the sweeps may start. They are gathered until then, so that an idle engine
	// does all of them in one statement, less than once a second.
	nextSweep time.Time
	// Before scansAloneUntil, urgent scans go without the sweeps, so that they do not wait for a long sweep at each step.
	scansAloneUntil time.Time
	// noWalkUntil is set when the index of ready jobs was too long for one statement, or had many distant rows.
	noWalkUntil   time.Time
	readingRoutes bool

	failures     int       // failed reads in a row
	failingSince time.Time // when the first of them failed; zero if there is none
	retryAt      time.Time // no read starts before this
}

// startReads starts the reads that the dispatcher asks for. It returns when to call it again, or zero if no timer is needed.
func (l *loop) startReads() (wake time.Time) {
	r := &l.reads
	if l.now.Before(r.retryAt) {
		return r.retryAt
	}
	now := l.clock.now()
	if !l.clock.known {
		now = 0
	}
	w := l.dispatcher.Wants(now)
	r.loads = append(r.loads, w.Loads...)
	r.sweeps = append(r.sweeps, w.Sweeps...)
	if w.Scan != nil {
		r.scan = w.Scan
	}
	if w.Routes && !r.readingRoutes {
		l.readRoutes()
	}
	for len(r.loads) > 0 && r.loadsInFlight < maxConcurrentLoads {
		n := min(maxStreamsPerLoad, len(r.loads))
		loads := r.loads[:n:n]
		r.loads = r.loads[n:]
		l.startLoad(loads)
	}
	sweepWanted := len(r.sweeps) > 0 || r.scan != nil
	if r.sweeping || !sweepWanted || l.dispatcher.Stats().Polls == 0 {
		return time.Time{} // the end of the sweep, or the next poll, wakes the loop
	}
	urgent := r.scan != nil && r.scan.Soon
	switch {
	case urgent && l.now.Before(r.scansAloneUntil):
		l.startScan()
	case urgent || !l.now.Before(r.nextSweep):
		l.startSweep()
	default:
		return r.nextSweep
	}
	return time.Time{}
}

// startScan searches for streams in another goroutine, and leaves the sweeps for later.
func (l *loop) startScan() {
	r := &l.reads
	scan := *r.scan
	r.scan = nil
	r.sweeping = true
	l.reign.spawn(func() {
		lanes, err := l.node.store.Lanes(l.reign.ctx, scan.After, scan.First, scan.Limit)
		l.reign.post(func(l *loop) {
			r.sweeping = false
			l.recordReadResult(err)
			l.dispatcher.Scanned(scan, lanes, err == nil)
		})
	})
}

// startLoad reads the next rows of several streams in another goroutine, and posts them to the dispatcher.
func (l *loop) startLoad(loads []dispatch.Load) {
	r := &l.reads
	r.loadsInFlight++
	mark := l.dispatcher.BeginMark()
	asked := l.now
	l.reign.spawn(func() {
		loaded, err := l.node.store.Load(l.reign.ctx, loads)
		l.reign.post(func(l *loop) {
			r.loadsInFlight--
			if l.recordReadResult(err) {
				l.clock.sampleFromRead(asked, loaded)
			}
			l.dispatcher.Loaded(mark, loads, loadedOrNil(loads, loaded, err))
		})
	})
}

// loadedOrNil returns the results of loads. It returns nil if the read has failed or is incomplete.
func loadedOrNil(loads []dispatch.Load, loaded []dispatch.Loaded, err error) []dispatch.Loaded {
	if err != nil || len(loaded) != len(loads) {
		return nil
	}
	return loaded
}

// recordReadResult reports whether a read has succeeded. A failure delays the next reads. If the failures last
// for Timings.Silence, the leader checks whether another node should lead.
func (l *loop) recordReadResult(err error) bool {
	r := &l.reads
	if err == nil {
		if r.failures > 0 {
			l.cfg.Logger.Info("database responds again", "epoch", l.reign.epoch.Load())
			l.node.setReadTrouble(nil)
		}
		r.failures = 0
		r.failingSince = time.Time{}
		return true
	}
	if l.reign.ctx.Err() == nil {
		if r.failingSince.IsZero() {
			r.failingSince = l.now
		}
		if l.now.Sub(r.failingSince) >= l.cfg.Timings.Silence {
			l.reign.requestDatabaseProbe()
			l.node.setReadTrouble(errCannotRead)
		}
		if r.failures == 0 {
			l.cfg.Logger.Warn("database does not respond to the dispatcher", "epoch", l.reign.epoch.Load(), "error", err)
		}
		r.failures++
		r.retryAt = l.now.Add(backoff(r.failures, minReadBackoff, maxReadBackoff))
	}
	return false
}

// startSweep searches for rows and streams whose hints were lost, in another goroutine. While the index of
// ready jobs is short, one walk over it covers all streams.
func (l *loop) startSweep() {
	r := &l.reads
	sweeps, scan := r.sweeps, r.scan
	r.sweeps, r.scan = nil, nil
	r.sweeping = true
	r.nextSweep = l.now.Add(l.cfg.SweepInterval)
	mark := l.dispatcher.BeginMark()
	asked := l.now
	clockIsStale := !l.clock.known || l.now.Sub(l.clock.sampledAt) > maxClockAge
	// A walk that finds no rows does not bring the database's time, but a read of a stream does.
	needsClock := clockIsStale && len(sweeps) > 0
	walk := l.now.After(r.noWalkUntil) && !needsClock
	horizon := l.dispatcher.Horizon()
	l.reign.spawn(func() {
		s := l.readForSweep(walk, horizon, sweeps, scan)
		l.reign.post(func(l *loop) {
			r.sweeping = false
			took := l.now.Sub(asked)
			l.dispatcher.SetSweepsAreSlow(took > slowSweep)
			r.scansAloneUntil = l.now.Add(took)
			if l.recordReadResult(s.err) {
				l.clock.sampleFromRead(asked, s.loaded)
			}
			if s.walkPause > 0 {
				r.noWalkUntil = l.now.Add(s.walkPause)
			}
			if len(sweeps) > 0 {
				l.dispatcher.Loaded(mark, sweeps, loadedOrNil(sweeps, s.loaded, s.err))
			} else {
				l.dispatcher.EndMark(mark)
			}
			if scan != nil {
				l.dispatcher.Scanned(*scan, s.lanes, s.err == nil)
			}
		})
	})
}

// sweepResult is what readForSweep has found.
type sweepResult struct {
	loaded    []dispatch.Loaded       // one for each sweep
	lanes     []dispatch.LanePriority // streams that have rows
	walkPause time.Duration           // how long not to walk again; 0 if the walk was cheap, or was not tried
	err       error
}

// readForSweep does the reads of a sweep, outside the loop. If walk is set, it first tries to read the whole
// index in one statement. Otherwise, or if the index is too long, it reads the streams by name.
func (l *loop) readForSweep(walk bool, horizon int64, sweeps []dispatch.Load, scan *dispatch.Scan) (s sweepResult) {
	ctx, store := l.reign.ctx, l.node.store
	if walk {
		const fromStart = true
		loaded, more, err := store.Walk(ctx, dispatch.LanePriority{}, fromStart, l.cfg.Window, walkPageRows)
		if err != nil {
			return sweepResult{err: err}
		}
		switch {
		case countRowsBeyond(horizon, loaded) > maxDistantRowsInWalk:
			s.walkPause = distantWalkPause
		case more:
			s.walkPause = walkPause
		}
		if !more {
			s.loaded, s.lanes = sweepResultsFromWalk(loaded, sweeps)
			return s
		}
	}
	for batch := range slices.Chunk(sweeps, maxStreamsPerLoad) {
		loaded, err := store.Load(ctx, batch)
		if err != nil {
			return sweepResult{err: err, walkPause: s.walkPause}
		}
		s.loaded = append(s.loaded, loaded...)
	}
	if scan != nil {
		s.lanes, s.err = store.Lanes(ctx, scan.After, scan.First, scan.Limit)
	}
	return s
}

// countRowsBeyond returns how many rows were due more than horizon microseconds after they were read.
func countRowsBeyond(horizon int64, loaded []dispatch.Loaded) (n int) {
	for _, stream := range loaded {
		for i := range stream.Rows {
			if stream.Rows[i].RunAt > stream.Now+horizon {
				n++
			}
		}
	}
	return n
}

// sweepResultsFromWalk cuts, from a walk over the whole index, the rows that each sweep has asked for. It also
// returns all streams that have rows.
func sweepResultsFromWalk(walked []dispatch.Loaded, sweeps []dispatch.Load) (loaded []dispatch.Loaded, lanes []dispatch.LanePriority) {
	indexOf := make(map[dispatch.LanePriority]int, len(walked))
	for i := range walked {
		indexOf[walked[i].Lane] = i
		lanes = append(lanes, walked[i].Lane)
	}
	for _, s := range sweeps {
		i, ok := indexOf[s.Lane]
		if !ok {
			loaded = append(loaded, dispatch.Loaded{Lane: s.Lane, End: true})
			continue
		}
		w := walked[i]
		first, _ := slices.BinarySearchFunc(w.Rows, s.After, func(r dispatch.Row, after dispatch.Cursor) int {
			if (dispatch.Cursor{RunAt: r.RunAt, Job: r.Job}).Compare(after) <= 0 {
				return -1
			}
			return 1
		})
		w.Rows = w.Rows[first:]
		if s.Limit > 0 && len(w.Rows) > s.Limit {
			w.Rows, w.End = w.Rows[:s.Limit], false
		}
		loaded = append(loaded, w)
	}
	return loaded, lanes
}

// readRoutes reads the routes again, because the dispatcher has met a row with an unknown one.
func (l *loop) readRoutes() {
	r := &l.reads
	r.readingRoutes = true
	l.reign.spawn(func() {
		routes, err := l.node.store.Routes(l.reign.ctx)
		l.reign.post(func(l *loop) {
			r.readingRoutes = false
			if l.recordReadResult(err) {
				l.setRoutes(routes)
			}
		})
	})
}

// rereadJobs reads the rows of jobs whose leases were released without an outcome, and gives them back to the
// dispatcher. The rows cannot come from memory, because a command may have changed them meanwhile.
func (l *loop) rereadJobs(leases []fsm.Lease) {
	if len(leases) == 0 {
		return
	}
	for i := range leases {
		l.dispatcher.Released(leases[i].Job)
	}
	mark := l.dispatcher.BeginMark()
	l.reign.spawn(func() {
		facts, err := retryRead(l.reign.ctx, func(ctx context.Context) ([]LeaseFact, error) { return l.node.store.Leases(ctx, leases) })
		if err != nil {
			return // the reign has ended, and its dispatcher with it
		}
		l.reign.post(func(l *loop) {
			var rows []dispatch.Row
			for i := range facts {
				if facts[i].Row != nil {
					rows = append(rows, *facts[i].Row)
				}
			}
			l.dispatcher.Commit(mark, nil, nil, rows)
		})
	})
}

// retryRead calls read, with growing pauses, until it succeeds or ctx ends.
func retryRead[T any](ctx context.Context, read func(context.Context) (T, error)) (T, error) {
	for failures := 1; ; failures++ {
		v, err := read(ctx)
		if err == nil || ctx.Err() != nil {
			return v, err
		}
		if err := pace.Sleep(ctx, backoff(failures, minReadBackoff, maxReadBackoff)); err != nil {
			return v, err
		}
	}
}
