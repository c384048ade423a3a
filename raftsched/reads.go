package raftsched

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

const (
	maxStreamsPerLoad  = 256 // streams of one read
	maxConcurrentLoads = 2   // reads of windows side by side
	walkPause          = 30 * time.Second
	maxClockAge        = 30 * time.Second
	minReadBackoff     = 50 * time.Millisecond
	maxReadBackoff     = 2 * time.Second
)

var errCannotRead = errors.New("the leader cannot read jobs from postgres; its log says why")

// readState are the dispatcher's reads of the database: what it wants, what is
// under way, and how long to leave a database alone that does not answer.
type readState struct {
	loads         []dispatch.Load // wanted, not yet begun
	loadsInFlight int
	sweeps        []dispatch.Load
	scan          *dispatch.Scan
	sweeping      bool
	// A sweep looks for rows that nobody told of. They are gathered so that an
	// idle engine asks the database for all of them in one statement, less than
	// once a second.
	nextSweep time.Time
	// noWalkUntil: until then there is too much to see in one statement.
	noWalkUntil   time.Time
	readingRoutes bool

	failures     int
	failingSince time.Time // since when every read fails; zero: they do not
	retryAt      time.Time // nothing is read before
}

// startReads starts what the dispatcher wants and tells when to look again.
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
	if r.sweeping || len(r.sweeps) == 0 && r.scan == nil || l.dispatcher.Stats().Polls == 0 {
		return time.Time{} // nobody waits: the next poll looks again
	}
	if l.now.Before(r.nextSweep) && !(r.scan != nil && r.scan.Soon) {
		return r.nextSweep
	}
	l.startSweep()
	return time.Time{}
}

// startLoad reads the next rows of several streams.
func (l *loop) startLoad(loads []dispatch.Load) {
	r := &l.reads
	r.loadsInFlight++
	mark := l.dispatcher.Begin()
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

// loadedOrNil to loads, in their order; nil if the read failed.
func loadedOrNil(loads []dispatch.Load, loaded []dispatch.Loaded, err error) []dispatch.Loaded {
	if err != nil || len(loaded) != len(loads) {
		return nil
	}
	return loaded
}

// recordReadResult follows whether the database answers.
func (l *loop) recordReadResult(err error) bool {
	r := &l.reads
	if err == nil {
		if r.failures > 0 {
			l.cfg.Logger.Info("database answers again", "epoch", l.reign.epoch.Load())
			l.node.setReadTrouble(nil)
		}
		r.failures, r.failingSince = 0, time.Time{}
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
			l.cfg.Logger.Warn("database does not answer the dispatcher", "epoch", l.reign.epoch.Load(), "error", err)
		}
		r.failures++
		r.retryAt = l.now.Add(backoff(r.failures, minReadBackoff, maxReadBackoff))
	}
	return false
}

// startSweep looks for rows and streams that no hint told of. While the ready index
// is short enough, one walk over it answers for all streams at once.
func (l *loop) startSweep() {
	r := &l.reads
	sweeps, scan := r.sweeps, r.scan
	r.sweeps, r.scan = nil, nil
	r.sweeping = true
	r.nextSweep = l.now.Add(l.cfg.SweepInterval)
	mark := l.dispatcher.Begin()
	asked := l.now
	clockIsStale := !l.clock.known || l.now.Sub(l.clock.sampledAt) > maxClockAge
	walk := l.now.After(r.noWalkUntil) && !(clockIsStale && len(sweeps) > 0)
	l.reign.spawn(func() {
		s := l.readForSweep(walk, sweeps, scan)
		l.reign.post(func(l *loop) {
			r.sweeping = false
			if l.recordReadResult(s.err) {
				l.clock.sampleFromRead(asked, s.loaded)
			}
			if s.overflow {
				r.noWalkUntil = l.now.Add(walkPause)
			}
			if len(sweeps) > 0 {
				l.dispatcher.Loaded(mark, sweeps, loadedOrNil(sweeps, s.loaded, s.err))
			} else {
				l.dispatcher.End(mark)
			}
			if scan != nil {
				l.dispatcher.Found(*scan, s.lanes, s.err == nil)
			}
		})
	})
}

// sweepResult is what a sweep saw.
type sweepResult struct {
	loaded   []dispatch.Loaded       // answers to the sweeps
	lanes    []dispatch.LanePriority // streams that have rows
	overflow bool                    // one statement cannot see all
	err      error
}

// readForSweep reads for a sweep: by one walk if walk, else stream by stream.
func (l *loop) readForSweep(walk bool, sweeps []dispatch.Load, scan *dispatch.Scan) (s sweepResult) {
	ctx, store := l.reign.ctx, l.node.store
	if walk {
		loaded, more, err := store.Walk(ctx, dispatch.LanePriority{}, true, l.cfg.Window, walkPageRows)
		if err != nil {
			return sweepResult{err: err}
		}
		if !more {
			s.loaded, s.lanes = sweepResultsFromWalk(loaded, sweeps)
			return s
		}
		s.overflow = true
	}
	if len(sweeps) > 0 {
		for rest := sweeps; len(rest) > 0; {
			part := rest[:min(maxStreamsPerLoad, len(rest))]
			rest = rest[len(part):]
			loaded, err := store.Load(ctx, part)
			if err != nil {
				return sweepResult{err: err, overflow: s.overflow}
			}
			s.loaded = append(s.loaded, loaded...)
		}
	}
	if scan != nil {
		s.lanes, s.err = store.Lanes(ctx, scan.After, scan.First, scan.Limit)
	}
	return s
}

// sweepResultsFromWalk makes the answers to sweeps from a walk that saw everything.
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

// readRoutes reads the dictionary again: a row named a route it did not have.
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

// rereadJobs reads the rows of leases that were released uncounted: they are never
// taken from memory, for another outcome may have been written.
func (l *loop) rereadJobs(leases []fsm.Lease) {
	if len(leases) == 0 {
		return
	}
	for i := range leases {
		l.dispatcher.Released(leases[i].Job)
	}
	mark := l.dispatcher.Begin()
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

// retryRead asks until there is an answer or ctx ends.
func retryRead[T any](ctx context.Context, read func(context.Context) (T, error)) (T, error) {
	for failures := 1; ; failures++ {
		v, err := read(ctx)
		if err == nil || ctx.Err() != nil {
			return v, err
		}
		wait := time.NewTimer(backoff(failures, minReadBackoff, maxReadBackoff))
		select {
		case <-wait.C:
		case <-ctx.Done():
			wait.Stop()
			return v, ctx.Err()
		}
	}
}
