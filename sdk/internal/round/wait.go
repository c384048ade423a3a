package round

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// The round decides which event has ended a wait, from the times that the engine has recorded. The engine only wakes the flow.

// mailbox has the unread messages of one signal that the round has read from the engine.
type mailbox struct {
	messages []*heddlev1.Mail // the oldest first
	hasMore  bool             // the engine has further messages, which did not fit into its response
}

// fillMailboxes puts the mail of the flow's state into the mailboxes of its signals.
func (r *Round) fillMailboxes() {
	for _, message := range r.state.GetMail() {
		if r.mailboxes == nil {
			r.mailboxes = map[string]*mailbox{}
		}
		box := r.mailboxes[message.GetSignal()]
		if box == nil {
			box = &mailbox{}
			r.mailboxes[message.GetSignal()] = box
		}
		box.messages = append(box.messages, message)
		box.hasMore = message.GetMore()
		// The clock may be an estimate that lags behind. A new wait would then seem to begin before this
		// message was sent, and a short limit would win against a message that is already there.
		r.clockUs = max(r.clockUs, message.GetSentUs())
	}
}

// readMail reads the mail in a round that has begun without it. Parking instead would cost one more round
// if a message is already there.
func (r *Round) readMail() {
	state, err := r.engine.ReadCalls(r.ctx)
	switch {
	case err != nil:
		r.exitWith(&exit{kind: exitFailed, err: err})
	case state.GetWrites() != r.pending.writes || state.GetStopping():
		r.exitWith(&exit{kind: exitParked})
	}
	r.state.Mail = state.GetMail()
	r.state.NowUs = state.GetNowUs()
	r.mailNotRead = false
	r.clockUs = max(r.clockUs, state.GetNowUs())
	r.fillMailboxes()
}

// Event is one thing that a wait waits for: the end of Call, a message of Signal, or else a time.
type Event struct {
	Call   *Call
	Signal string
	// IsSignal is true if the event is a message. Signal does not show that, because a user may leave the name empty.
	IsSignal bool
	// CheckValue returns an error if a message is to be rejected, because the function cannot decode its value.
	CheckValue func(*heddlev1.Mail) error
	// FindUnknown returns the reason to leave a message to newer code, or nil. It is nil unless the event is a message.
	FindUnknown func(*heddlev1.Mail) *attempt.UnknownError
	// At is the time if IsAt is set. Otherwise the time comes when the wait has lasted for After.
	At    time.Time
	IsAt  bool
	After time.Duration
}

// maxDueTime is the latest time that the engine accepts.
var maxDueTime = time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC)

// dueUs returns when the time of an event comes, in a wait that has begun at beganUs. It is never 0, which stands for no time.
func (e *Event) dueUs(beganUs int64) int64 {
	switch {
	case !e.IsAt:
		return beganUs + max(e.After, 0).Microseconds()
	case e.At.After(maxDueTime):
		return maxDueTime.UnixMicro()
	case e.At.Unix() <= 0:
		return 1
	}
	return e.At.Add(time.Microsecond - 1).UnixMicro() // rounded up
}

// eventKeys returns a key for each event. The winner of a wait is stored by its key, so it is found again if a release
// reorders the events. Of several times, only the earliest can win: timer is its index, or -1 if there is no time.
func (r *Round) eventKeys(events []Event, beganUs int64) (keys []string, timer int) {
	timer = -1
	times := 0
	for i := range events {
		e := &events[i]
		switch {
		case e.Call != nil:
			r.checkOwnCall(e.Call)
			keys = append(keys, "call:"+e.Call.GetName())
		case e.IsSignal:
			if e.Signal == "" || len(e.Signal) > bounds.Text {
				r.ExitStuck("the signal name %.220q must have 1 to %d bytes; pass a valid name to NewSignal", e.Signal, bounds.Text)
			}
			keys = append(keys, "signal:"+e.Signal)
		default:
			times++
			keys = append(keys, "time:"+strconv.Itoa(times))
			if timer < 0 || max(e.dueUs(beganUs), beganUs) < max(events[timer].dueUs(beganUs), beganUs) {
				timer = i
			}
		}
	}
	return keys, timer
}

