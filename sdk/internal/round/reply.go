package round

import (
	"slices"
	"strconv"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// What a sender was told stands: later rounds have to reject the messages that the flow has rejected, and no others.

// receive notes that the function reads the message of a call.
func (r *Round) receive(c *Call) {
	r.received, r.hasReplied = c, false
	if r.isBoundBy(c) && r.hasRejected(c) && flow.RejectionsStand.Applies() {
		r.owedRejection = c
	}
}

// isBoundBy reports whether the function has to repeat the reply to the message of a call.
func (r *Round) isBoundBy(c *Call) bool {
	if r.undoing || !c.GetReplied() || !r.state.GetKeepsNotes() {
		return false
	}
	_, unbound := slices.BinarySearch(r.state.GetUnbound(), c.GetPlace())
	return !unbound
}

func (r *Round) hasRejected(c *Call) bool {
	_, rejected := slices.BinarySearch(r.state.GetRejected(), c.GetPlace())
	return rejected
}

// awaitsStoredReply reports whether the flow has replied to the last message, and the function has not come to that yet.
func (r *Round) awaitsStoredReply() bool {
	return r.received != nil && !r.hasReplied && r.isBoundBy(r.received)
}

// Reply answers the message that was received last, once.
func (r *Round) Reply(encode func() ([]byte, error), rejection error) {
	r.enter()
	c := r.received
	if c == nil {
		r.ExitStuck("Reply was called before the flow had received a message")
	}
	if r.hasReplied {
		return
	}
	r.checkReply(c, rejection != nil)
	r.hasReplied, r.owedRejection = true, nil
	if c.GetReplied() {
		return
	}
	reply := &heddlev1.Reply{Message: c.GetMessage()}
	if r.state.GetKeepsNotes() {
		reply.Calls = int32(len(r.calls))
	}
	var err error
	if rejection != nil {
		reply.Error = errorText(rejection, "rejected")
	} else if reply.Value, err = encode(); err != nil {
		r.ExitStuck("the reply to %q cannot be encoded: %v", c.GetName(), err)
	} else if len(reply.Value) > r.MaxBodyBytes() {
		reply.Value = attempt.LostResult("the reply has " + strconv.Itoa(len(reply.Value)) + " bytes, which is more than the engine allows")
	}
	r.mayAct()
	r.goOn()
	c.edit().Replied = true
	r.out.replies, r.out.bytes = append(r.out.replies, reply), r.out.bytes+len(reply.Value)
}

// checkReply ends the function if its reply reverses what the flow has decided about the message of a call.
// A message without a reply counts as accepted once the flow has gone on to further calls.
func (r *Round) checkReply(c *Call, rejects bool) {
	const cure = "keep the old check for such messages, with f.Since after the Receive"
	switch {
	case r.undoing:
	case r.owedRejection != nil && !rejects:
		r.ExitStuck("the flow has rejected the message of the call %q, but its code now accepts it; %s", c.GetName(), cure)
	case !rejects || !flow.AcceptancesStand.Applies():
	case r.isBoundBy(c) && !r.hasRejected(c):
		r.ExitStuck("the flow has accepted the message of the call %q, but its code now rejects it; %s", c.GetName(), cure)
	case !c.GetReplied() && r.at.hasWorkAhead():
		r.ExitStuck("the flow has gone on to %q after the message of the call %q, but its code now rejects that message; %s", r.nextAhead(), c.GetName(), cure)
	}
}
