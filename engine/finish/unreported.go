package finish

import (
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// End implements raftsched.Sink.
func (c *Completer) End(ends []raftsched.End) {
	c.unreported.Lock()
	c.unreported.ends = append(c.unreported.ends, ends...)
	c.unreported.Unlock()
	pace.Wake(c.unreported.wake)
}

// runUnreported passes the ends that the scheduler has found to the flushers, until the completer stops. It has a
// goroutine of its own because it may have to read their rows, and End must not block the scheduler.
func (c *Completer) runUnreported() {
	backoff := pace.NewBackoff(100*time.Millisecond, 5*time.Second)
	for {
		select {
		case <-c.stopping:
			return
		case <-c.unreported.wake:
		}
		c.unreported.Lock()
		ends := c.unreported.ends
		c.unreported.ends = nil
		c.unreported.Unlock()
		now := c.cfg.Now() // taken once, so that failed reads do not make the attempts look longer
		for len(ends) > 0 {
			n := min(len(ends), maxFlushItems)
			if err := c.enqueueUnreported(ends[:n], now); err != nil {
				if !backoff.Sleep(c.stopping) {
					return
				}
				continue
			}
			backoff.Reset()
			ends = ends[n:]
		}
	}
}

// enqueueUnreported passes ends to their flushers. now is when the scheduler found them.
func (c *Completer) enqueueUnreported(ends []raftsched.End, now int64) error {
	ends, err := c.postponeBlockingTimeouts(ends)
	if err != nil {
		return err
	}
	items := make([]*item, len(ends))
	leases := make([]fsm.Lease, len(ends))
	for i, e := range ends {
		leases[i] = e.Lease
		items[i] = &item{
			finish: model.Finish{Job: e.Lease.Job, Turn: e.Lease.Turn, Worker: e.Worker},
			lease:  e.Lease, end: unreportedEnd(e, now),
		}
	}
	if err := c.loadJobs(c.ctx, items, leases); err != nil {
		return err
	}
	c.push(items)
	return nil
}

// postponeBlockingTimeouts returns ends without the timeouts of jobs that keep others from starting, through a
// limit, a unique key or a schedule's overlap.
//
// Such a handler is still running, or the leader would have taken back its lease. Ending the attempt would let a
// second job start beside it. The scheduler reports the timeout again later.
func (c *Completer) postponeBlockingTimeouts(ends []raftsched.End) (rest []raftsched.End, err error) {
	for _, e := range ends {
		blocksOthers := false
		if e.Reason == raftsched.EndTimeout {
			blocksOthers, err = c.cfg.BlocksOthers(c.ctx, e.Lease.Job)
			if err != nil {
				return nil, err
			}
		}
		if !blocksOthers {
			rest = append(rest, e)
			continue
		}
		c.leased.markOverrun(e.Lease)
		if c.overrunLog.News(e.Worker) {
			c.cfg.Logger.Warn("a handler exceeded its timeout, and blocks other jobs until it returns", "worker", e.Worker, "job", e.Lease.Job.String())
		}
	}
	return rest, nil
}
