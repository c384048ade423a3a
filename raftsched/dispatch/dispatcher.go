package dispatch

import (
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// Config bounds a Dispatcher. A field that is zero takes its default.
type Config struct {
	// Window is how many rows of one stream are read ahead. A stream keeps up to four times as many. Default 2,000.
	Window int
	// MaxRows is how many rows of all streams are kept together. Each window gets
	// an equal part of them, but at least four rows. Default 131,072.
	MaxRows int
	// MaxStreams is how many streams are known at once. Scans find the others
	// later. Default 200,000.
	MaxStreams int
	// Horizon is how far ahead rows are read, in microseconds. Rows that are due
	// later stay in the database. Default 60 s.
	Horizon int64
	// SweepEvery is the time in microseconds between the periodic sweeps of a
	// stream that somebody polls for. Default 1 s.
	SweepEvery int64
	// ScanEvery is the time in microseconds between scans for streams, while
	// anybody polls. Default 1.2 s.
	ScanEvery int64
	// MaxTombstones is how many ended jobs are remembered for the sake of open marks.
	// Beyond it the oldest mark becomes void, and its rows are read again. Default 262,144.
	MaxTombstones int
	// MaxCountedResources is the number of resources whose starts the log may count. Jobs that
	// use further resources with a rate have to wait. Default 1,000,000.
	MaxCountedResources int
}

// Dispatcher decides which poll gets which job. It is not safe for concurrent use: one loop owns it.
//
// It goes by two clocks, both in microseconds. When jobs are due is compared with the database's
// clock, as the owner estimates it and passes it to Match and Wants; that clock may go backwards.
// Rates, closings and shares go by tick time, which the owner passes to Tick, and which never does.
type Dispatcher struct {
	config Config

	now             int64 // the database's clock
	tickTime        int64 // the true tick time lies between this and this plus tickUncertainty
	tickUncertainty int64 // how much later it can be

	// The jobs.
	jobIndex          fsm.JobMap[indexEntry]
	windowRows        int // in the windows of all streams
	numGranting       int
	numLeased         int
	isolated          []*job // the waiting jobs that must run alone, in the order of their cursors
	freeJobs          []*job // unused ones, to save allocations
	waitingByWorkflow map[uid.Workflow]*workflowJobs
	lastWorkflow      *workflowJobs // caches the last look-up in waitingByWorkflow
	marks             marks
	tombstones        fifo[tombstone] // oldest first

	// The streams.
	routes       map[int32]*route
	queues       map[string]*queue
	streams      map[LanePriority]*stream
	lastStream   *stream // caches the last look-up in streams
	streamList   []*stream
	streamCursor int // goes round streamList in search of streams to trim or evict
	dueStreams   int // how many streams have a due row
	streamTimers streamTimers
	// hasUnknownStreams says that the database may have rows of streams that were left out for MaxStreams or MaxHintStreams.
	hasUnknownStreams bool
	sweepsAreSlow     bool

	// The polls.
	sessions      map[uint64]*session
	classes       []*class
	classByKey    map[string]*class
	activeClasses int    // how many classes have polled lately
	numPolls      int    // that are waiting
	pollsArrived  uint64 // since the Reset
	lastSessions  lastSessions
	// leftAfterIsolated has class.owedSince, by class key, for the classes whose last session has left.
	leftAfterIsolated map[string]int64

	// The current or last call of Match.
	matchOrder    []*class // the classes with polls, by their oldest poll
	matchedBytes  int
	matchCutShort bool // it reached the maximum number of matches or maxMatchBytes, so more jobs may be ready

	// What to read.
	loadQueue        fifo[*stream] // the streams that need a load now
	preloadQueue     fifo[*stream] // streams that may need a preload
	preloadsInFlight int
	sweepQueue       fifo[*stream] // the streams that wait for their next sweep
	distantQueue     fifo[*stream] // the distant streams whose sweep is due; scanState.distantSweepsLeft paces them
	scan             scanState
	routesWanted     bool
	unroutedStreams  map[LanePriority]struct{} // to be created when SetRoutes brings their routes

	// Limits and shares.
	limitSet      limitSet
	limiters      map[string]*limiter  // by resource
	limitUses     map[string]*LimitUse // by Limit.Match
	limiterTimers limiterTimers
	lanes         map[Lane]*lane
	laneList      []*lane
	shareSequence uint64 // rises with each start in a queue that several keys share
	reservations  reservations

	// The starts that rates count.
	loggedStarts     func(resource string) fsm.Window
	pendingStarts    []fsm.Starts // for the next entry of the log
	countedResources int          // the number of resources whose starts the log counts
	pruneRequestedAt int64        // when the log was last made to forget old starts, in tick time
	lostStarts       Lost
	unsavedLimiters  []*limiter // those with starts that the owner has yet to save

	// Holds and paused workflows.
	suspensions   map[uid.Workflow]*suspension
	holds         map[HoldID]*hold
	releasedHolds fifo[*hold] // they still apply to older reads
	lastHoldID    HoldID
	onlyKey       string // see LimitToKey
}

// New returns an empty dispatcher.
func New(c Config) *Dispatcher {
	setDefault(&c.Window, 2_000)
	setDefault(&c.MaxRows, 131_072)
	setDefault(&c.MaxStreams, 200_000)
	setDefault(&c.Horizon, 60_000_000)
	setDefault(&c.SweepEvery, 1_000_000)
	setDefault(&c.ScanEvery, 1_200_000)
	setDefault(&c.MaxTombstones, 262_144)
	setDefault(&c.MaxCountedResources, 1_000_000)
	d := &Dispatcher{config: c}
	d.Reset()
	return d
}

func setDefault[T int | int64](field *T, value T) {
	if *field <= 0 {
		*field = value
	}
}

// Reset forgets everything, at the end of a reign. Marks and holds go on counting upwards,
// so rows that are handed in under an earlier mark are ignored.
func (d *Dispatcher) Reset() {
	lastMark, lastHoldID := d.marks.last, d.lastHoldID
	*d = Dispatcher{
		config:            d.config,
		waitingByWorkflow: map[uid.Workflow]*workflowJobs{},
		routes:            map[int32]*route{},
		queues:            map[string]*queue{},
		streams:           map[LanePriority]*stream{},
		lanes:             map[Lane]*lane{},
		limiters:          map[string]*limiter{},
		limitUses:         map[string]*LimitUse{},
		sessions:          map[uint64]*session{},
		classByKey:        map[string]*class{},
		suspensions:       map[uid.Workflow]*suspension{},
		holds:             map[HoldID]*hold{},
		marks:             marks{last: lastMark},
		lastHoldID:        lastHoldID,
	}
}

// Stats counts what a dispatcher has in memory.
type Stats struct {
	Streams    int
	Rows       int // jobs that wait for a poll
	Polls      int // polls that wait for a job
	Granting   int // jobs that are matched, but whose grant is not applied yet
	Leased     int
	Tombstones int // ended jobs that are remembered for the sake of open marks
	Marks      int // marks that are open
}

// Stats returns the current counts.
func (d *Dispatcher) Stats() Stats {
	return Stats{
		Streams:    len(d.streamList),
		Rows:       d.windowRows + len(d.isolated),
		Polls:      d.numPolls,
		Granting:   d.numGranting,
		Leased:     d.numLeased,
		Tombstones: d.tombstones.len(),
		Marks:      d.marks.numOpen,
	}
}
