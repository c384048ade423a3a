// Package steps (internal to the engine, not API) keeps what handlers store of their work:
// results of steps, which the next attempt of a job finds, and ends of jobs that a handler
// has committed in a transaction of its own.
//
// Only the leader stores steps. While there are some to write, the package runs one
// goroutine, and Wait waits for it. Its methods may be called by anyone, at the same time.
package steps

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/bounds"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/logthrottle"
	"github.com/heddle-io/heddle/internal/retry"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// Config of Steps. All fields but Renewed and IsNew must be set.
type Config struct {
	// Handlers reads for them, and Ends for the ends of attempts, which must not wait for
	// handlers.
	Handlers, Ends *pgxpool.Pool
	// Pipeline runs statements in one transaction of the leader, behind the fence.
	Pipeline func(ctx context.Context, reign model.Reign, queue func(b *pgx.Batch)) error
	// May answers nil if all engines of the cluster know steps.
	May func(ctx context.Context) error
	// Reign is the one under which this node may write, if it leads.
	Reign func() (reign model.Reign, leading bool)
	// Admit says whether leases stand.
	Admit func(session uint64, leases []raftsched.HeldLease) ([]raftsched.Admission, []fsm.Lease)
	// Renewed is told that the job of a lease now has so many attempts, if it had fewer.
	Renewed func(lease fsm.Lease, maxAttempts int16)
	// IsNew reports whether the job of a lease had stored nothing when it was granted.
	IsNew func(lease fsm.Lease) bool
	// Wait is how long a step waits for its answer.
	Wait   time.Duration
	Logger *slog.Logger
}

// Steps stores and reads them.
type Steps struct {
	cfg  Config
	read *db.Queries // for handlers
	ends *db.Queries
	used usage
	said logthrottle.Log

	mu      sync.Mutex
	pending []*item
	bytes   int
	writing bool
	wg      sync.WaitGroup
}

// New gives the steps of a database.
func New(config Config) *Steps {
	return &Steps{cfg: config, read: db.New(config.Handlers), ends: db.New(config.Ends)}
}

// Wait returns when nothing is being written. No more steps may come.
func (s *Steps) Wait() { s.wg.Wait() }

// admit answers with the lease, or says why nothing may be done under it.
func (s *Steps) admit(session uint64, held raftsched.HeldLease) (fsm.Lease, error) {
	answers, leases := s.cfg.Admit(session, []raftsched.HeldLease{held})
	switch answers[0] {
	case raftsched.Admitted:
		return leases[0], nil
	case raftsched.Stale:
		return fsm.Lease{}, raftsched.ErrStaleLease
	}
	return fsm.Lease{}, raftsched.ErrNotLeader
}

// total reads how much a job has stored, and notes it for its attempt.
func (s *Steps) total(ctx context.Context, job uid.Job, lease uint64) (total, error) {
	rows, err := s.read.StepTotals(ctx, db.StepTotalsParams{WorkflowID: job.Workflow, Node: job.Node})
	switch {
	case err != nil:
		return total{}, fmt.Errorf("read the steps of job %s: %w", job, err)
	case len(rows) == 0:
		return total{}, raftsched.ErrStaleLease // it has ended
	}
	t := total{lease: lease, life: rows[0].Life, steps: int(rows[0].Steps), bytes: rows[0].Bytes}
	if before := int(rows[0].Attempt); before > 0 {
		t.renewal = int16(retry.Renewed(retry.Decode(rows[0].Opts).Retry, before))
	}
	s.used.put(job, t)
	return t, nil
}

// total is how much a job has stored.
type total struct {
	lease uint64 // of the attempt that knows it
	life  int32
	steps int
	bytes int64
	// renewal is how many attempts the job has once this one has stored a step. 0: as many as now.
	renewal int16
}

// errFull: a job can store no more.
var errFull = errors.New("no room for another step")

// room says why there is none for another step.
func (t total) room(size int) error {
	switch {
	case t.steps >= bounds.Steps:
		return fmt.Errorf("%w: the job has stored %d, and more are not allowed; do several pieces of work in one step, or divide the work among several jobs", errFull, t.steps)
	case t.bytes+int64(size) > bounds.StepBytes:
		return fmt.Errorf("%w: with these %d bytes, the results of the job's steps would have more than %d MiB; keep large results elsewhere, and return where they are",
			errFull, size, bounds.StepBytes>>20)
	}
	return nil
}

// maxUsed is how many jobs are remembered. Beyond that all are read again.
const maxUsed = 50_000

// usage remembers how much running jobs have stored.
type usage struct {
	mu   sync.Mutex
	jobs map[uid.Job]total
}

func (u *usage) put(job uid.Job, t total) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.jobs == nil || len(u.jobs) >= maxUsed {
		u.jobs = make(map[uid.Job]total)
	}
	u.jobs[job] = t
}

func (u *usage) of(job uid.Job, lease uint64) (t total, known bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	t, known = u.jobs[job]
	return t, known && t.lease == lease
}

func (u *usage) add(job uid.Job, lease uint64, size int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if t, known := u.jobs[job]; known && t.lease == lease {
		t.steps++
		t.renewal = 0
		t.bytes += int64(size)
		u.jobs[job] = t
	}
}