// Wait returns the index of the event that came first, and the call. If none has come, it parks the flow.
// A call of the type Receive takes the message out of the mailbox, and has it as its result.
func (r *Round) Wait(key CallKey, events []Event) (winner int, c *Call) {
	name, c := r.findCall(key)
	if len(events) == 0 || len(events) > flow.Events {
		r.ExitStuck("the call %q waits for %d events, but 1 to %d are allowed; "+
			"to wait for more, move each job and its follow-up work into a child flow, and start the children with Map", name, len(events), flow.Events)
	}
	isReceive := key.Type == heddlev1.CallType_CALL_TYPE_RECEIVE
	if isReceive && r.owedRejection != nil && !r.undoing {
		r.exitWith(&exit{kind: exitStuck, err: r.checkMayProceed("receives the next message")})
	}
	if r.mailNotRead && slices.ContainsFunc(events, func(e Event) bool { return e.IsSignal }) {
		r.readMail()
	}
	if c == nil {
		c = r.addCallIfAllowed(name, key)
	}
	c.isTake = key.isTake
	keys, timer := r.eventKeys(events, c.GetAtUs())
	wasOpen := c.GetOutcome() == 0
	if wasOpen {
		if r.isHalted() {
			r.exitWith(&exit{kind: exitStopped})
		}
		r.exitIfTakeIsNotRejected()
		r.exitIfCallIsPassedOver()
		if hasChanged := c.updateEvents(events, keys, timer); hasChanged {
			r.previewOtherEvents(c)
		}
	}
	for c.GetOutcome() == 0 {
		r.endWaitOrPark(c, events, keys, timer)
	}
	r.followHeaders(c, wasOpen)
	winner = slices.Index(keys, c.GetWinner())
	if winner < 0 {
		r.ExitStuck("the call %q stopped waiting because of an event (%s), but the code no longer waits for that event; restore the event in the code, or give the call another name", name, strings.Replace(c.GetWinner(), ":", " ", 1))
	}
	r.noteAnswerRead(c)
	r.noteSignalSeen(c, events[winner].Signal)
	if c.GetMessage() != 0 || (c.guessed && isReceive) {
		r.noteMessageRead(c)
	}
	return winner, c
}

// updateEvents makes an open wait say what today's code waits for, and reports whether that has changed it. A stored time stays as it is,
// unless a release has removed it.
func (c *Call) updateEvents(events []Event, keys []string, timer int) (hasChanged bool) {
	hasOtherTime := (timer >= 0) != (c.GetDueUs() != 0)
	switch {
	case hasOtherTime && timer >= 0:
		c.edit().DueUs = events[timer].dueUs(c.GetAtUs())
	case hasOtherTime:
		c.edit().DueUs = 0
	}
	hasOtherEvents := c.GetType() == heddlev1.CallType_CALL_TYPE_FIRST && !slices.Equal(keys, c.GetEvents())
	if hasOtherEvents {
		c.edit().Events = keys
	}
	return hasOtherTime || hasOtherEvents
}

// eventRace is what is known of the events of an open wait.
type eventRace struct {
	beganUs int64 // when the wait began
	winner  int   // the index of the earliest event that has happened, or -1
	wonAtUs int64

	// openCalls and openSignals are the events that have not happened.
	openCalls   []*Call
	openSignals []string
	// mayMissMail is true if the engine has messages of an open signal that the round has not read. One of them may be the real winner.
	mayMissMail bool
}

// happened enters an event into the race. What happened before the wait began counts as happening
// at its start, and of events at the same time, the first in the list wins.
func (race *eventRace) happened(index int, atUs int64) {
	atUs = max(atUs, race.beganUs)
	if race.winner < 0 || atUs < race.wonAtUs || (atUs == race.wonAtUs && index < race.winner) {
		race.winner = index
		race.wonAtUs = atUs
	}
}

