package round

import (
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/ability"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// A flow that has gone on after a failure must see the same error in every later round. An older worker
// sees no codes, although the engine may have stored some. So a call notes whether its codes were known.

// markUsed notes that the flow has cancelled the call, or has gone on after its failure.
func (c *Call) markUsed() {
	c.edit().Used = true
	if c.round.enginesHave(ability.Together) {
		c.round.editNotes(c, func(n *heddlev1.CallNotes) { n.KnowsErrorCodes = true })
	}
}

// VisibleCodes takes the stored codes of the call's error, or of one of its members, and returns those that the function may see.
func (c *Call) VisibleCodes(stored []string) errcode.Set {
	visible := c.round.enginesHave(ability.Together)
	if c.GetUsed() {
		visible = c.GetNotes().GetKnowsErrorCodes()
	}
	if !visible {
		return ""
	}
	return errcode.SetOf(stored)
}

// codesToStore returns the codes of the error of a call, or of the rejection of its message. If the engines
// would lose a code of the application, the flow is stuck.
func (r *Round) codesToStore(c *Call, err error) []string {
	codes := attempt.CodesOf(err)
	if r.enginesHave(ability.Together) {
		return codes.List()
	}
	if own := codes.OfApplication(); len(own) > 0 {
		r.ExitStuck("the error %q of the call %q needs engines that support heddle.NewError; upgrade all engines in the cluster", own[0], c.GetName())
	}
	return nil
}

// NoteFoundTimeout records that errors.Is has found ErrTimeout in the error of the call. With an older SDK, the same code
// would not, so the engine then keeps the flow from such workers. Any goroutine may call it.
func (c *Call) NoteFoundTimeout() {
	c.foundTimeout.Store(true)
	c.round.foundTimeout.Store(true)
}

// noteFoundTimeouts puts what NoteFoundTimeout has recorded into the notes of the calls.
func (r *Round) noteFoundTimeouts() {
	if !r.foundTimeout.Swap(false) {
		return
	}
	for _, c := range r.calls {
		if c.foundTimeout.Load() && !c.GetNotes().GetFoundTimeout() {
			r.editNotes(c, func(n *heddlev1.CallNotes) { n.FoundTimeout = true })
		}
	}
}
