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
	cfg            Config
	handlerQueries *db.Queries // for handlers
	endQueries     *db.Queries
	usage          usageCache
	logThrottle    logthrottle.Log

	mu           sync.Mutex
	pending      []*item
	pendingBytes int
	isWriting    bool
	wg           sync.WaitGroup
}

// New gives the steps of a database.
func New(config Config) *Steps {
	return &Steps{cfg: config, handlerQueries: db.New(config.Handlers), endQueries: db.New(config.Ends)}
}

// Wait returns when nothing is being written. No more steps may come.
func (s *Steps) Wait() { s.wg.Wait() }

// admit answers with the lease, or says why nothing may be done under it.
func (s *Steps) admit(session uint64, claimed raftsched.HeldLease) (fsm.Lease, error) {
	admissions, leases := s.cfg.Admit(session, []raftsched.HeldLease{claimed})
	switch admissions[0] {
	case raftsched.Admitted:
		return leases[0], nil
	case raftsched.Stale:
		return fsm.Lease{}, raftsched.ErrStaleLease
	}
	return fsm.Lease{}, raftsched.ErrNotLeader
}

// readUsage reads how much a job has stored, and notes it for its attempt.
func (s *Steps) readUsage(ctx context.Context, job uid.Job, lease uint64) (jobUsage, error) {
	rows, err := s.handlerQueries.StepTotals(ctx, db.StepTotalsParams{WorkflowID: job.Workflow, Node: job.Node})
	switch {
	case err != nil:
		return jobUsage{}, fmt.Errorf("read the steps of job %s: %w", job, err)
	case len(rows) == 0:
		return jobUsage{}, raftsched.ErrStaleLease // it has ended
	}
	used := jobUsage{leaseID: lease, life: rows[0].Life, steps: int(rows[0].Steps), bytes: rows[0].Bytes}
	if before := int(rows[0].Attempt); before > 0 {
		used.renewedMaxAttempts = int16(retry.Renewed(retry.Decode(rows[0].Opts).Retry, before))
	}
	s.usage.put(job, used)
	return used, nil
}

// jobUsage is how much a job has stored.
type jobUsage struct {
	leaseID uint64 // of the attempt that knows it
	life    int32
	steps   int
	bytes   int64
	// renewedMaxAttempts is how many attempts the job has once this one has stored a step. 0: as many as now.
	renewedMaxAttempts int16
}

// errFull: a job can store no more.
var errFull = errors.New("no room for another step")

// checkRoomFor says why there is none for another step.
func (u jobUsage) checkRoomFor(size int) error {
	switch {
	case u.steps >= bounds.Steps:
		return fmt.Errorf("%w: the job has stored %d, and more are not allowed; do several pieces of work in one step, or divide the work among several jobs", errFull, u.steps)
	case u.bytes+int64(size) > bounds.StepBytes:
		return fmt.Errorf("%w: with these %d bytes, the results of the job's steps would have more than %d MiB; keep large results elsewhere, and return where they are",
			errFull, size, bounds.StepBytes>>20)
	}
	return nil
}

// maxCachedJobs is how many jobs are remembered. Beyond that all are read again.
const maxCachedJobs = 50_000

// usageCache remembers how much running jobs have stored.
type usageCache struct {
	mu   sync.Mutex
	jobs map[uid.Job]jobUsage
}

func (c *usageCache) put(job uid.Job, used jobUsage) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.jobs == nil || len(c.jobs) >= maxCachedJobs {
		c.jobs = make(map[uid.Job]jobUsage)
	}
	c.jobs[job] = used
}

func (c *usageCache) get(job uid.Job, lease uint64) (used jobUsage, known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	used, known = c.jobs[job]
	return used, known && used.leaseID == lease
}

func (c *usageCache) addStep(job uid.Job, lease uint64, size int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if used, known := c.jobs[job]; known && used.leaseID == lease {
		used.steps++
		used.renewedMaxAttempts = 0
		used.bytes += int64(size)
		c.jobs[job] = used
	}
}
