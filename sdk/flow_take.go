package heddle

import (
	"maps"
	"time"

	"github.com/heddle-io/heddle/sdk/internal/round"
)

// Message is a message returned by [Signal.Take], which the flow can reply to later. Like a [Future], it is valid only
// during the current replay, so keep it in a local variable of the flow function.
type Message[T any] struct {
	Value T
	// Sent is when the message reached the mailbox, by the engine's clock.
	Sent time.Time
	// Headers come from the sender's propagators and message middleware. The map is nil if there are none.
	Headers map[string]string

	call *round.Call
}

// Take is like [Signal.Receive], but lets the flow reply, even after it has received other messages. A sender that
// requested a reply waits until the flow calls [Message.Reply]. If the flow finishes or continues as new without
// replying, the sender gets [ErrNoResult].
//
//go:noinline
func (s Signal[T]) Take(f *Flow) *Message[T] {
	m, _ := takeMessage[T](f, untypedSignal(s), nil)
	return m
}

// TakeWithin is like Take, but returns nil and false if no message arrives within d. If d is zero or negative, it
// checks the mailbox without waiting.
//
//go:noinline
func (s Signal[T]) TakeWithin(f *Flow, d time.Duration) (*Message[T], bool) {
	return takeMessage[T](f, untypedSignal(s), &d)
}

//go:noinline
func takeMessage[T any](f *Flow, s untypedSignal, timeout *time.Duration) (*Message[T], bool) {
	m := new(Message[T])
	m.call, m.Sent, m.Headers = s.takeMessage(f, timeout, &m.Value)
	if m.call == nil {
		return nil, false
	}
	return m, true
}

// takeMessage is receive for a message that stays open. If none has come in time, the call is nil.
func (s untypedSignal) takeMessage(f *Flow, timeout *time.Duration, into any) (c *round.Call, sent time.Time, headers map[string]string) {
	var events [2]round.Event
	winner, c := f.round.Take(s.callKey(), s.appendEvents(events[:0], timeout, pointeeType(into)))
	if winner != 0 {
		return nil, time.Time{}, nil
	}
	s.decodeMessage(c, into)
	return c, time.UnixMicro(c.SentUs()).UTC(), maps.Clone(c.GetNotes().GetMessageHeaders())
}

// Reply replies to the message with v, or with err if it is not nil. Further replies are ignored. The reply is sent
// before the next step, or when the flow waits or finishes. Undo functions can also reply. Reply has no effect on a
// message that was carried over in the arguments of Again.
//
// The flow becomes stuck if a replay accepts a message that it originally rejected with an error, or vice versa.
//
//go:noinline
func (m *Message[T]) Reply(v any, err error) {
	replyToMessage(m.call, v, err)
}

//go:noinline
func replyToMessage(c *round.Call, v any, err error) {
	if c != nil {
		c.Reply(func() ([]byte, error) { return encode(v) }, err)
	}
}
