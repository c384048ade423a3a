package lead

import (
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/raftsched"
)

// afterTx ends the read mark of a transaction. If err is nil, it also passes on the transaction's effects, first to
// the scheduler.
func (l *Leader) afterTx(mark raftsched.Mark, eff *model.Effects, err error) {
	if err != nil {
		l.node.End(mark)
		return
	}
	l.node.Done(raftsched.Done{Ready: eff.Ready, Mark: mark, Gone: eff.Gone, Cancelling: eff.Cancelling})
	l.ApplyEffects(eff)
}

// ApplyEffects passes the effects of a committed transaction to the workers, the watchers and the background work. The
// caller has already given eff.Ready, eff.Gone and eff.Cancelling to the scheduler.
func (l *Leader) ApplyEffects(eff *model.Effects) {
	if len(eff.Lanes) > 0 {
		l.node.Hint(eff.Lanes)
	}
	if len(eff.CancelRequests) > 0 {
		l.cfg.Completer.NoteCancelRequests(eff.CancelRequests)
		l.node.Tell(eff.CancelRequests)
	}
	for _, id := range eff.Resumed {
		l.node.SetWorkflowPaused(id, false)
	}
	if len(eff.Replies) > 0 { // before Notify, which would make their senders read the database
		l.cfg.Watchers.DeliverReplies(eff.Replies)
	}
	if len(eff.Touched)+len(eff.Ended) > 0 {
		l.cfg.Watchers.Notify(eff.Touched, eff.Ended)
	}
	l.ends.Note(eff)
	l.targets.NoteEffects(eff)
	l.awaitedRuns.noteEnded(eff.Ended)
	if eff.Deliveries {
		pace.Wake(l.wakes.outbox)
	}
	if eff.Cascades {
		pace.Wake(l.wakes.cascades)
	}
	l.wakes.noteExpiryOf(eff.Ready)
	l.wakes.noteExpiry(eff.FirstTimerAt)
	l.newWaits.add(eff)
}
