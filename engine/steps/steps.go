// Package steps (internal to the engine, not API) stores the results of steps, and reads them for the next attempt
// of their job. It also reads which jobs a handler has finished in a database transaction of its own.
//
// Only the leader stores steps. While there are some to write, the package runs one goroutine, and Wait waits for
// it. Its methods may be called by anyone, at the same time.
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
	"github.com/heddle-io/heddle/internal/concurrency/logthrottle"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/rules/retry"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// Config configures Steps. All fields must be set, unless they say that they may be nil.
type Config struct {
	// The first pool is for the reads that handlers ask for. The second is for those of a flush, which must not queue up
	// behind handlers.
	HandlerPool, FlushPool *pgxpool.Pool
	// Pipeline runs statements in one transaction of the leader, behind the fence.
	Pipeline func(ctx context.Context, reign model.Reign, queue func(b *pgx.Batch)) error
	// Reign returns the reign under which this engine may write, if it leads.
	Reign func() (reign model.Reign, leading bool)
	// Admit checks which of a session's leases are valid.
	Admit func(session uint64, leases []raftsched.HeldLease) ([]raftsched.Admission, []fsm.Lease)
	// RaiseMaxAttempts is called when a stored step has renewed the attempts of a leased job, and reset its losses (T2). It may be nil.
	RaiseMaxAttempts func(lease fsm.Lease, maxAttempts int16)
	// HadStoredNothing reports whether the job of a lease had stored nothing when it was granted. It may be nil.
	HadStoredNothing func(lease fsm.Lease) bool
	// StoreTimeout is how long Store waits for the commit. After that, the worker has to send the step again.
	StoreTimeout time.Duration
	Logger       *slog.Logger
}

// Steps stores and reads the steps of jobs. Steps that arrive at the same time share a transaction.
type Steps struct {
	cfg            Config
	handlerQueries *db.Queries
	endQueries     *db.Queries
	usage          usageCache
	logThrottle    logthrottle.Log

	mu           sync.Mutex
	pending      []*item
	pendingBytes int
	isWriting    bool // writeLoop is running
	wg           sync.WaitGroup
}

// New returns a Steps with nothing to write.
func New(config Config) *Steps {
	return &Steps{cfg: config, handlerQueries: db.New(config.HandlerPool), endQueries: db.New(config.FlushPool)}
}

// Wait returns when all pending steps are written. Store must no longer be called.
func (s *Steps) Wait() { s.wg.Wait() }

// admit returns the lease that a session claims to have, or an error if it is stale or this engine does not lead.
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

// readUsage reads how much a job has stored, and caches that for the attempt with this lease.
func (s *Steps) readUsage(ctx context.Context, job uid.Job, lease uint64) (jobUsage, error) {
	usages, err := s.readUsages(ctx, map[uid.Job]uint64{job: lease})
	if err != nil {
		return jobUsage{}, fmt.Errorf("read the steps of job %s: %w", job, err)
	}
	if len(usages) == 0 {
		return jobUsage{}, raftsched.ErrStaleLease // the job has ended
	}
	return usages[job], nil
}

// readUsages is readUsage for several jobs. It omits those that have ended.
func (s *Steps) readUsages(ctx context.Context, leases map[uid.Job]uint64) (map[uid.Job]jobUsage, error) {
	var p db.StepTotalsParams
	for job := range leases {
		p.Ids, p.Nodes = append(p.Ids, job.Workflow), append(p.Nodes, job.Node)
	}
	rows, err := s.handlerQueries.StepTotals(ctx, p)
	if err != nil {
		return nil, err
	}
	usages := make(map[uid.Job]jobUsage, len(rows))
	for _, row := range rows {
		job := uid.Job{Workflow: row.WorkflowID, Node: row.Node}
		used := jobUsage{leaseID: leases[job], life: row.Life, steps: int(row.Steps), bytes: row.Bytes, isProducer: row.IsProducer, batch: row.Batch}
		if before := int(row.Attempt); before > 0 {
			used.renewedMaxAttempts = int16(retry.Renewed(retry.Decode(row.Opts).Retry, before))
		}
		s.usage.put(job, used)
		usages[job] = used
	}
	return usages, nil
}

// jobUsage is how much a job has stored.
type jobUsage struct {
	leaseID uint64 // the numbers are only valid during the attempt with this lease
	life    int32
	steps   int
	bytes   int64
	// renewedMaxAttempts is the job's new limit of attempts once this attempt has stored a step (T2). It is 0 if the
	// limit stays as it is.
	renewedMaxAttempts int16
	isProducer         bool
	batch              int32
}

// errFull means that a job has reached the limit on the number or the size of its steps.
var errFull = errors.New("no room for another step")

// checkRoomFor returns an error that wraps errFull if the job may not store another step of size bytes.
func (u jobUsage) checkRoomFor(size int) error {
	switch {
	case u.steps >= bounds.Steps:
		return fmt.Errorf("%w: the job has stored %d steps, which is the maximum; do several pieces of work in one step, or divide the work among several jobs", errFull, u.steps)
	case u.bytes+int64(size) > bounds.StepBytes:
		return fmt.Errorf("%w: with these %d bytes, the results of the job's steps would exceed %d MiB; keep large results elsewhere, and return a reference to them",
			errFull, size, bounds.StepBytes>>20)
	}
	return nil
}

// maxCachedJobs bounds a usageCache. A full cache is emptied, and the running jobs read their usage again.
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

// addStep counts a stored step of size bytes. The first one has renewed the job's attempts, so later ones need not.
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
