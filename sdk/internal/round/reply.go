package round

import (
	"slices"
	"strconv"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// A reply cannot be taken back, because the sender has acted on it. So later rounds have to reject the messages
// that the flow has rejected, and no others.

// noteMessageRead records that the function reads the message of a call. The next Reply is for that message.
func (r *Round) noteMessageRead(c *Call) {
	r.lastReceive = c
	r.hasReplied = false
	if r.mustRepeatReply(c) && r.hasRejected(c) && flow.RejectionsStand.Applies() {
		r.owedRejection = c
	}
}

// mustRepeatReply reports whether an earlier round has replied to the message of a call, and this one has to decide the same way.
// The engine lists as unbound the replies that no longer count, because the flow was retried from a call before them.
func (r *Round) mustRepeatReply(c *Call) bool {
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

// hasStoredReplyAhead reports whether the flow has replied to the last message, and the function has not come to that yet.
func (r *Round) hasStoredReplyAhead() bool {
	return r.lastReceive != nil && !r.hasReplied && r.mustRepeatReply(r.lastReceive)
}

// Reply replies to the message that was received last: with rejection if that is not nil, and otherwise with
// the value that encode returns. Only the first reply to a message counts.
func (r *Round) Reply(encode func() ([]byte, error), rejection error) {
	r.checkCaller()
	c := r.lastReceive
	if c == nil {
		r.ExitStuck("Reply was called before the flow had received a message")
	}
	if r.hasReplied {
		return
	}
	r.checkReply(c, rejection != nil)
	r.hasReplied = true
	r.owedRejection = nil
	if c.GetReplied() {
		return
	}
	reply := &heddlev1.Reply{Message: c.GetMessage()}
	if r.state.GetKeepsNotes() {
		reply.Calls = int32(len(r.calls))
	}
	if rejection != nil {
		reply.Error = errorText(rejection, "rejected")
	} else {
		reply.Value = r.encodeReply(c, encode)
	}
	r.exitIfPanicking()
	r.beginNewAction()
	c.edit().Replied = true
	r.pending.replies = append(r.pending.replies, reply)
	r.pending.bytes += len(reply.Value)
}

// encodeReply returns the value of a reply. If that is too large, it returns a value that says so.
func (r *Round) encodeReply(c *Call, encode func() ([]byte, error)) []byte {
	value, err := encode()
	if err != nil {
		r.ExitStuck("the reply to %q cannot be encoded: %v", c.GetName(), err)
	}
	if size := r.StoredBytes(value); size > r.MaxBodyBytes() {
		return attempt.LostResult("the reply has " + strconv.Itoa(size) + " bytes, which is more than the engine allows")
	}
	return value
}

// checkReply makes the flow stuck if a reply reverses what the flow has decided about the message of a call.
// A message without a reply counts as accepted once the flow has gone on to further calls.
func (r *Round) checkReply(c *Call, rejects bool) {
	const advice = "keep the old check for such messages, with f.Since after the Receive"
	switch {
	case r.undoing:
	case r.owedRejection != nil && !rejects:
		r.ExitStuck("the flow has rejected the message of the call %q, but its code now accepts it; %s", c.GetName(), advice)
	case !rejects || !flow.AcceptancesStand.Applies():
	case r.mustRepeatReply(c) && !r.hasRejected(c):
		r.ExitStuck("the flow has accepted the message of the call %q, but its code now rejects it; %s", c.GetName(), advice)
	case !c.GetReplied() && r.position.hasWorkAhead():
		r.ExitStuck("the flow has gone on to %q after the message of the call %q, but its code now rejects that message; %s", r.nextAhead(), c.GetName(), advice)
	}
}
