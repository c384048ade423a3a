package drawn

import (
	"context"
	"maps"
	"slices"
	"strings"

	heddle "github.com/heddle-io/heddle/sdk"
)

// told carries the work of a Tell to the listener, which is a flow outside the run.
var told = heddle.NewSignal[task]("told")

// secondHalf ends the effect of the second message that a statement tells.
const secondHalf = " second half"

// sendings is the part of the ledger about Tell and Detach. All of its maps go by effect.
type sendings struct {
	// allowed has what a round has come to that need not have known of a cancel.
	allowed map[string]bool
	// confirmed has what a flow was told has been delivered, and arrived what the other run has got.
	confirmed, arrived map[string]bool
}

func newSendings() sendings {
	return sendings{allowed: map[string]bool{}, confirmed: map[string]bool{}, arrived: map[string]bool{}}
}

// Both kinds are named "recipient", by which a stage finds their runs.
func (c *Case) listener() heddle.FlowKind[heddle.None, heddle.None] {
	return heddle.NewFlowKind[heddle.None, heddle.None](c.prefix+"recipient", c.options())
}

func (c *Case) detached() heddle.Kind[task, heddle.None] {
	return heddle.NewKind[task, heddle.None](c.prefix+"recipient", c.options())
}

// registerRecipients registers the runs that get what the flow sends. The listener ends after three messages, so that some meet its end.
func (c *Case) registerRecipients(w heddle.Registry) {
	c.detached().Do(w, c.arrive)
	c.listener().Do(w, func(f *heddle.Flow, _ heddle.None) (err error) {
		for i := 0; i < 3 && err == nil; i++ {
			work := told.Receive(f)
			err = heddle.DoStep(f, "note", func(ctx context.Context) error { return c.arrive(ctx, work) })
		}
		return err
	})
}

// send detaches a child, or tells two messages. Of the statements that tell, every second one does not wait.
func (r *round) send(s *statement, turn string) (err error) {
	first := task{Effect: r.effectOf(s.id, turn), IsSent: true}
	second := task{Effect: first.Effect + secondHalf, IsSent: true}
	r.promiseUndo(s, turn)
	if !r.afterCancel {
		r.noteSending(r.c.sendings.allowed, first)
	}
	if s.op == opDetach {
		_, err = r.c.detached().Detach(r.f, first, heddle.JobOptions{Name: s.name + turn})
	} else {
		listener := r.c.listener().Job(heddle.None{}, heddle.JobOptions{Unique: r.c.prefix + "listener"})
		delivery := told.TellOrStart(r.f, listener, first, heddle.TellOptions{Name: s.name + turn})
		told.TellOrStart(r.f, listener, second, heddle.TellOptions{Name: s.name + turn + secondHalf})
		if s.id%2 == 0 {
			return nil
		}
		_, err = delivery.Get()
	}
	if err == nil {
		r.noteSending(r.c.sendings.confirmed, first)
	}
	return err
}

func (r *round) noteSending(set map[string]bool, work task) {
	if !r.dry {
		defer r.c.lock()()
		set[work.Effect] = true
	}
}

// arrive enters work that another run has got. If it arrives twice, it has two keys.
func (c *Case) arrive(ctx context.Context, work task) error {
	c.mu.Lock()
	first, isSecond := strings.CutSuffix(work.Effect, secondHalf)
	switch {
	case !c.sendings.allowed[first]:
		c.fault("%q was sent after the cancel", work.Effect)
	case isSecond && !c.sendings.arrived[first]:
		c.fault("%q has overtaken the first half", work.Effect)
	}
	c.sendings.arrived[work.Effect] = true
	c.mu.Unlock()
	return c.record(work, heddle.IdempotencyKey(ctx), nil)
}

// checkSendings: what was confirmed to its sender has arrived.
func (c *Case) checkSendings() {
	for _, effect := range slices.Sorted(maps.Keys(c.sendings.confirmed)) {
		if !c.sendings.arrived[effect] {
			c.fault("%q was confirmed, and has not arrived", effect)
		}
	}
}
