package finish

import (
	"sync"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// heldJob is what the end of an attempt needs to know of its job's row as it
// was granted.
type heldJob struct {
	lease       uint64
	deadlineAt  int64 // microseconds of the database clock; 0: none
	runAt       int64 // microseconds of the database clock
	lane        dispatch.Lane
	batch       int32
	flags       int32
	attempt     int16
	maxAttempts int16
	told        bool // a cancel was requested while it ran
	overrun     bool // its handler has gone on long after its time limit
	opts        []byte
}

func heldFromRow(lease uint64, r *dispatch.Row) heldJob {
	return heldJob{
		lease: lease, deadlineAt: r.DeadlineAt, runAt: r.RunAt, lane: r.Lane, batch: r.Batch, flags: r.Flags,
		attempt: r.Attempt, maxAttempts: r.MaxAttempts, opts: r.Opts,
		told: r.Flags&tables.FlagCancelled != 0,
	}
}

// heldJobs remembers the rows of granted jobs, so that a report costs no read.
// It is a cache: what is missing (after a restart) is read from Postgres, and
// what outlives its lease is swept out. Safe for concurrent use.
type heldJobs struct {
	mu   sync.RWMutex
	jobs fsm.JobMap[heldJob]
}

// granted notes the rows of new leases, before their worker sees them.
func (h *heldJobs) granted(grants []raftsched.Grant) {
	if len(grants) == 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := range grants {
		h.jobs.Put(grants[i].Lease.Job, heldFromRow(grants[i].Lease.ID, &grants[i].Row))
	}
}

// put notes one row that was read.
func (h *heldJobs) put(job uid.Job, j heldJob) {
	h.mu.Lock()
	defer h.mu.Unlock()
	old := h.jobs.At(job)
	if old.lease == j.lease {
		j.told, j.overrun = j.told || old.told, old.overrun
	}
	*old = j
}

// find fills what is known of the leases and gives the indexes of the others.
func (h *heldJobs) find(leases []fsm.Lease, into []heldJob) (missing []int) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for i := range leases {
		j := h.jobs.Find(leases[i].Job)
		if j == nil || j.lease != leases[i].ID {
			missing = append(missing, i)
			continue
		}
		into[i] = *j
	}
	return missing
}

// tell marks jobs whose holders were told to cancel.
func (h *heldJobs) tell(jobs []uid.Job) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, id := range jobs {
		if j := h.jobs.Find(id); j != nil {
			j.told = true
		}
	}
}

// overran marks a lease whose handler has gone on after its time limit.
func (h *heldJobs) overran(lease fsm.Lease) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if j := h.jobs.Find(lease.Job); j != nil && j.lease == lease.ID {
		j.overrun = true
	}
}

// isTold reports whether the holder of a lease was told to cancel.
func (h *heldJobs) isTold(lease fsm.Lease) bool {
	h.mu.RLock()
	defer h.mu.RUnlock()
	j := h.jobs.Find(lease.Job)
	return j != nil && j.lease == lease.ID && j.told
}

// ended forgets leases whose facts are written.
func (h *heldJobs) ended(leases []fsm.Lease) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := range leases {
		if j := h.jobs.Find(leases[i].Job); j != nil && j.lease == leases[i].ID {
			h.jobs.Delete(leases[i].Job)
		}
	}
}

// sweep forgets jobs whose lease stands no more: grants that never reached their
// worker, sessions that gave theirs back.
func (h *heldJobs) sweep(standing func(uid.Job) (lease uint64, ok bool)) {
	type noted struct {
		job   uid.Job
		lease uint64
	}
	h.mu.RLock()
	all := make([]noted, 0, h.jobs.Len())
	for id, j := range h.jobs.All() {
		all = append(all, noted{id, j.lease})
	}
	h.mu.RUnlock()
	for _, o := range all {
		if lease, ok := standing(o.job); ok && lease == o.lease {
			continue
		}
		h.mu.Lock()
		if j := h.jobs.Find(o.job); j != nil && j.lease == o.lease {
			h.jobs.Delete(o.job)
		}
		h.mu.Unlock()
	}
}
