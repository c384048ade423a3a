package audit

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// flushInterval is how long an entry waits to be stored. A crash loses the entries of that time.
	flushInterval = time.Second
	// flushTimeout bounds one try to store entries.
	flushTimeout = 30 * time.Second
	// repeatWindow is for how long a repeated read is left out, and a repeated refusal is only counted.
	repeatWindow = 15 * time.Minute

	// These bound the memory of what waits while Postgres is away.
	maxPendingEntries = 10_000
	maxPendingRuns    = 1_000_000
	// maxRemembered bounds the memory by which repeats are recognized. Beyond it, they are recorded again.
	maxRemembered = 50_000
	// maxIDsPerLine bounds each list in a line of the log. That keeps the line below the 16 KiB at which container
	// runtimes split it.
	maxIDsPerLine = 100
)

// Config configures a Recorder. All fields must be set, unless their comments say otherwise.
type Config struct {
	// Store writes entries, all or none.
	Store func(context.Context, []Entry) error
	// Now returns the time of the database.
	Now    func() time.Time
	Logger *slog.Logger
	// ToLog copies each entry to the Logger.
	ToLog bool
	// FirstRuns reads Details.FirstRuns for some runs. Only Recorder.FirstRuns needs it.
	FirstRuns func(context.Context, []uid.Workflow) (map[uid.Workflow]uid.Workflow, error)
}

// Recorder takes entries without waiting for the database.
type Recorder struct {
	config Config
	// flushSemaphore lets one Flush run at a time, so that each returns only when all earlier entries are stored.
	flushSemaphore chan struct{}

	// Unauthenticated and Denied count all refusals, also those without an entry of their own. Lost counts the entries
	// for which there was no memory.
	Unauthenticated, Denied, Lost atomic.Int64

	mu          sync.Mutex
	pending     map[Act]Entry
	pendingRuns int
	// seen has what RecordOnce has recorded in this window. The zero id stands for an act without runs.
	seen      map[Act]map[uid.Workflow]bool
	seenCount int
	refusals  refusalCounter
}

// New returns a Recorder. Call its Run.
func New(config Config) *Recorder {
	return &Recorder{
		config:         config,
		flushSemaphore: make(chan struct{}, 1),
		pending:        map[Act]Entry{},
		seen:           map[Act]map[uid.Workflow]bool{},
		refusals:       refusalCounter{},
	}
}

// Run stores the entries as they come, until ctx ends. Call Close then.
func (r *Recorder) Run(ctx context.Context) {
	windowStart := time.Now()
	wasFailing := false
	for pace.Wait(ctx, nil, flushInterval) {
		if time.Since(windowStart) >= repeatWindow {
			r.endWindow()
			windowStart = time.Now()
		}
		err := r.Flush(ctx)
		if err != nil && !wasFailing && ctx.Err() == nil {
			r.config.Logger.Warn("audit entries not stored yet, trying again", "error", err)
		}
		wasFailing = err != nil
	}
}

// Close stores what is left, including the counts of repeated refusals.
func (r *Recorder) Close(ctx context.Context) error {
	r.endWindow()
	return r.Flush(ctx)
}

// Record stores and logs an act.
func (r *Recorder) Record(act Act, runs ...uid.Workflow) {
	r.add(Entry{Act: act, At: r.config.Now(), Runs: runs, Times: 1})
}

// RecordOnce is like Record, but leaves out what it has recorded lately. An open page reads the same job every few seconds.
func (r *Recorder) RecordOnce(act Act, runs ...uid.Workflow) {
	if len(runs) == 0 {
		if len(r.remember(act, []uid.Workflow{{}})) > 0 {
			r.Record(act)
		}
		return
	}
	if unseen := r.remember(act, runs); len(unseen) > 0 {
		r.Record(act, unseen...)
	}
}

// Logs reports whether entries go to the log.
func (r *Recorder) Logs() bool { return r.config.ToLog }

// Log only logs an act. It is for one that its own transaction has stored.
func (r *Recorder) Log(act Act, runs ...uid.Workflow) {
	r.LogChange(act, Details{}, runs...)
}

// LogChange is Log for an act with details.
func (r *Recorder) LogChange(act Act, details Details, runs ...uid.Workflow) {
	r.logEntry(Entry{Act: act, Runs: runs, Times: 1}, details)
}

// RecordChange is Record for an act with details.
func (r *Recorder) RecordChange(act Act, details Details, runs ...uid.Workflow) {
	r.enqueue(Entry{Act: act, At: r.config.Now(), Runs: runs, Times: 1})
	r.LogChange(act, details, runs...)
}

// LogChangeOnce logs a change of a node, unless it has done so lately.
func (r *Recorder) LogChangeOnce(act Act, node uid.Job) {
	onNode := act
	onNode.Note += " " + node.String()
	if len(r.remember(onNode, []uid.Workflow{node.Workflow})) > 0 {
		r.LogChange(act, Details{Nodes: []uid.Job{node}}, node.Workflow)
	}
}

