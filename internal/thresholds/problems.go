package thresholds

import "time"

// Problems has the thresholds of the search for problems, and of notifications. A search that reaches one of its limits
// says that it is incomplete.
type Problems struct {
	// MaxFailures is how many failed jobs are read, not counting tolerated ones. It also applies to the jobs in backoff.
	MaxFailures int
	// FailurePage is how many of these jobs one statement reads.
	FailurePage int
	// FailureSearchTime is how long each stage of the search for failures may continue to read more pages.
	FailureSearchTime time.Duration
	// FailuresOfRuns is how many failed jobs one response reads to find the holds and tolerated failures of its runs.
	FailuresOfRuns int32
	// MaxUnsuccessfulRuns is how many unfinished runs with failures are examined, and how many finished ones.
	MaxUnsuccessfulRuns int
	// SmallRunNodes is the size up to which all jobs of a run are read to find its failures.
	SmallRunNodes int32
	// MaxTroubledFlows is how many stuck flows, open marks or filling mailboxes are read.
	MaxTroubledFlows int
	// MaxUnreadFailures is how many flows that have ignored a failed call are read.
	MaxUnreadFailures int
	// MaxCircleSearches is how many waits are followed to find runs that wait for each other.
	MaxCircleSearches int
	// MaxClosings is how many closed resources are read.
	MaxClosings int
	// StreamsProbed is how many streams of a route are examined one by one. If it has more, its jobs are scanned instead.
	StreamsProbed int
	// MaxStreamsRead is how many streams such a scan returns for a route.
	MaxStreamsRead int
	// MaxDelayedJobs is how many jobs that are not due yet are read, over all streams, to find those that are held back.
	MaxDelayedJobs int
	// MaxRunningSkipped is how many running jobs of a route are skipped to find one that is waiting.
	MaxRunningSkipped int

	// MaxOpenNotified is how many ongoing problems of one class have their own notifications, and MaxNotifiedPerDay how many
	// within a day. MaxCausesOfKind is the daily limit for the small causes of one job kind, and for its large ones.
	MaxOpenNotified, MaxNotifiedPerDay, MaxCausesOfKind int
}

var defaultProblems = Problems{
	MaxFailures:         10_000,
	FailurePage:         1000,
	FailureSearchTime:   time.Second,
	FailuresOfRuns:      200_000,
	MaxUnsuccessfulRuns: 10_000,
	SmallRunNodes:       1000,
	MaxTroubledFlows:    10_000,
	MaxUnreadFailures:   1000,
	MaxCircleSearches:   10,
	MaxClosings:         1000,
	StreamsProbed:       100,
	MaxStreamsRead:      2000,
	MaxDelayedJobs:      200_000,
	MaxRunningSkipped:   1000,
	MaxOpenNotified:     30,
	MaxNotifiedPerDay:   500,
	MaxCausesOfKind:     10,
}
