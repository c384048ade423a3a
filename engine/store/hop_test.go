package store

import (
	"testing"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// saveHopMemory returns a function that lets a store know of a run what it knows now, and trust that.
func saveHopMemory(s *opened, run uid.Workflow) (restore func()) {
	saved := s.hops.runs[run]
	flow := uid.Job{Workflow: run, Node: topLevelFlowNode}
	report := s.lastReports.reports[flow]
	return func() {
		s.hops.untrustedHops = 0
		if report != nil {
			s.lastReports.put(s.lastReports.epoch, flow, report)
		}
		if saved != nil {
			stale := *saved
			entries := map[uid.Workflow]*knownRun{run: &stale}
			s.hops.reserve(entries)
			s.hops.keep(entries, stale.epoch)
		}
	}
}

const (
	playedSession = 7
	lastMessage   = `SELECT max(number) FROM messages WHERE true`
)

// receive returns a round that stores an open receive at a place. Unless message is 0, the previous receive takes that message.
func (f *playedFlow) receive(place int32, message int64) model.Round {
	f.t.Helper()
	var calls []*heddlev1.Call
	receiveAt := func(place int32) *heddlev1.Call {
		return &heddlev1.Call{Place: place, Name: string('a' + place), Type: heddlev1.CallType_CALL_TYPE_RECEIVE, Kind: "s"}
	}
	if message != 0 {
		answered := receiveAt(place - 1)
		answered.Message = message
		answered.Outcome = heddlev1.Outcome_OUTCOME_SUCCEEDED
		calls = append(calls, answered)
	}
	round := roundOf(f.t, place, append(calls, receiveAt(place))...)
	round.NextRead = &model.NextRead{Session: playedSession}
	return round
}

var awaitsSignal = &heddlev1.Awaited{Signals: []string{"s"}}

// parkAndPost lets a new flow wait for a message, posts one, and leases the flow. It returns the number of the message.
func (f *playedFlow) parkAndPost() int64 {
	f.t.Helper()
	f.park(f.receive(0, 0), awaitsSignal)
	f.post("s", "first")
	f.lease = f.due(1)
	return f.count(lastMessage)
}

func (f *playedFlow) takeReadAhead(epoch, session uint64, turn int32) *heddlev1.FlowState {
	state, _ := f.s.TakeReadAhead(epoch, session, fsm.Lease{Job: f.lease.Job, Turn: turn})
	return state
}

// In each case, something happens that the leader does not hear of. The hop must fail its check, and decide again.
func TestAHopChecksWhatItAssumes(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	const unread = `SELECT count(*) FROM messages WHERE taken_by IS NULL`
	for name, c := range map[string]struct {
		unheard func(f *playedFlow)
		want    func(f *playedFlow)
	}{
		"another message": {
			func(f *playedFlow) { f.post("s", "second") },
			func(f *playedFlow) { f.has(parkedFlows, 0); f.has(unread, 1) },
		},
		"a cancel": {
			func(f *playedFlow) { f.cancel(dag.Root, false, 1) },
			func(f *playedFlow) {
				f.has(`SELECT count(*) FROM jobs WHERE flags & 16384 <> 0 AND state = 1`, 1)
			},
		},
		"the drop of the message": {
			func(f *playedFlow) {
				if _, _, err := s.MoveUnread(f.t.Context(), reign, &model.UnreadMove{From: f.lease.Job, Signal: "s"}); err != nil {
					f.t.Fatal(err)
				}
			},
			func(f *playedFlow) { f.has(storedCalls, 1); f.has(parkedFlows, 0) },
		},
		"a write of another round": {
			func(f *playedFlow) { f.store(model.Round{Writes: 1, Published: []byte("1")}) },
			func(f *playedFlow) { f.has(storedCalls, 1); f.has(unread, 1) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := playFlow(t, s, reign)
			message := f.parkAndPost()
			restoreMemory := saveHopMemory(s, f.id)
			c.unheard(f)
			restoreMemory()
			f.park(f.receive(1, message), awaitsSignal)
			if s.hops.untrustedHops == 0 {
				t.Error("no check has failed")
			}
			c.want(f)
		})
	}

	t.Run("an earlier message that is posted again", func(t *testing.T) {
		f := playFlow(t, s, reign)
		f.park(f.receive(1, f.parkAndPost()), awaitsSignal)
		f.post("s", "second")
		f.lease = f.due(1)
		f.park(f.receive(2, f.count(lastMessage)), awaitsSignal)
		s.hops.untrustedHops = 0
		posted, _, err := s.Post(t.Context(), reign, []model.Post{{To: uid.Job{Workflow: f.id}, Signal: "s", ID: "first"}})
		if err != nil || posted[0].Stored || posted[0].Err != nil || s.hops.untrustedHops == 0 {
			t.Errorf("the repeat: %+v, %v, with %d hops without trust", posted, err, s.hops.untrustedHops)
		}
		f.has(parkedFlows, 1)
	})
}

// Nothing checks the state that goes with a lease, so it must be gone after any change of the run.
func TestOnlyACurrentStateGoesWithALease(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	f := playFlow(t, s, reign)
	f.parkAndPost()
	state := f.takeReadAhead(reign.Epoch, playedSession, f.lease.Turn)
	if state.GetWrites() != 1 || len(state.GetCalls()) != 1 || len(state.GetMail()) != 1 {
		t.Errorf("the state is %v, want one write, one call and one message", state)
	}
	if again := f.takeReadAhead(reign.Epoch, playedSession, f.lease.Turn); again != nil {
		t.Error("a second lease gets the state too")
	}

	after := func(change func(f *playedFlow)) func(f *playedFlow) *heddlev1.FlowState {
		return func(f *playedFlow) *heddlev1.FlowState {
			change(f)
			return f.takeReadAhead(reign.Epoch, playedSession, f.lease.Turn)
		}
	}
	for name, take := range map[string]func(f *playedFlow) *heddlev1.FlowState{
		"another session": func(f *playedFlow) *heddlev1.FlowState {
			return f.takeReadAhead(reign.Epoch, playedSession+1, f.lease.Turn)
		},
		"another reign": func(f *playedFlow) *heddlev1.FlowState {
			return f.takeReadAhead(reign.Epoch+1, playedSession, f.lease.Turn)
		},
		"an earlier turn": func(f *playedFlow) *heddlev1.FlowState {
			return f.takeReadAhead(reign.Epoch, playedSession, f.lease.Turn-1)
		},
		"a message": after(func(f *playedFlow) { f.post("s", "second") }),
		"a cancel":  after(func(f *playedFlow) { f.cancel(dag.Root, false) }),
		"a step":    after(func(f *playedFlow) { f.store(roundOf(f.t, 1, endedStep(1, "step", "1"))) }),
	} {
		t.Run(name, func(t *testing.T) {
			f := playFlow(t, s, reign)
			f.parkAndPost()
			if state := take(f); state != nil {
				t.Errorf("the lease gets the state %v", state)
			}
		})
	}
}

// A hop may be slow to complete its entry, while a later transaction of the run has already ended.
func TestALateHopLeavesNoEntry(t *testing.T) {
	t.Parallel()
	run := newID()
	newEntry := func() map[uid.Workflow]*knownRun { return map[uid.Workflow]*knownRun{run: {}} }
	for name, play := range map[string]func(m *hopMemory){
		"after a command": func(m *hopMemory) {
			late := newEntry()
			m.reserve(late)
			m.forget([]uid.Workflow{run})
			m.keep(late, 1)
		},
		"after another hop": func(m *hopMemory) {
			first, second := newEntry(), newEntry()
			m.reserve(first)
			m.reserve(second) // either of the two may have had the lock last
			m.keep(second, 1)
			m.keep(first, 1)
		},
		"before another hop": func(m *hopMemory) {
			first, second := newEntry(), newEntry()
			m.reserve(first)
			m.reserve(second)
			m.keep(first, 1)
			m.keep(second, 1)
		},
	} {
		var memory hopMemory
		play(&memory)
		if len(memory.runs) > 0 || memory.bytes != 0 {
			t.Errorf("%s: the memory has %d entries, and %d bytes", name, len(memory.runs), memory.bytes)
		}
	}
}