// FirstRuns returns Details.FirstRuns for runs that are about to be changed. It returns nil if entries are not logged,
// and after an error, which must not prevent the change.
func (r *Recorder) FirstRuns(ctx context.Context, runs ...uid.Workflow) map[uid.Workflow]uid.Workflow {
	if !r.config.ToLog || len(runs) == 0 {
		return nil
	}
	firstRuns, err := r.config.FirstRuns(ctx, runs)
	if err != nil && ctx.Err() == nil {
		r.config.Logger.Warn("cannot look up the original run IDs of continued flows for the audit log", "error", err)
	}
	return firstRuns
}

// Flush stores the entries that are waiting. If that fails, they wait for the next call.
func (r *Recorder) Flush(ctx context.Context) error {
	select {
	case r.flushSemaphore <- struct{}{}:
		defer func() { <-r.flushSemaphore }()
	case <-ctx.Done():
		return ctx.Err()
	}
	entries := r.takePending()
	if len(entries) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	err := r.config.Store(ctx, entries)
	if err != nil {
		for _, entry := range entries {
			r.enqueue(entry)
		}
	}
	return err
}

func (r *Recorder) add(entry Entry) {
	r.enqueue(entry)
	r.logEntry(entry, Details{})
}

// enqueue lets an entry wait for the next flush. Entries of the same act become one, with the time of the first.
func (r *Recorder) enqueue(entry Entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	merged, isPending := r.pending[entry.Act]
	if r.pendingRuns+len(entry.Runs) > maxPendingRuns || (!isPending && len(r.pending) >= maxPendingEntries) {
		r.Lost.Add(1)
		return
	}
	merged.Act = entry.Act
	merged.Runs = append(merged.Runs, entry.Runs...)
	if !isPending || entry.At.Before(merged.At) {
		merged.At = entry.At
	}
	if !isPending || entry.Type == Refusal {
		merged.Times += entry.Times
	}
	r.pending[entry.Act] = merged
	r.pendingRuns += len(entry.Runs)
}

func (r *Recorder) takePending() []Entry {
	r.mu.Lock()
	defer r.mu.Unlock()
	entries := slices.Collect(maps.Values(r.pending))
	clear(r.pending)
	r.pendingRuns = 0
	return entries
}

// remember notes that an act was done to some runs, and returns those for which that is new.
func (r *Recorder) remember(act Act, runs []uid.Workflow) (unseen []uid.Workflow) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.seenCount >= maxRemembered {
		clear(r.seen)
		r.seenCount = 0
	}
	seen := r.seen[act]
	if seen == nil {
		seen = map[uid.Workflow]bool{}
		r.seen[act] = seen
	}
	for _, run := range runs {
		if !seen[run] {
			seen[run] = true
			unseen = append(unseen, run)
		}
	}
	r.seenCount += len(unseen)
	return unseen
}

// endWindow records the refusals that were only counted, and forgets what has been seen.
func (r *Recorder) endWindow() {
	r.mu.Lock()
	counted := r.refusals.takeCounts()
	clear(r.seen)
	r.seenCount = 0
	r.mu.Unlock()
	for _, entry := range counted {
		r.add(entry)
	}
}

// logEntry writes as many lines as the lists of an entry need. Each of them names runs, if the entry has any.
func (r *Recorder) logEntry(entry Entry, details Details) {
	if !r.config.ToLog {
		return
	}
	runParts := partsOf(entry.Runs)
	nodeParts := partsOf(details.Nodes)
	listParts := partsOf(details.List)
	for i := range max(len(runParts), len(nodeParts), len(listParts)) {
		runs := runParts[min(i, len(runParts)-1)]
		nodes := nodeParts[min(i, len(nodeParts)-1)]
		if len(nodes) > 0 {
			runs = RunsOf(nodes)
		}
		var items []string
		if i < len(listParts) {
			items = listParts[i]
		}
		r.logLine(entry, runs, details.attributes(runs, nodes, items))
	}
}

// partsOf divides a list into the parts for single lines. An empty list has one part.
func partsOf[T any](list []T) [][]T {
	if len(list) == 0 {
		return [][]T{nil}
	}
	return slices.Collect(slices.Chunk(list, maxIDsPerLine))
}

// logLine calls the logger's handler itself, so that a level above info does not switch the audit off.
func (r *Recorder) logLine(entry Entry, runs []uid.Workflow, details []any) {
	line := slog.NewRecord(time.Now(), slog.LevelInfo, "audit", 0)
	line.Add("type", entry.Type, "author", entry.Author, "action", entry.Action, "runs", textsOf(runs))
	line.Add(details...)
	line.Add("note", entry.Note, "address", entry.Address, "times", entry.Times)
	_ = r.config.Logger.Handler().Handle(context.Background(), line) // a log that fails has nowhere to say so
}
