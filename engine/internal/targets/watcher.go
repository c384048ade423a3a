package targets

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// partSize is how many waits are read or written together. Their results may add up to about maxPartBytes.
	partSize     = 500
	maxPartBytes = 4 << 20
	// duePoll is how often the Watcher looks for new waits of which it has had no hint.
	duePoll = 10 * time.Second
	// sweepInterval is the pause between two sweeps over all open waits.
	sweepInterval = time.Minute
	// After a page of a sweep, or a read of the nodes in busy runs, that work rests restFactor times as long as it took.
	restFactor = 10
	minRest    = 20 * time.Millisecond
	maxRest    = 2 * time.Second
)

// Writer carries out what a Watcher finds, under the fence of the leader.
type Writer interface {
	// Update stores decisions that end no wait.
	Update(ctx context.Context, decisions []Decision) error
	// Deliver locks the workflows of waits that are to end, decides about them afresh, and writes and returns those decisions.
	Deliver(ctx context.Context, expected []Decision) ([]Decision, error)
	// ImportInbox creates the runs that users have committed in their own transactions.
	ImportInbox(ctx context.Context)
}

// Watcher finds the waits whose targets have ended. One goroutine calls Step and Reset, and any may call the other methods.
type Watcher struct {
	events
	read   *db.Queries
	writer Writer
	// examineMu lets one call of Examine run at a time, so that a key is resolved only once.
	examineMu sync.Mutex

	released []uid.Job // waits that have yet to be examined
	scans    []*scan   // they take turns, so that many waits for one target do not hold up the others
	sweep    *scan
	// hasSwept is false until the first sweep is over. That one does not rest, since no target is watched before it.
	hasSwept bool

	dueCursor                       pace.DueCursor
	nextDue, nextSweep, nextTouched time.Time
}

// scan pages through the open waits for a target or, if that is nil, through those of a span of workflows.
type scan struct {
	target *address
	after  uid.Job
	last   uid.Workflow
	isOver bool
}

func newSweep() *scan { return &scan{last: uid.Workflow(uuid.Max)} }

// NewWatcher returns a Watcher whose first steps examine all open waits.
func NewWatcher(conn db.DBTX, writer Writer) *Watcher {
	w := &Watcher{read: db.New(conn), writer: writer}
	w.wake = make(chan struct{}, 1)
	w.Reset()
	return w
}

// Reset forgets all that is in memory, so that the next steps examine all open waits.
func (w *Watcher) Reset() {
	w.forgetAll()
	w.released, w.scans = nil, nil
	w.sweep = newSweep()
	w.hasSwept = false
	w.dueCursor = pace.DueCursor{}
	w.nextDue, w.nextSweep = time.Time{}, time.Time{}
}

// Woken gets a value when Step has new work.
func (w *Watcher) Woken() <-chan struct{} { return w.wake }

// Step does one part of each kind of work, and returns how long the next step can wait. After an error, it starts over.
func (w *Watcher) Step(ctx context.Context) (pause time.Duration, err error) {
	for _, work := range []func(context.Context) error{w.takeEvents, w.readTouched, w.examineReleased, w.examineDue, w.advanceScans, w.advanceSweep} {
		if err := work(ctx); err != nil {
			w.Reset()
			return 0, err
		}
	}
	if len(w.released)+len(w.scans) > 0 {
		return 0, nil
	}
	pause = min(time.Until(w.nextDue), time.Until(w.nextSweep))
	if w.hasTouched() {
		pause = min(pause, time.Until(w.nextTouched))
	}
	return pause, nil
}

func (w *Watcher) takeEvents(ctx context.Context) error {
	pending := w.takePending()
	if pending.hasDueTimes {
		w.nextDue = time.Time{}
	}
	w.released = append(w.released, pending.released...)
	for _, id := range pending.toScan {
		w.scans = append(w.scans, &scan{after: uid.Job{Workflow: id}, last: id})
	}
	return w.readWatched(ctx, pending.toRead)
}

func (w *Watcher) readTouched(ctx context.Context) error {
	began := time.Now()
	if began.Before(w.nextTouched) || !w.hasTouched() {
		return nil
	}
	err := w.readWatched(ctx, w.takeTouched())
	w.nextTouched = endOfRest(began)
	return err
}

func endOfRest(workBegan time.Time) time.Time {
	return time.Now().Add(min(max(restFactor*time.Since(workBegan), minRest), maxRest))
}

