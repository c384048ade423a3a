package worker

import (
	"slices"
	"strings"
	"time"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/round"
)

// A job needs a slot, and so does a step. The rest of a round needs none: it may be the reply that somebody waits for, or the
// cancel that would free a slot. So a worker polls for rounds separately, and a round takes a slot at its first step.
//
// A step does not wait for the slots that polls have reserved. A job may therefore arrive when none is free.
//
// Steps that wait get free slots first. But a backlog of them must not keep out all jobs, so while jobs hold less than
// half of the slots, a free one is offered to them.

const (
	// minRounds is how many rounds a worker takes at once if it has fewer slots.
	minRounds = 100
	// If all slots are taken and no step has got one for stalledAfter, the worker takes up to stalledRounds more. Otherwise rounds
	// that wait for a slot would keep out those that need none. While steps move, their backlog stays with the engine, which shares it fairly.
	stalledAfter  = time.Second
	stalledRounds = 1000
	// jobPatience is how long a job waits for a slot before it is given back.
	jobPatience = time.Second
	// offerTime is how long a slot is kept free for a job. If none comes, the poll stays open, and no further slot is offered.
	offerTime = 250 * time.Millisecond
	// A step waits for stepPatience, plus patiencePerWaiter for each one that is waiting already. Then its flow gets a new round,
	// which sees a cancel, and may go to another worker.
	stepPatience      = 3 * time.Second
	patiencePerWaiter = 10 * time.Millisecond
)

// slots counts the slots of a worker. The worker's mutex guards it.
type slots struct {
	used, usedByJobs int
	// offer is the timer that ends the offer of a slot to jobs, or nil.
	offer *time.Timer
	// line has the jobs that wait for a slot, and then the rounds by their priority.
	line []*job
	// rounds counts the rounds that are running, with or without a slot.
	rounds int
	// lastStepAt is when a round has last got a slot.
	lastStepAt time.Time
}

// offered returns how many free slots only a job may take.
func (s *slots) offered() int {
	if s.offer != nil {
		return 1
	}
	return 0
}

func isRoundKind(kind string) bool { return strings.HasPrefix(kind, flow.Prefix) }

func (j *job) isRound() bool { return isRoundKind(j.Lease.GetKind()) }

// roomFor returns how many more leases of a sort the worker can take. If none, wait is the time until that changes
// by itself, or zero. The caller holds w.mu.
func (w *worker) roomFor(only heddlev1.PollFor, now time.Time) (freeLeases int, wait time.Duration) {
	switch only {
	case heddlev1.PollFor_POLL_FOR_UNSPECIFIED:
		return w.cfg.Slots - w.runningHandlers, 0
	case heddlev1.PollFor_POLL_FOR_JOBS:
		return max(w.cfg.Slots-w.slots.used-len(w.slots.line), w.slots.offered()), 0
	}
	freeLeases = max(w.cfg.Slots, minRounds) - w.slots.rounds
	if freeLeases > 0 || w.hasSlotForStep() {
		return freeLeases, 0
	}
	if wait := w.slots.lastStepAt.Add(stalledAfter).Sub(now); wait > 0 {
		return 0, wait
	}
	return min(freeLeases+stalledRounds, minRounds), 0
}

// admit counts new leases, and starts those that need not wait for a slot. The caller holds w.mu.
func (w *worker) admit(jobs []*job, now time.Time) {
	w.runningHandlers += len(jobs)
	w.startJobs(slices.DeleteFunc(jobs, func(j *job) (mustWait bool) {
		switch {
		case j.isRound():
			w.slots.rounds++
		case w.slots.used < w.cfg.Slots:
			w.giveSlot(j, now)
		default:
			w.joinLine(j, jobPatience)
			return true
		}
		return false
	}))
	w.passSlotsOn()
}

// giveSlot lets a job or a round have a free slot. The caller holds w.mu.
func (w *worker) giveSlot(j *job, now time.Time) {
	defer w.wakeCollectedIfFull()
	w.slots.used++
	j.gotSlot = true
	if !j.isRound() {
		w.slots.usedByJobs++
		w.collecting.add(j)
		w.collecting.lastStart[j.Lease.GetKind()] = now
		w.endOffer()
		j.startTimeLimits(now)
		return
	}
	w.slots.lastStepAt = now
	if !w.hasSlotForStep() {
		w.wakePolls() // so that the poll loop notices if the steps stall
	}
}

