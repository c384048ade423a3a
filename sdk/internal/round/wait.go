package round

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/heddle-io/heddle/internal/bounds"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// A round ends its waits itself, by the times that the engine has recorded. The engine only wakes the flow.

// mailbox has the unread messages of one signal that the round knows.
type mailbox struct {
	mail []*heddlev1.Mail
	more bool
}

func (r *Round) sortMail() {
	for _, m := range r.state.GetMail() {
		if r.mail == nil {
			r.mail = map[string]*mailbox{}
		}
		box := r.mail[m.GetSignal()]
		if box == nil {
			box = &mailbox{}
			r.mail[m.GetSignal()] = box
		}
		box.mail, box.more = append(box.mail, m), m.GetMore()
		// The clock may be an estimate. A wait that began before this message would let its limit win against it.
		r.clock = max(r.clock, m.GetSentUs())
	}
}

// readMail reads the mail of a round that has begun without it. That saves the round which would follow a park.
func (r *Round) readMail() {
	state, err := r.engine.ReadCalls(r.ctx)
	switch {
	case err != nil:
		r.leave(&exit{how: failed, err: err})
	case state.GetWrites() != r.out.writes || state.GetStopping():
		r.leave(&exit{how: parked})
	}
	r.state.Mail, r.state.NowUs, r.unread = state.GetMail(), state.GetNowUs(), false
	r.clock = max(r.clock, state.GetNowUs())
	r.sortMail()
}

// Event is what a wait waits for: the end of Call, a message of Signal, or else a time.
type Event struct {
	Call   *Call
	Signal string
	// IsSignal is set with Signal, which a mistake may leave empty.
	IsSignal bool
	// CheckValue says whether the function can read a message of Signal.
	CheckValue func(value []byte) error
	// At is the time if IsAt is set. Otherwise it comes when the wait has lasted for After.
	At    time.Time
	IsAt  bool
	After time.Duration
}

// lastTime is the latest that the engine takes.
var lastTime = time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC)

func (e *Event) due(from int64) int64 {
	switch {
	case !e.IsAt:
		return from + max(e.After, 0).Microseconds()
	case e.At.After(lastTime):
		return lastTime.UnixMicro()
	case e.At.Unix() <= 0:
		return 1
	}
	return e.At.Add(time.Microsecond - 1).UnixMicro()
}

// keys name events, so that a stored winner is found again whatever their order. Of several times, only the
// first one to come can win: timer is its index, or -1.
func (r *Round) keys(events []Event, from int64) (keys []string, timer int) {
	timer, times := -1, 0
	for i := range events {
		switch e := &events[i]; {
		case e.Call != nil:
			r.mine(e.Call)
			keys = append(keys, "call:"+e.Call.GetName())
		case e.IsSignal:
			if e.Signal == "" || len(e.Signal) > bounds.Text {
				r.ExitStuck("the name of the signal %.220q must have 1 to %d bytes; give NewSignal one", e.Signal, bounds.Text)
			}
			keys = append(keys, "signal:"+e.Signal)
		default:
			times++
			keys = append(keys, "time:"+strconv.Itoa(times))
			if timer < 0 || max(e.due(from), from) < max(events[timer].due(from), from) {
				timer = i
			}
		}
	}
	return keys, timer
}

