package api

import (
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/raftsched"
)

// maxStateBytesPerPoll is about how many bytes of states the response to one poll has at most.
const maxStateBytesPerPoll = 1 << 20

// convertNextRead checks and converts AttemptReport.next_read, which may be nil.
func convertNextRead(session uint64, m *heddlev1.FlowRead) (*model.NextRead, error) {
	if m == nil {
		return nil, nil
	}
	selection, err := callSelectionOf(m)
	if err != nil {
		return nil, wire.Within("next_read", err)
	}
	return &model.NextRead{Session: session, Calls: selection}, nil
}

// statesReadAhead returns the states that go with the leases of a poll.
func (s *workerService) statesReadAhead(epoch, session uint64, grants []raftsched.Grant) (states []*heddlev1.LeasedState) {
	bytes := 0
	for i := range grants {
		if grants[i].Row.Flags&(model.FlagFlow|model.FlagNew) != model.FlagFlow {
			continue
		}
		now := s.scheduler.Now() // before the state is taken, so that no timer wins against an earlier message
		state, calls := s.flows.TakeReadAhead(epoch, session, grants[i].Lease)
		if state == nil || bytes > maxStateBytesPerPoll {
			continue
		}
		s.announceAbilities(state)
		// Nothing has happened to the flow since the read. Its new timers must count from now, however long it was queued.
		state.NowUs = max(state.GetNowUs(), now)
		read := &heddlev1.FlowRead{From: calls.From}
		if calls.KnowsOthers {
			read.Earlier = &heddlev1.Places{Places: calls.Earlier}
		}
		states = append(states, &heddlev1.LeasedState{Lease: int32(i), Read: read, State: state})
		bytes += proto.Size(state)
	}
	return states
}