// joinLine lets a job or a round wait for a slot, for a limited time. The caller holds w.mu.
func (w *worker) joinLine(j *job, patience time.Duration) {
	rank := func(j *job) int32 {
		if !j.isRound() {
			return -1
		}
		return j.Lease.GetPriority()
	}
	at := len(w.slots.line)
	for at > 0 && rank(w.slots.line[at-1]) > rank(j) {
		at--
	}
	w.slots.line = slices.Insert(w.slots.line, at, j)
	j.impatience = time.AfterFunc(patience, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.leaveLine(j)
	})
}

// leaveLine ends the wait of a job or a round, if it is still in the line. A job without a slot is given back. The caller holds w.mu.
func (w *worker) leaveLine(j *job) {
	at := slices.Index(w.slots.line, j)
	if at < 0 {
		return
	}
	w.slots.line = slices.Delete(w.slots.line, at, at+1)
	j.impatience.Stop()
	switch {
	case j.isRound():
		close(j.waitIsOver)
	case j.gotSlot:
		w.startJobs([]*job{j})
	default:
		w.giveBack(j, "flow steps are using all of the worker's slots", false)
		w.wakePolls()
	}
}

// emptyLine ends all waits for slots. The caller holds w.mu.
func (w *worker) emptyLine() {
	for _, j := range slices.Clone(w.slots.line) {
		w.leaveLine(j)
	}
}

// freeSlot takes back what admit and giveSlot have counted, and passes the slot on to the first in the line. The caller holds w.mu.
func (w *worker) freeSlot(j *job) {
	if j.isRound() {
		w.slots.rounds--
	}
	if !j.gotSlot {
		return
	}
	w.slots.used--
	if !j.isRound() {
		w.slots.usedByJobs--
		w.collecting.remove(j)
	}
	if w.mustOfferSlot() {
		w.offerSlot()
	}
	w.passSlotsOn()
}

// mustOfferSlot reports whether the steps in the line would keep the worker from asking for jobs. The caller holds w.mu.
func (w *worker) mustOfferSlot() bool {
	s := &w.slots
	if len(s.line) == 0 || !s.line[0].isRound() || s.offer != nil || s.usedByJobs >= w.cfg.Slots/2 || w.session == nil {
		return false
	}
	for _, p := range w.session.polls {
		if p.only == heddlev1.PollFor_POLL_FOR_JOBS {
			return false
		}
	}
	return slices.Contains(w.session.pollsFor, heddlev1.PollFor_POLL_FOR_JOBS)
}

// offerSlot keeps a free slot for a job, for a short time. The caller holds w.mu.
func (w *worker) offerSlot() {
	var offer *time.Timer
	offer = time.AfterFunc(offerTime, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.slots.offer == offer {
			w.endOffer()
			w.passSlotsOn()
		}
	})
	w.slots.offer = offer
	w.wakePolls()
}

// endOffer lets steps have the slot that was offered to jobs, if there is one. The caller holds w.mu.
func (w *worker) endOffer() {
	if w.slots.offer != nil {
		w.slots.offer.Stop()
		w.slots.offer = nil
	}
}

// hasSlotForStep reports whether a slot is free, and not offered to jobs. The caller holds w.mu.
func (w *worker) hasSlotForStep() bool { return w.slots.used+w.slots.offered() < w.cfg.Slots }

// passSlotsOn gives the free slots to the first in the line. The caller holds w.mu.
func (w *worker) passSlotsOn() {
	for len(w.slots.line) > 0 && w.hasSlotForStep() {
		next := w.slots.line[0]
		if next.running && next.Cause() == nil {
			w.giveSlot(next, time.Now())
		}
		w.leaveLine(next)
	}
}

var _ round.SlotBackend = (*job)(nil)

// TakeSlot implements round.SlotBackend.
func (j *job) TakeSlot() bool {
	w := j.session.w
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.takeFreeSlot(j)
}

// takeFreeSlot is TakeSlot for a caller that holds w.mu.
func (w *worker) takeFreeSlot(j *job) bool {
	if !j.gotSlot && j.running && w.hasSlotForStep() {
		w.giveSlot(j, time.Now())
	}
	return j.gotSlot
}

// AwaitSlot implements round.SlotBackend.
func (j *job) AwaitSlot() bool {
	w := j.session.w
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.takeFreeSlot(j) || w.stopping {
		return j.gotSlot
	}
	j.waitIsOver = make(chan struct{})
	w.joinLine(j, stepPatience+patiencePerWaiter*time.Duration(len(w.slots.line)))
	w.mu.Unlock()
	select {
	case <-j.waitIsOver:
	case <-j.Done():
	}
	w.mu.Lock()
	w.leaveLine(j)
	return j.gotSlot
}
