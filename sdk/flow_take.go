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
func (s Signal[T]) Take(f *Flow) *Message[T] {
	m, _ := s.takeMessage(f, s.event())
	return m
}

// TakeWithin is Take, but returns nil and false if no message comes within d. With zero or less, it
// takes only what is there.
func (s Signal[T]) TakeWithin(f *Flow, d time.Duration) (*Message[T], bool) {
	return s.takeMessage(f, s.event(), For(d).event())
}

func (s Signal[T]) takeMessage(f *Flow, events ...round.Event) (*Message[T], bool) {
	winner, c := f.round.Take(s.callKey(), events)
	if winner != 0 {
		return nil, false
	}
	return &Message[T]{Value: s.valueOf(c), Sent: time.UnixMicro(c.SentUs()).UTC(), Headers: maps.Clone(c.GetNotes().GetMessageHeaders()), call: c}, true
}

// Reply answers the message: with v, or with err if that is not nil. Only the first reply counts. It is sent before the
// next step, or when the flow waits or ends. Undo functions can reply too. A message that was passed to Again is
// no longer open, so its Reply does nothing.
//
// A flow whose code later accepts a message that it has rejected, or rejects one that it has accepted, is stuck.
func (m *Message[T]) Reply(v any, err error) {
	if m.call != nil {
		m.call.Reply(func() ([]byte, error) { return encode(v) }, err)
	}
}
