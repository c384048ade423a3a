package dispatch

import "github.com/heddle-io/heddle/internal/uid"

// maxTrialLimit is the trial limit beyond which a resource that was closed is trusted again.
const maxTrialLimit = 1_000

// closing is the state of a resource that has turned jobs away, or that a person has closed.
// No job starts until it opens. Then it is on trial: one job may run, and one more for each that ends.
type closing struct {
	until        int64 // when it opens, in tick time
	trialLimit   int   // how many jobs may run at once, or 0 if the trial is over
	trialRunning int   // how many of the running jobs started after it opened
}

// allowsStart has the results of limiter.allowsStart.
func (c *closing) allowsStart(now int64) (allowed bool, opensAt int64) {
	if now < c.until {
		return false, c.until
	}
	return c.trialLimit == 0 || c.trialRunning < c.trialLimit, 0
}

func (c *closing) jobStarted(at int64) {
	if c.isOnTrial() && at >= c.until {
		c.trialRunning++
	}
}

// jobStopped raises the trial limit after a job of the trial. A job that never reached its worker
// proves nothing, and only frees its permit.
func (c *closing) jobStopped(startedAt int64, undelivered bool) {
	if !c.isOnTrial() || startedAt < c.until {
		return
	}
	c.trialRunning = max(c.trialRunning-1, 0)
	if undelivered {
		return
	}
	c.trialLimit++
	if c.trialLimit > maxTrialLimit {
		c.trialLimit = 0
	}
}

// isOnTrial reports whether a trial is going on, or will begin when the resource opens.
func (c *closing) isOnTrial() bool { return c.trialLimit > 0 }

func (c *closing) isClosedOrOnTrial(now int64) bool { return now < c.until || c.isOnTrial() }

// CloseResource lets no job start that uses a resource, until a tick time. jobStartedAt is when the job
// started that the resource has turned away, or 0 if a person closes it.
//
// If that job started before the resource last opened, its refusal is about the earlier closing.
// Nothing changes then, and the result is false.
func (d *Dispatcher) CloseResource(resource string, until, jobStartedAt int64) bool {
	lim := d.limiters[resource]
	if lim == nil {
		lim = &limiter{name: resource}
		d.configureLimiter(lim)
		d.limiters[resource] = lim
		d.limitSet.addNamespacesOf(resource)
	}
	isOpen := lim.closing.until <= d.tickTime
	if isOpen && jobStartedAt != 0 && jobStartedAt < lim.closing.until {
		return false
	}
	lim.closing = closing{until: max(until, lim.closing.until, d.tickTime), trialLimit: 1}
	if lim.numLanes == 0 { // the lanes that use the resource may not know of the limiter yet
		d.rebindLanes()
	}
	d.updateLimiter(lim)
	return true
}

// StartTimeOf returns the tick time at which a running job started, or 0 if that is not known.
func (d *Dispatcher) StartTimeOf(id uid.Job) int64 {
	if entry := d.jobIndex.Find(id); entry != nil && entry.job != nil && entry.job.lane != nil {
		return entry.job.startedAt
	}
	return 0
}

// OpenResource ends the closing of a resource now, without a trial.
func (d *Dispatcher) OpenResource(resource string) {
	if lim := d.limiters[resource]; lim != nil {
		lim.closing = closing{}
		d.updateLimiter(lim)
	}
}