// Wait waits for the first of some events and returns its index. A Receive takes the message, and
// returns it with the call.
func (r *Round) Wait(n CallKey, events []Event) (winner int, c *Call) {
	name, c := r.find(n)
	if len(events) == 0 || len(events) > flow.Events {
		r.ExitStuck("the call %q waits for %d events, but 1 to %d are allowed; for more, make each job and what follows it a flow, and Map that", name, len(events), flow.Events)
	}
	if n.Type == heddlev1.CallType_CALL_TYPE_RECEIVE && r.owedRejection != nil && !r.undoing {
		r.leave(&exit{how: stuck, err: r.refusal("receives the next one")})
	}
	if r.unread && slices.ContainsFunc(events, func(e Event) bool { return e.IsSignal }) {
		r.readMail()
	}
	if c == nil {
		c = r.make(name, n)
	}
	keys, timer := r.keys(events, c.GetAtUs())
	if c.GetOutcome() == 0 {
		if r.halted() {
			r.leave(&exit{how: stopped})
		}
		// The time stays as it was stored, unless a release has added or removed the limit.
		if has := timer >= 0; has != (c.GetDueUs() != 0) {
			c.edit().DueUs = 0
			if has {
				c.DueUs = events[timer].due(c.GetAtUs())
			}
		}
		if n.Type == heddlev1.CallType_CALL_TYPE_FIRST && !slices.Equal(keys, c.GetEvents()) {
			c.edit().Events = keys
		}
		r.decide(c, events, keys, timer)
	}
	winner = slices.Index(keys, c.GetWinner())
	if winner < 0 {
		r.ExitStuck("the call %q has ended by %s, which it no longer waits for; keep that event, or give the call another name", name, strings.Replace(c.GetWinner(), ":", " ", 1))
	}
	r.answer(c)
	if c.GetMessage() != 0 || c.guessed && n.Type == heddlev1.CallType_CALL_TYPE_RECEIVE {
		r.receive(c)
	}
	return winner, c
}

// decide ends an open wait by the event that came first, or parks. What had happened before the wait
// began counts as happening at its start, and of events at one time the first in the list wins.
func (r *Round) decide(c *Call, events []Event, keys []string, timer int) {
	var calls []*Call
	var signals []string
	winner, at, unknown := -1, int64(0), false
	happened := func(i int, t int64) {
		t = max(t, c.GetAtUs())
		if winner < 0 || t < at || t == at && i < winner {
			winner, at = i, t
		}
	}
	for i, e := range events {
		switch box := r.readable(&e); {
		case e.Call != nil && e.Call.unmade:
			happened(i, 0)
		case e.Call != nil && e.Call.GetOutcome() != 0:
			happened(i, e.Call.GetEndedUs())
		case e.Call != nil:
			calls = append(calls, e.Call)
		case e.Signal == "":
		case box != nil && len(box.mail) > 0:
			happened(i, box.mail[0].GetSentUs())
		default:
			signals, unknown = append(signals, e.Signal), unknown || box != nil && box.more
		}
	}
	// A time has come only if the state was read after it: else a message may have come before.
	if timer >= 0 && (winner >= 0 || c.GetDueUs() <= r.state.GetNowUs()) {
		happened(timer, c.GetDueUs())
	}
	if (winner < 0 || unknown) && r.preview != nil {
		r.guess(c)
		c.Winner = keys[0]
		return
	}
	if winner < 0 || unknown {
		r.leave(r.park(calls, signals, c.GetDueUs()))
	}
	r.goOn()
	m := c.edit()
	m.Outcome, m.EndedUs, m.Winner = heddlev1.Outcome_OUTCOME_SUCCEEDED, at, keys[winner]
	if signal := events[winner].Signal; signal != "" && c.GetType() == heddlev1.CallType_CALL_TYPE_RECEIVE {
		box := r.mail[signal]
		mail := box.mail[0]
		m.Message, m.Result, box.mail = mail.GetNumber(), mail.GetValue(), box.mail[1:]
		r.gathers(len(m.Result))
	}
}

// readable returns the mailbox of an event, after it has rejected the messages at its head that the
// function cannot read. Otherwise one mistake of a sender would hold up the flow for ever.
func (r *Round) readable(e *Event) *mailbox {
	box := r.mail[e.Signal]
	for box != nil && len(box.mail) > 0 {
		err := e.CheckValue(box.mail[0].GetValue())
		if err == nil {
			break
		}
		why := errorText(fmt.Errorf("the message does not fit the Go type of the signal %q: %w", e.Signal, err), "rejected")
		if r.a.BaseLogger != nil {
			r.a.Logger().Warn("the flow has rejected a message", "error", why)
		}
		r.out.replies, box.mail = append(r.out.replies, &heddlev1.Reply{Message: box.mail[0].GetNumber(), Error: why}), box.mail[1:]
	}
	return box
}
