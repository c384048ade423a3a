package finish

import (
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// flusher writes the ends of attempts of its share of the workflows, a group in
// a transaction, one transaction at a time.
type flusher struct {
	c    *Completer
	wake chan struct{}

	mu           sync.Mutex
	pending      []*item
	pendingBytes int     // that they keep
	buffer       []*item // where pending begins again when it is empty
}

// push appends items to the next group.
func (f *flusher) push(items []*item) {
	f.mu.Lock()
	oldCap := cap(f.pending)
	for _, it := range items {
		// Only reports can be refused: nobody else would come again. One that is
		// alone is taken, whatever its size.
		if it.call == nil || len(f.pending) == 0 || len(f.pending) < maxPendingItems && f.pendingBytes+it.size <= maxPendingBytes {
			f.pending = append(f.pending, it)
			f.pendingBytes += it.size
			continue
		}
		it.call.respond(it.index, resend("too many reports are waiting"))
	}
	if cap(f.pending) != oldCap { // it has moved; a huge one is not kept
		f.buffer = f.pending[:0]
		if cap(f.buffer) > 4*maxFlushItems {
			f.buffer = nil
		}
	}
	f.mu.Unlock()
	pace.Wake(f.wake)
}

func (f *flusher) run() {
	var group []*item
	var seen fsm.JobMap[bool]
	for {
		select {
		case <-f.wake:
		case <-f.c.stopping:
			// What came before the end is still written.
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
			clear(group) // let go of results
			if f.c.ctx.Err() != nil {
				return
			}
		}
	}
}

// nextGroup takes the next group: each job at most once, so that a report sent
// twice meets its own fact in a later transaction. What nobody waits for any
// more is left out.
func (f *flusher) nextGroup(group []*item, seen *fsm.JobMap[bool]) []*item {
	seen.Clear()
	f.mu.Lock()
	defer f.mu.Unlock()
	next, repeats := 0, 0 // what is behind next stays; before it, the repeats
	bytesLeft := maxFlushBytes
	for ; next < len(f.pending) && len(group) < maxFlushItems; next++ {
		it := f.pending[next]
		if len(group) > 0 && it.size > bytesLeft {
			break
		}
		f.pendingBytes -= it.size
		if it.call.hasNoCaller() {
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
	clear(f.pending[:next-repeats]) // let go of results
	f.pending = f.pending[next-repeats:]
	if len(f.pending) == 0 {
		f.pending = f.buffer[:0]
	}
	return group
}

// write writes a group until its fate is known or nobody waits for it.
func (f *flusher) write(group []*item) {
	c := f.c
	backoff := pace.NewBackoff(50*time.Millisecond, 2*time.Second)
	wasInDoubt := false
	for len(group) > 0 {
		reign, leading := c.cfg.Reign()
		if !leading {
			// Reports are sent again; what the scheduler found, the next reign
			// finds anew.
			f.askToResend(group, "this node is not the leader")
			return
		}
		finishes := f.applyPolicies(group)
		mark := c.sched.Begin()
		flushed, effects, err := f.flush(reign, group, finishes)
		wasInDoubt = wasInDoubt || errors.Is(err, model.ErrDoubt)
		for tries := 0; errors.Is(err, model.ErrDoubt); tries++ {
			// The very same flush, until a COMMIT answers: the turn makes it
			// idempotent, and only a later COMMIT proves the earlier one.
			if tries == 0 {
				c.cfg.Logger.Warn("flush may or may not have succeeded, repeating it", "reports", len(group), "error", err)
			}
			if !backoff.Sleep(c.ctx.Done()) {
				c.sched.End(mark)
				f.giveUp(group, "not yet durable")
				return
			}
			flushed, effects, err = c.cfg.Store.Flush(c.ctx, reign, finishes)
		}
		switch {
		case err == nil:
			if n := backoff.Tries(); n > 0 {
				c.cfg.Logger.Info("flush succeeded after failures", "reports", len(group), "tries", n+1)
			}
			// What a try in doubt had written is not told again.
			effects.Cascades = effects.Cascades || wasInDoubt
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
			// One of them is at fault: halves find it.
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

// applyPolicies applies the policies of a group.
func (f *flusher) applyPolicies(group []*item) []model.Finish {
	finishes := make([]model.Finish, len(group))
	now := f.c.cfg.Now()
	for i, it := range group {
		if !it.isDecided {
			if it.end.Ending != model.EndSucceeded { // else nobody asks
				it.job.cancelRequested = it.job.cancelRequested || f.c.leased.isCancelRequested(it.lease)
			}
			applyPolicy(&it.finish, it.end, it.job, now, rand.Float64())
		}
		finishes[i] = it.finish
	}
	return finishes
}

// afterCommit hands on what a committed flush changed, and then answers.
func (f *flusher) afterCommit(group []*item, finishes []model.Finish, flushed []model.Flushed, effects *model.Effects, mark raftsched.Mark) {
	c := f.c
	ended := make([]fsm.Lease, 0, len(group))
	gone := effects.Gone
	for i := range group {
		switch {
		case flushed[i].Err != nil:
			// Nothing was written of it; the lease stands.
		case finishes[i].Ending == model.EndStored:
			// The round goes on under its lease.
		case group[i].lease.ID != 0:
			ended = append(ended, group[i].lease)
		case !flushed[i].Stale:
			gone = append(gone, dispatch.JobTurn{Job: group[i].lease.Job, Turn: group[i].lease.Turn})
		}
	}
	c.sched.Done(raftsched.Done{Ended: ended, Ready: tables.MarkNew(effects.Ready), Mark: mark, Gone: gone})
	c.leased.remove(ended)
	c.finished.Add(int64(len(ended) + len(gone)))
	c.cfg.Written(finishes, flushed)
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
	c.cfg.Effects(effects)
}

// refuse answers a report that is itself at fault.
func (f *flusher) refuse(it *item, err error) {
	if it.call == nil {
		f.c.cfg.Logger.Error("cannot record how an attempt ended", "job", it.lease.Job.String(), "error", err)
	}
	it.call.respond(it.index, invalid(err.Error()))
}

// handleUnwritable ends the way of an item that no transaction takes. A worker is told,
// and sends another report. What the scheduler found must come to an end all
// the same: it is tried as a failure without any text, once.
func (f *flusher) handleUnwritable(it *item, err error) {
	f.refuse(it, err)
	if it.call != nil || it.isDecided {
		return
	}
	it.isDecided = true
	it.size = 0
	it.finish.Ending, it.finish.WillRetry, it.finish.Error, it.finish.Result, it.finish.Then = model.EndFailed, false, "the attempt was lost, and how it ended could not be recorded", nil, nil
	f.push([]*item{it})
}

// withoutAbandoned keeps the items somebody waits for.
func (f *flusher) withoutAbandoned(group []*item) []*item {
	kept := group[:0]
	for _, it := range group {
		if !it.call.hasNoCaller() {
			kept = append(kept, it)
		}
	}
	return kept
}

// giveUp a group, for the engine stops.
func (f *flusher) giveUp(group []*item, why string) {
	f.c.givenUp.Add(int64(len(group)))
	f.askToResend(group, why)
}

func (f *flusher) askToResend(group []*item, why string) {
	for _, it := range group {
		it.call.respond(it.index, resend(why))
	}
}