// raceEvents finds out which events of an open wait have happened, and which of them came first.
func (r *Round) raceEvents(c *Call, events []Event, timer int) eventRace {
	race := eventRace{beganUs: c.GetAtUs(), winner: -1}
	for i, e := range events {
		box := r.rejectUnreadable(&e)
		switch {
		case e.Call != nil && e.Call.neverStored:
			race.happened(i, 0)
		case e.Call != nil && e.Call.GetOutcome() != 0:
			race.happened(i, e.Call.GetEndedUs())
		case e.Call != nil:
			race.openCalls = append(race.openCalls, e.Call)
		case e.Signal == "": // a time, which is entered below
		case box != nil && len(box.messages) > 0:
			race.happened(i, box.messages[0].GetSentUs())
		default:
			race.openSignals = append(race.openSignals, e.Signal)
			race.mayMissMail = race.mayMissMail || (box != nil && box.hasMore)
		}
	}
	// A time can only win alone if the state was read after it. Otherwise a message may still arrive before it.
	if timer >= 0 && (race.winner >= 0 || c.GetDueUs() <= r.state.GetNowUs()) {
		race.happened(timer, c.GetDueUs())
	}
	return race
}

// endWaitOrPark ends an open wait by the event that came first. If that is not known yet, it parks the flow, and the wait stays open.
func (r *Round) endWaitOrPark(c *Call, events []Event, keys []string, timer int) {
	race := r.raceEvents(c, events, timer)
	if race.winner < 0 || race.mayMissMail {
		if r.preview != nil {
			r.guessAnswer(c)
			c.Winner = keys[0]
			return
		}
		r.exitIf(r.storeAnswerUnlessWaitCarriesIt())
		r.park(r.parkedExit(race.openCalls, race.openSignals, c.GetDueUs()))
		return
	}
	r.declineUnknownMessage(c, &events[race.winner])
	r.beginNewAction()
	for _, signal := range race.openSignals {
		if empty := &r.pending.emptySignals; len(*empty) < flow.Events && !slices.Contains(*empty, signal) {
			*empty = append(*empty, signal)
		}
	}
	edited := c.edit()
	edited.Outcome = heddlev1.Outcome_OUTCOME_SUCCEEDED
	edited.EndedUs = race.wonAtUs
	edited.Winner = keys[race.winner]
	if signal := events[race.winner].Signal; signal != "" && c.GetType() == heddlev1.CallType_CALL_TYPE_RECEIVE {
		box := r.mailboxes[signal]
		if c.isTake {
			r.keepOpen(c, box.messages[0])
		}
		edited.Message = box.messages[0].GetNumber()
		edited.Result = box.messages[0].GetValue()
		r.keepHeaders(c, box.messages[0].GetHeaders())
		if box.messages[0].GetTypedValue() {
			r.editNotes(c, func(n *heddlev1.CallNotes) { n.TypedMessage = true })
		}
		box.messages = box.messages[1:]
		r.addPendingBytes(len(edited.Result))
	}
}

// rejectUnreadable rejects the messages at the head of an event's mailbox that the function cannot decode. Otherwise
// one mistake of a sender would hold up the flow for ever. It returns the mailbox, or nil if there is none.
func (r *Round) rejectUnreadable(e *Event) *mailbox {
	box := r.mailboxes[e.Signal]
	for box != nil && len(box.messages) > 0 {
		err := e.CheckValue(box.messages[0])
		if err == nil {
			break
		}
		why := errorText(fmt.Errorf("the message does not fit the Go type of the signal %q: %w", e.Signal, err), "rejected")
		if r.attempt.BaseLogger != nil {
			r.attempt.Logger().Warn("the flow rejected a message", "error", why)
		}
		r.pending.replies = append(r.pending.replies, &heddlev1.Reply{Message: box.messages[0].GetNumber(), Error: why})
		box.messages = box.messages[1:]
	}
	return box
}
