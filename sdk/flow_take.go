package heddle

import (
	"maps"
	"time"

	"github.com/heddle-io/heddle/sdk/internal/round"
)

// Message is a message that a flow has taken, and can reply to later. Like a [Future], it is valid in the
// round that took it: keep it in a local variable of the function.
type Message[T any] struct {
	Value T
	// Sent is when the message reached the mailbox, by the engine's clock.
	Sent time.Time
	// Headers come from the sender's propagators and message middleware. The map is nil if there are none.
	Headers map[string]string

	call *round.Call
}

// Take is [Signal.Receive], but the message stays open while the flow receives others. A sender who has asked for
// a reply waits for [Message.Reply]. If the flow ends or returns Again before that, the sender gets [ErrNoResult].
//
//go:noinline
func (s Signal[T]) Take(f *Flow) *Message[T] {
	m, _ := takeMessage[T](f, untypedSignal(s), nil)
	return m
}

// TakeWithin is Take, but returns nil and false if no message comes within d. With zero or less, it
// takes only what is there.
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

// Reply answers the message: with v, or with err if that is not nil. Only the first reply counts. It is sent before the
// next step, or when the flow waits or ends. Undo functions can reply too. A message that was passed to Again is
// no longer open, so its Reply does nothing.
//
// A flow whose code later accepts a message that it has rejected, or rejects one that it has accepted, is stuck.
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
