package finish

import (
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// flusher writes the ends of attempts for its share of the workflows. It writes one group at a time, each in one
// transaction.
type flusher struct {
	c          *Completer
	wake       chan struct{}
	writeError atomic.Pointer[failedFlush] // nil after a successful flush

	mu                sync.Mutex
	pending           []*item
	pendingBytes      int     // the sum of their sizes
	pendingArrayStart []*item // the start of pending's array, for reuse once pending is empty
}

// push appends items to the next group.
func (f *flusher) push(items []*item) {
	f.mu.Lock()
	oldCap := cap(f.pending)
	for _, it := range items {
		// An end without a caller is always accepted, since nobody would send it again. So is a report of any size
		// if nothing is pending, since it could otherwise never be written.
		hasRoom := len(f.pending) < maxPendingItems && f.pendingBytes+it.size <= maxPendingBytes
		if it.call == nil || len(f.pending) == 0 || hasRoom {
			f.pending = append(f.pending, it)
			f.pendingBytes += it.size
			continue
		}
		it.call.respond(it.index, resend("too many reports are waiting"))
	}
	if cap(f.pending) != oldCap { // append has made a new array; reuse it unless it is huge
		f.pendingArrayStart = f.pending[:0]
		if cap(f.pendingArrayStart) > 4*maxFlushItems {
			f.pendingArrayStart = nil
		}
	}
	f.mu.Unlock()
	pace.Wake(f.wake)
}

// run writes group after group, until the completer stops.
func (f *flusher) run() {
	var group []*item
	var seen fsm.JobMap[bool]
	for {
		select {
		case <-f.wake:
		case <-f.c.stopping:
			// The ends that were pushed before Stop are still written.
			select {
			case <-f.wake:
			default:
				return
			}
		case <-f.c.ctx.Done():
			return
		}
		for {
			group = f.nextGroup(group[:0], &seen)
			if len(group) == 0 {
				break
			}
			f.write(group)
			clear(group) // lets the garbage collector free the results
			if f.c.ctx.Err() != nil {
				return
			}
		}
	}
}

// nextGroup moves the items for the next transaction from pending to group, and drops those whose caller has gone.
// seen is scratch space.
//
// A group has each job at most once. A report that was sent twice stays pending, so that a later transaction finds
// its end already written.
func (f *flusher) nextGroup(group []*item, seen *fsm.JobMap[bool]) []*item {
	seen.Clear()
	f.mu.Lock()
	defer f.mu.Unlock()
	// The loop collects the repeated reports in pending[:repeats]. It has not come to pending[next:] yet.
	next, repeats := 0, 0
	bytesLeft := maxFlushBytes
	for ; next < len(f.pending) && len(group) < maxFlushItems; next++ {
		it := f.pending[next]
		if len(group) > 0 && it.size > bytesLeft {
			break
		}
		f.pendingBytes -= it.size
		if it.call.wasAbandoned() {
			continue
		}
		isInGroup := seen.At(it.lease.Job)
		if *isInGroup {
			f.pending[repeats] = it
			f.pendingBytes += it.size
			repeats++
			continue
		}
		*isInGroup = true
		group = append(group, it)
		bytesLeft -= it.size
	}
	copy(f.pending[next-repeats:next], f.pending[:repeats])
	clear(f.pending[:next-repeats]) // lets the garbage collector free the results
	f.pending = f.pending[next-repeats:]
	if len(f.pending) == 0 {
		f.pending = f.pendingArrayStart[:0]
	}
	return group
}

// write writes a group and responds to its reports. After a transient error it tries again, for as long as somebody
// waits. After any other error it halves the group, until the item that causes it is alone.
func (f *flusher) write(group []*item) {
	c := f.c
	backoff := pace.NewBackoff(50*time.Millisecond, 2*time.Second)
	wasInDoubt := false
	for len(group) > 0 {
		reign, leading := c.cfg.Reign()
		if !leading {
			// Workers send their reports to the next leader, which also finds the unreported ends itself.
			f.askToResend(group, "this node is not the leader")
			return
		}
		finishes := f.applyPolicies(group)
		mark := c.sched.Begin()
		commitsBefore := c.commits.Load()
		flushed, effects, err := f.flush(reign, group, finishes)
		wasInDoubt = wasInDoubt || errors.Is(err, model.ErrDoubt)
		for tries := 0; errors.Is(err, model.ErrDoubt); tries++ {
			// Repeat the very same flush until a COMMIT is confirmed. The turn makes that safe, and nothing else proves that the
			// ends are durable.
			if tries == 0 {
				c.cfg.Logger.Warn("the transaction that records finished attempts may not have committed, retrying it", "reports", len(group), "error", err)
			}
			if !backoff.Sleep(c.ctx.Done()) {
				c.sched.End(mark)
				f.giveUp(group, "not yet durable")
				return
			}
			flushed, effects, err = c.cfg.Store.Flush(c.ctx, reign, finishes)
		}
		f.noteResult(err, commitsBefore)
		switch {
		case err == nil:
			if n := backoff.Tries(); n > 0 {
				c.cfg.Logger.Info("flush succeeded after failures", "reports", len(group), "tries", n+1)
			}
			// If a try in doubt has committed, its effects are lost, and it may have started cascades.
			effects.Cascades = effects.Cascades || wasInDoubt
			effects.Deliveries = effects.Deliveries || wasInDoubt
			f.afterCommit(group, finishes, flushed, &effects, mark)
			return
		case errors.Is(err, takeover.ErrFenced):
			c.sched.End(mark)
			c.sched.Fenced(reign.Epoch)
			f.askToResend(group, "this node is no longer the leader")
			return
		case store.Transient(err):
			c.sched.End(mark)
			if backoff.Tries() == 0 {
				c.cfg.Logger.Warn("flush failed, trying again", "reports", len(group), "error", err)
			}
			if !backoff.Sleep(c.ctx.Done()) {
				f.giveUp(group, "the engine is stopping")
				return
			}
			group = f.withoutAbandoned(group)
		case len(group) > 1:
			// One of the items causes the error. Halve the group to find it.
			c.sched.End(mark)
			half := len(group) / 2
			f.write(group[:half])
			f.write(group[half:])
			return
		default:
			c.sched.End(mark)
			f.handleUnwritable(group[0], err)
			return
		}
	}
}

// applyPolicies applies the retry policy to each item of a group, and returns what has to be written.
func (f *flusher) applyPolicies(group []*item) []model.Finish {
	finishes := make([]model.Finish, len(group))
	now := f.c.cfg.Now()
	for i, it := range group {
		if !it.isDecided {
			if it.end.Ending != model.EndSucceeded { // a success counts even after a cancel (T5)
				it.job.cancelRequested = it.job.cancelRequested || f.c.leased.isCancelRequested(it.lease)
			}
			applyPolicy(&it.finish, it.end, it.job, now, rand.Float64())
		}
		finishes[i] = it.finish
	}
	return finishes
}

// afterCommit tells the scheduler what a flush has changed, responds to the reports, and then passes on the other
// effects.
func (f *flusher) afterCommit(group []*item, finishes []model.Finish, flushed []model.Flushed, effects *model.Effects, mark raftsched.Mark) {
	c := f.c
	ended := make([]fsm.Lease, 0, len(group))
	gone := effects.Gone
	var notSent []fsm.Lease
	for i := range group {
		switch {
		case flushed[i].Err != nil:
			// Nothing of this end was written, so its lease stays valid.
		case finishes[i].Ending == model.EndStored:
			c.leased.resetLosses(group[i].lease) // the round goes on under its lease
		case group[i].lease.ID != 0:
			ended = append(ended, group[i].lease)
			if finishes[i].Ending == model.EndSkipped || group[i].end.ErrorCodes.Has(errcode.NotSent) {
				notSent = append(notSent, group[i].lease)
			}
		case !flushed[i].Stale:
			gone = append(gone, dispatch.JobTurn{Job: group[i].lease.Job, Turn: group[i].lease.Turn})
		}
	}
	c.sched.Done(raftsched.Done{Ended: ended, NotSent: notSent, Ready: tables.MarkNew(effects.Ready), Mark: mark, Gone: gone, Cancelling: effects.Cancelling})
	c.leased.remove(ended)
	c.finished.Add(int64(len(ended) + len(gone)))
	c.cfg.OnFlushed(finishes, flushed)
	for i, it := range group {
		switch {
		case flushed[i].Err != nil:
			f.refuse(it, flushed[i].Err)
		case flushed[i].Stale:
			it.call.respond(it.index, reportStale)
		default:
			it.call.respond(it.index, model.Reported{Verdict: model.Written, Round: flushed[i].Round})
		}
	}
	c.cfg.OnEffects(effects)
}

// refuse responds that a report is invalid. If the item has no caller, it logs the error instead.
func (f *flusher) refuse(it *item, err error) {
	if it.call == nil {
		f.c.cfg.Logger.Error("cannot record how an attempt ended", "job", it.lease.Job.String(), "error", err)
	}
	it.call.respond(it.index, invalid(err.Error()))
}

// handleUnwritable refuses an item that the database does not accept even alone. A worker then sends another report.
// Nobody does that for an end that the scheduler has found, so it is tried once more, as a final failure with a
// fixed error text.
func (f *flusher) handleUnwritable(it *item, err error) {
	f.refuse(it, err)
	if it.call != nil || it.isDecided {
		return
	}
	it.isDecided = true
	it.size = 0
	it.finish.Ending = model.EndFailed
	it.finish.WillRetry = false
	it.finish.Error = errtext.LostAttempt + ", and how it ended could not be recorded"
	it.finish.Result = nil
	it.finish.ErrorCodes = errcode.Lost
	it.finish.Then = nil
	f.push([]*item{it})
}

// withoutAbandoned removes the items whose caller has gone. It changes group in place.
func (f *flusher) withoutAbandoned(group []*item) []*item {
	remaining := group[:0]
	for _, it := range group {
		if !it.call.wasAbandoned() {
			remaining = append(remaining, it)
		}
	}
	return remaining
}

// giveUp drops a group because the engine is stopping, and counts its items for Stop.
func (f *flusher) giveUp(group []*item, why string) {
	f.c.givenUp.Add(int64(len(group)))
	f.askToResend(group, why)
}

func (f *flusher) askToResend(group []*item, why string) {
	for _, it := range group {
		it.call.respond(it.index, resend(why))
	}
}
