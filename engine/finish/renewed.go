package finish

import (
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// Renewed raises the limit of attempts in the cached row of a lease. A job that stores a step gets all its attempts
// again (T2).
func (c *Completer) Renewed(lease fsm.Lease, maxAttempts int16) {
	c.leased.mu.Lock()
	defer c.leased.mu.Unlock()
	if j := c.leased.jobs.Find(lease.Job); j != nil && j.leaseID == lease.ID {
		j.maxAttempts = max(j.maxAttempts, maxAttempts)
	}
}

// IsNew reports whether the job of a lease had stored nothing when it was granted.
func (c *Completer) IsNew(lease fsm.Lease) bool {
	c.leased.mu.RLock()
	defer c.leased.mu.RUnlock()
	j := c.leased.jobs.Find(lease.Job)
	return j != nil && j.leaseID == lease.ID && j.flags&tables.FlagNew != 0
}
