package worker

import (
	"hash/crc32"
	"sync"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// maxDeclinedJobs bounds the memory of declinedJobs, because a worker never learns that another one has finished a job.
const maxDeclinedJobs = 100_000

// declinedJobs has the jobs and flows that this worker declined in the middle of a handler or step. The worker declines
// them at once when they return, because its code would only repeat the side effects that precede the read.
type declinedJobs struct {
	mu      sync.RWMutex
	reasons map[declinedJob]*attempt.UnknownError
}

// declinedJob identifies a job across its leases. After a rerun or a change of its arguments, it counts as another job.
type declinedJob struct {
	workflow, keyStamp string
	node               int32
	argsChecksum       uint32
}

func declinedJobOf(l *heddlev1.Lease) declinedJob {
	return declinedJob{
		workflow: string(l.GetWorkflowId()), keyStamp: string(l.GetOptions().GetKeyStamp()),
		node: l.GetNode(), argsChecksum: crc32.ChecksumIEEE(l.GetArgs()),
	}
}

// add records why a job was declined. If the set is full, it forgets an arbitrary job.
func (d *declinedJobs) add(l *heddlev1.Lease, why *attempt.UnknownError) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.reasons == nil {
		d.reasons = map[declinedJob]*attempt.UnknownError{}
	}
	for other := range d.reasons {
		if len(d.reasons) < maxDeclinedJobs {
			break
		}
		delete(d.reasons, other)
	}
	d.reasons[declinedJobOf(l)] = why
}

// find returns why a job was declined, or nil.
func (d *declinedJobs) find(l *heddlev1.Lease) *attempt.UnknownError {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if len(d.reasons) == 0 {
		return nil
	}
	return d.reasons[declinedJobOf(l)]
}
