package dispatch

import (
	"container/heap"
	"strings"

	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// smoothBurst is how many microseconds ahead of an even pace jobs may start, since grants come in groups.
const smoothBurst = 100_000

// mailServerPrefix begins the names of the resources that stand for mail servers.
const mailServerPrefix = "smtp/"

// rateLimit lets at most rate jobs start in any span of per microseconds of tick time.
//
// Tick time is not exact. To stay below the rate anyway, a start is dated with the latest time that
// it can be, and the starts are counted as of the earliest.
type rateLimit struct {
	rate, per     int64      // a rate of 0 means any number
	smooth        bool       // the starts are spread evenly
	starts        fsm.Window // the recent starts
	firstStart    int64      // the first start that this dispatcher has counted, or 0; earlier jobs may not be in starts
	spareStarts   int64      // how many more may start without counting the recent ones again
	nextEvenStart int64      // when the next job would start at an even pace
	pendingNumber int        // its last record in Dispatcher.pendingStarts, counted from 1; may be stale
	timerAt       int64      // when its limiter is updated next; timers for other times are stale
	unsaved       bool       // its limiter is in Dispatcher.unsavedLimiters
}

// allowsStart has the results of limiter.allowsStart.
func (r *rateLimit) allowsStart(now int64) (allowed bool, opensAt int64) {
	if r.rate == 0 {
		return true, 0
	}
	opensAt = now
	if r.spareStarts <= 0 {
		opensAt = r.starts.Next(now, r.rate, r.per)
		r.spareStarts = max(0, r.rate-r.starts.Count(now, r.per))
	}
	if r.smooth {
		opensAt = max(opensAt, r.nextEvenStart-smoothBurst)
	}
	if opensAt > now {
		return false, opensAt
	}
	return true, 0
}

// setRate gives a limiter the rate of a limit. If it had none so far, it gets the earlier starts of its resource.
func (d *Dispatcher) setRate(lim *limiter, limit Limit) {
	getsFirstRate := limit.Rate > 0 && lim.rate == 0
	lim.rate = max(0, int64(limit.Rate))
	lim.per = limit.Per
	lim.smooth = limit.Smooth
	lim.spareStarts = 0
	if getsFirstRate {
		lim.firstStart = 0
	}
	if !getsFirstRate || d.loggedStarts == nil {
		return
	}
	lim.starts = d.loggedStarts(lim.name)
	d.lostStarts.addTo(&lim.starts, lim.name, limit)
	if lim.starts.Last() > 0 {
		d.noteUnsaved(lim) // an earlier leader may not have saved them
	}
}

// countStartInRate counts a job that starts now in a limiter's rate, and notes the start for the log.
func (d *Dispatcher) countStartInRate(lim *limiter) {
	if lim.rate == 0 {
		return
	}
	at := d.tickTime + d.tickUncertainty
	alreadyCounted := lim.starts.Last() == at || lim.starts.Counts(d.tickTime)
	lim.starts.Add(at, 1, lim.per)
	lim.spareStarts--
	if lim.firstStart == 0 {
		lim.firstStart = at
	}
	if lim.smooth {
		lim.nextEvenStart = max(lim.nextEvenStart, d.tickTime) + lim.per/lim.rate
	}
	// Starts of one resource at the same time share one record.
	if i := lim.pendingNumber - 1; i >= 0 && i < len(d.pendingStarts) {
		if record := &d.pendingStarts[i]; record.At == at && record.Resource == lim.name && record.N > 0 {
			record.N++
			return
		}
	}
	d.pendingStarts = append(d.pendingStarts, fsm.Starts{Resource: lim.name, Per: lim.per, At: at, N: 1})
	lim.pendingNumber = len(d.pendingStarts)
	d.noteUnsaved(lim)
	if !alreadyCounted {
		d.countedResources++
	}
}

// refundStart notes that a job never reached its worker, and takes its start out of the rates.
func (d *Dispatcher) refundStart(j *job) {
	j.undelivered = true
	if j.lane == nil {
		return
	}
	for _, lim := range j.lane.limiters {
		if lim.rate > 0 && lim.starts.Back(j.startedAt) {
			d.pendingStarts = append(d.pendingStarts, fsm.Starts{Resource: lim.name, Per: lim.per, At: j.startedAt, N: -1})
		}
	}
}

// RefundEmail takes the start of a leased job out of the rates of its mail servers, because it has sent nothing. Otherwise
// a held campaign would use up a quota that other email needs. Call it once, right before the job ends.
func (d *Dispatcher) RefundEmail(id uid.Job) {
	entry, _ := d.jobIndex.Get(id)
	j := entry.job
	if j == nil || j.lane == nil {
		return
	}
	for _, lim := range j.lane.limiters {
		isCounted := lim.rate > 0 && lim.firstStart > 0 && j.startedAt >= lim.firstStart && j.startedAt+lim.per > d.tickTime
		if !isCounted || !strings.HasPrefix(lim.name, mailServerPrefix) {
			continue
		}
		if lim.smooth && lim.starts.Last() == j.startedAt {
			lim.nextEvenStart -= lim.per / lim.rate
		}
		if at, found := lim.starts.RunOf(j.startedAt); found && lim.starts.Back(at) {
			d.pendingStarts = append(d.pendingStarts, fsm.Starts{Resource: lim.name, Per: lim.per, At: at, N: -1})
			d.noteUnsaved(lim)
		}
	}
}

// SetLoggedStarts sets the function that returns the starts of a resource that the log has counted.
// Call it before SetLimits.
func (d *Dispatcher) SetLoggedStarts(loggedStarts func(resource string) fsm.Window) {
	d.loggedStarts = loggedStarts
}

// TakeStarts returns the starts for the next entry of the log, and forgets them.
func (d *Dispatcher) TakeStarts() []fsm.Starts {
	starts := d.pendingStarts
	d.pendingStarts = nil
	return starts
}

// HasStarts reports whether there are starts for the next entry of the log.
func (d *Dispatcher) HasStarts() bool { return len(d.pendingStarts) > 0 }

// Tick sets the tick time, by which rates, closings and shares go. Unlike the database's clock,
// it never goes backwards. The true time is between now and now+maxError.
func (d *Dispatcher) Tick(now, maxError int64) {
	d.tickTime = max(d.tickTime, now)
	d.tickUncertainty = maxError
	for len(d.limiterTimers) > 0 && d.limiterTimers[0].at <= d.tickTime {
		timer := heap.Pop(&d.limiterTimers).(limiterTimer)
		lim := timer.limiter
		if lim.timerAt != timer.at {
			continue // a later call of setLimiterTimer has replaced it
		}
		lim.timerAt = 0
		d.updateLimiter(lim)
		d.forgetLimiterIfUnused(lim)
	}
}

// setLimiterTimer has a limiter updated at a tick time. It replaces the limiter's earlier timer.
func (d *Dispatcher) setLimiterTimer(lim *limiter, at int64) {
	if lim.timerAt != at {
		lim.timerAt = at
		heap.Push(&d.limiterTimers, limiterTimer{at: at, limiter: lim})
	}
}

// limiterTimer is a tick time at which a limiter may open, or can be forgotten.
type limiterTimer struct {
	at      int64
	limiter *limiter
}

// limiterTimers implements heap.Interface, with the earliest timer first.
type limiterTimers []limiterTimer

func (h limiterTimers) Len() int           { return len(h) }
func (h limiterTimers) Less(i, j int) bool { return h[i].at < h[j].at }
func (h limiterTimers) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *limiterTimers) Push(x any)        { *h = append(*h, x.(limiterTimer)) }
func (h *limiterTimers) Pop() any {
	last := len(*h) - 1
	timer := (*h)[last]
	(*h)[last] = limiterTimer{}
	*h = (*h)[:last]
	return timer
}
