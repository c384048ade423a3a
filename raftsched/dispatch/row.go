// Package dispatch (internal to the engine, not API) decides which waiting poll gets which
// ready job. It is plain data without goroutines, clocks or I/O: the scheduler's one loop
// owns a Dispatcher, tells it what happened and what time it is, and carries out what it
// asks for.
package dispatch

import (
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// Route is a pair of queue and kind, with its number in the table routes.
type Route struct {
	ID    int32
	Queue string
	Kind  string
}

// Lane is a route and a key. All jobs of a lane use the same resources, so limits apply to them alike.
type Lane struct {
	Route int32
	Key   string // the key, tenant and further resources of the jobs, as package resource packs them
}

// LanePriority names a stream: the ready jobs of one lane and priority.
type LanePriority struct {
	Lane
	Priority int16
}

// Cursor is a position in the order of a stream. The zero value is before all rows.
type Cursor struct {
	RunAt int64 // microseconds since the Unix epoch, by the database's clock
	Job   uid.Job
}

// Row is a ready job as the store reads it: an available row of the table jobs.
// Its times are microseconds since the Unix epoch, by the database's clock.
type Row struct {
	Job        uid.Job
	Lane       Lane
	Priority   int16
	RunAt      int64 // when the job is due
	ExpiresAt  int64 // when the job fails if it has not started; 0 means never
	DeadlineAt int64 // when all of its attempts must have ended; 0 means never
	Turn       int32
	Attempt    int16 // the attempts counted so far; the next one is Attempt+1
	// Losses is how many sessions were lost while they ran the job, since it last made progress. From 2 on, it runs alone.
	// The number is negated if a random delay has replaced that: see DelayAfterLoss.
	Losses      int16
	MaxAttempts int16
	Batch       int32 // the batch that it is in, or -1 for a lone job
	Flags       int32 // as stored; the dispatcher does not read them
	// ArgsElsewhere is about how many bytes of arguments are in the table payloads.
	// They are read when the job is granted.
	ArgsElsewhere int32
	Name          string
	Args          []byte // nil if they are in payloads (see Flags)
	Opts          []byte // an encoded heddle.v1.JobOptions, or nil
}

// streamID returns the name of the row's stream.
func (r *Row) streamID() LanePriority { return LanePriority{Lane: r.Lane, Priority: r.Priority} }

// cursor returns the row's position in its stream.
func (r *Row) cursor() Cursor { return Cursor{RunAt: r.RunAt, Job: r.Job} }

// isExpired reports whether it is too late to start the job. The completer then lets it fail.
func (r *Row) isExpired(now int64) bool {
	return r.ExpiresAt != 0 && r.ExpiresAt <= now || r.DeadlineAt != 0 && r.DeadlineAt <= now
}

// Load asks for at most Limit rows of one stream, from behind the position After.
type Load struct {
	Lane  LanePriority
	After Cursor
	Limit int
	// Until, if it is not 0, is the horizon of a load from the start of the stream. Of the rows that are due
	// later, only the first is needed.
	Until int64
	// Sweep says that this is a periodic search. The store can ignore it.
	Sweep bool
}

// Loaded is the result of a Load.
type Loaded struct {
	Lane LanePriority
	Rows []Row // in the order (run_at, workflow, node)
	End  bool  // the stream has no rows behind these
	// Now is the database's clock at the start of the read, in microseconds.
	Now int64
}

// JobTurn names one version of a job's row.
type JobTurn struct {
	Job  uid.Job
	Turn int32
}

// Grant is a job as it is handed to a poll, once its lease is committed.
type Grant struct {
	Lease fsm.Lease
	Row   Row // with its Args, even if they are stored in payloads
	Route Route
}
