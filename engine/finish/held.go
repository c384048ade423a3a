package finish

import (
	"sync"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// leasedJob is what the end of an attempt needs to know of its job's row as it
// was granted.
type leasedJob struct {
	leaseID         uint64
	deadlineAt      int64 // microseconds of the database clock; 0: none
	runAt           int64 // microseconds of the database clock
	lane            dispatch.Lane
	batch           int32
	flags           int32
	attempt         int16
	maxAttempts     int16
	cancelRequested bool // a cancel was requested while it ran
	hasOverrun      bool // its handler has gone on long after its time limit
	opts            []byte
}

func newLeasedJob(lease uint64, r *dispatch.Row) leasedJob {
	return leasedJob{
		leaseID: lease, deadlineAt: r.DeadlineAt, runAt: r.RunAt, lane: r.Lane, batch: r.Batch, flags: r.Flags,
		attempt: r.Attempt, maxAttempts: r.MaxAttempts, opts: r.Opts,
		cancelRequested: r.Flags&tables.FlagCancelled != 0,
	}
}

// leaseCache remembers the rows of granted jobs, so that a report costs no read.
// It is a cache: what is missing (after a restart) is read from Postgres, and
// what outlives its lease is swept out. Safe for concurrent use.
type leaseCache struct {
	mu   sync.RWMutex
	jobs fsm.JobMap[leasedJob]
}

// addGrants notes the rows of new leases, before their worker sees them.
func (c *leaseCache) addGrants(grants []raftsched.Grant) {
	if len(grants) == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range grants {
		c.jobs.Put(grants[i].Lease.Job, newLeasedJob(grants[i].Lease.ID, &grants[i].Row))
	}
}

// put notes one row that was read.
func (c *leaseCache) put(job uid.Job, j leasedJob) {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.jobs.At(job)
	if old.leaseID == j.leaseID {
		j.cancelRequested, j.hasOverrun = j.cancelRequested || old.cancelRequested, old.hasOverrun
	}
	*old = j
}

// find fills what is known of the leases and gives the indexes of the others.
func (c *leaseCache) find(leases []fsm.Lease, into []leasedJob) (missing []int) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	for i := range leases {
		j := c.jobs.Find(leases[i].Job)
		if j == nil || j.leaseID != leases[i].ID {
			missing = append(missing, i)
			continue
		}
		into[i] = *j
	}
	return missing
}

// markCancelRequested marks jobs whose holders were told to cancel.
func (c *leaseCache) markCancelRequested(jobs []uid.Job) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range jobs {
		if j := c.jobs.Find(id); j != nil {
			j.cancelRequested = true
		}
	}
}

// markOverrun marks a lease whose handler has gone on after its time limit.
func (c *leaseCache) markOverrun(lease fsm.Lease) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if j := c.jobs.Find(lease.Job); j != nil && j.leaseID == lease.ID {
		j.hasOverrun = true
	}
}

// isCancelRequested reports whether the holder of a lease was told to cancel.
func (c *leaseCache) isCancelRequested(lease fsm.Lease) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	j := c.jobs.Find(lease.Job)
	return j != nil && j.leaseID == lease.ID && j.cancelRequested
}

// remove forgets leases whose facts are written.
func (c *leaseCache) remove(leases []fsm.Lease) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range leases {
		if j := c.jobs.Find(leases[i].Job); j != nil && j.leaseID == leases[i].ID {
			c.jobs.Delete(leases[i].Job)
		}
	}
}

// sweep forgets jobs whose lease stands no more: grants that never reached their
// worker, sessions that gave theirs back.
func (c *leaseCache) sweep(currentLease func(uid.Job) (lease uint64, ok bool)) {
	type noted struct {
		job   uid.Job
		lease uint64
	}
	c.mu.RLock()
	all := make([]noted, 0, c.jobs.Len())
	for id, j := range c.jobs.All() {
		all = append(all, noted{id, j.leaseID})
	}
	c.mu.RUnlock()
	for _, entry := range all {
		if lease, ok := currentLease(entry.job); ok && lease == entry.lease {
			continue
		}
		c.mu.Lock()
		if j := c.jobs.Find(entry.job); j != nil && j.leaseID == entry.lease {
			c.jobs.Delete(entry.job)
		}
		c.mu.Unlock()
	}
}