// readWatched reads targets, and begins a scan of the waits for each that has ended. So a change in a run, or an Again,
// costs the same however many wait for it.
func (w *Watcher) readWatched(ctx context.Context, watches []watch) error {
	for part := range slices.Chunk(watches, partSize) {
		addresses := make([]address, len(part))
		for i := range part {
			addresses[i] = part[i].address
		}
		states, err := readStates(ctx, w.read, addresses, false)
		if err != nil {
			return err
		}
		for _, watched := range part {
			state := states[watched.address]
			switch {
			case !state.mayStillEnd() || state.Anchor != watched.run:
				if w.removeWatch(watched) {
					w.scans = append(w.scans, &scan{target: &watched.address})
				}
			case state.Live != watched.live:
				w.removeWatch(watched)
				w.addWatch(watch{state.Live, watched.address})
			}
		}
	}
	return nil
}

func (s *State) mayStillEnd() bool { return s.Phase == Coming || s.Phase == Open || s.Phase == NotYet }

func (w *Watcher) examineReleased(ctx context.Context) error {
	part := w.released[:min(len(w.released), partSize)]
	w.released = w.released[len(part):]
	return w.Examine(ctx, part)
}

// examineDue examines waits that are new, were retried, or are still looking for their run.
func (w *Watcher) examineDue(ctx context.Context) error {
	if time.Now().Before(w.nextDue) {
		return nil
	}
	var rows []db.NextDueRunWaitsRow
	wholeReadIn, err := w.dueCursor.Read(func(lookBackUs *int64) (backlogAge time.Duration, err error) {
		rows, err = w.read.NextDueRunWaits(ctx, db.NextDueRunWaitsParams{LookBackUs: lookBackUs, MaxRows: partSize})
		if len(rows) < partSize {
			return 0, err
		}
		return -time.Duration(rows[0].MicrosLeft) * time.Microsecond, err
	})
	if err != nil {
		return err
	}
	var due []uid.Job
	pause := cmp.Or(wholeReadIn, duePoll)
	for _, row := range rows {
		left := time.Duration(row.MicrosLeft) * time.Microsecond
		if left > 0 && left <= 2*maxComingPause { // a later time means that the clock has been set back
			pause = min(pause, max(left, minRest))
			break
		}
		due = append(due, uid.Job{Workflow: row.WorkflowID, Node: row.Node})
	}
	if len(due) == partSize {
		pause = 0
	}
	w.nextDue = time.Now().Add(pause)
	return w.Examine(ctx, due)
}

func (w *Watcher) advanceScans(ctx context.Context) error {
	var part []uid.Job
	for len(w.scans) > 0 && len(part) < partSize {
		s := w.scans[0]
		w.scans = w.scans[1:]
		page, err := s.nextPage(ctx, w.read, int32(partSize-len(part)))
		if err != nil {
			return err
		}
		part = append(part, page...)
		if !s.isOver {
			w.scans = append(w.scans, s)
		}
	}
	return w.Examine(ctx, part)
}

func (w *Watcher) advanceSweep(ctx context.Context) error {
	began := time.Now()
	if began.Before(w.nextSweep) {
		return nil
	}
	page, err := w.sweep.nextPage(ctx, w.read, partSize)
	if err != nil {
		return err
	}
	if err := w.Examine(ctx, page); err != nil {
		return err
	}
	switch {
	case w.sweep.isOver:
		w.endSweep()
		w.sweep = newSweep()
		w.hasSwept = true
		w.nextSweep = time.Now().Add(sweepInterval)
	case w.hasSwept:
		w.nextSweep = endOfRest(began)
	}
	return nil
}

func (s *scan) nextPage(ctx context.Context, q *db.Queries, size int32) (page []uid.Job, err error) {
	if t := s.target; t != nil {
		var rows []db.RunWaitsForRow
		rows, err = q.RunWaitsFor(ctx, db.RunWaitsForParams{
			Target: t.run, TargetNode: t.node, Path: t.path, AfterID: s.after.Workflow, AfterNode: s.after.Node, MaxRows: size,
		})
		for _, row := range rows {
			page = append(page, uid.Job{Workflow: row.WorkflowID, Node: row.Node})
		}
	} else {
		var rows []db.OpenRunWaitsRow
		rows, err = q.OpenRunWaits(ctx, db.OpenRunWaitsParams{AfterID: s.after.Workflow, AfterNode: s.after.Node, LastID: s.last, MaxRows: size})
		for _, row := range rows {
			page = append(page, uid.Job{Workflow: row.WorkflowID, Node: row.Node})
		}
	}
	s.isOver = len(page) < int(size)
	if !s.isOver {
		s.after = page[len(page)-1]
	}
	return page, err
}
