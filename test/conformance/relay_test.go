package conformance

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// relay makes the two actors of a stage take turns. Of the polls for rounds, only that with the baton reaches the engine, and
// the baton changes sides whenever that poll gets a round of a top-level flow.
type relay struct {
	batons [2]chan struct{} // for the actors, in the order of the stage's proxies
	rounds atomic.Int64     // how many were handed out
}

func newRelay() *relay {
	r := &relay{batons: [2]chan struct{}{make(chan struct{}, 1), make(chan struct{}, 1)}}
	r.batons[0] <- struct{}{}
	return r
}

// side returns the index of the actor that gets the next round.
func (r *relay) side() int { return int(r.rounds.Load() % 2) }

// forward sends a call to the engine when its turn has come. A nil relay holds nothing back.
func (r *relay) forward(from *proxy, c *call) (*response, error) {
	ctx := c.context()
	poll, isPoll := c.request.(*heddlev1.PollRequest)
	if r == nil || !isPoll || poll.GetOnly() == heddlev1.PollFor_POLL_FOR_JOBS {
		return c.forward(ctx)
	}
	select {
	case <-r.batons[slices.Index(from.stage.proxies, from)]:
	case <-time.After(time.Second): // leaves the poll enough time to wait at the engine
		return c.responseWith(&heddlev1.PollResponse{})
	}
	res, err := c.forward(ctx)
	isTopLevelFlow := func(l *heddlev1.Lease) bool { return l.GetFlow() && l.GetNode() == 1 }
	if err == nil && slices.ContainsFunc(leasesOf(res), isTopLevelFlow) {
		r.rounds.Add(1)
	}
	r.batons[r.side()] <- struct{}{}
	return res, err
}

// beginWith lets the actor with this index play the first round. If necessary, an empty flow takes the baton there.
func (p *play) beginWith(side int) error {
	for p.stage.relay != nil && p.stage.relay.side() != side {
		if err := p.makeMove(move{Suite: toJSON(object{"do": "call", "kind": "flow:script", "args": []any{}})}); err != nil {
			return err
		}
	}
	return nil
}

// record returns what the flow has stored, a line for each call and message. It leaves out what may differ between
// languages or plays: times, ids, the spelling of JSON and the wording of errors.
func (p *play) record() ([]string, error) {
	flow, err := p.readFlow()
	if err != nil {
		return nil, err
	}
	written, undos := p.lastWritten()
	entries := []object{{"published": fromJSON(flow.GetState()), "undos": undos, "tags": flow.GetJob().GetOptions().GetTags()}}
	for _, c := range flow.GetCalls() {
		w := written[c.GetPlace()]
		entries = append(entries, object{
			"name": c.GetName(), "type": c.GetType().String(), "kind": c.GetKind(), "after": c.GetAfter(), "undo": c.GetUndo(),
			"events": c.GetEvents(), "winner": c.GetWinner(), "hasTime": c.GetDueAt() != nil,
			"state": c.GetState().String(), "result": comparableResult(c), "hasError": c.GetError() != "", "codes": c.GetErrorCodes(),
			"tries": c.GetTries(), "late": c.GetLate(), "unreached": c.GetUnreached(), "mayHaveRun": c.GetMayHaveRun(),
			"used": w.GetUsed(), "replied": w.GetReplied(), "life": w.GetLife(), "undoing": w.GetNotes().GetUndoing(),
			"knowsCodes": w.GetNotes().GetKnowsErrorCodes(), "staysOpen": w.GetNotes().GetStaysOpen(),
		})
	}
	for _, m := range flow.GetMessages() {
		entries = append(entries, object{"signal": m.GetSignal(), "state": m.GetState().String(), "reply": fromJSON(m.GetReply())})
	}
	lines := make([]string, len(entries))
	for i, entry := range entries {
		lines[i] = string(toJSON(entry))
	}
	return lines, nil
}

func comparableResult(c *heddlev1.FlowCall) any {
	if c.GetType() == heddlev1.CallType_CALL_TYPE_APPROVAL { // a decision has its time
		return nil
	}
	return fromJSON(c.GetResult())
}

// lastWritten returns the calls of the flow by their places, and its undo functions, as rounds have last sent them.
// They have fields that the engine shows to nobody once the flow has ended.
func (p *play) lastWritten() (calls map[int32]*heddlev1.Call, undos *heddlev1.Undos) {
	p.mu.Lock()
	defer p.mu.Unlock()
	calls = map[int32]*heddlev1.Call{}
	run := uuid.MustParse(p.variables["run"])
	for _, r := range p.rounds {
		if !slices.Equal(r.GetLease().GetWorkflowId(), run[:]) || r.GetLease().GetNode() != 1 {
			continue
		}
		for _, c := range r.GetRound().GetCalls() {
			if c.GetNotes() == nil {
				c.Notes = calls[c.GetPlace()].GetNotes()
			}
			calls[c.GetPlace()] = c
		}
		if r.GetRound().GetUndos() != nil {
			undos = r.GetRound().GetUndos()
		}
	}
	return calls, undos
}

// playInTurns plays a flow with Go alone, and then twice with both actors, so that each gets every round once.
func (s *suite) playInTurns(t *testing.T, c *testCase) error {
	var want []string
	err := s.play(t, c, cast{actors: [2]program{goActor}}, func(p *play) (err error) {
		want, err = p.record()
		return err
	})
	if err != nil {
		return fmt.Errorf("with Go alone: %w", err)
	}
	actors := [2]program{goActor, s.actor}
	for side, first := range actors {
		err := s.play(t, c, cast{actors: actors, first: side}, func(p *play) error {
			got, err := p.record()
			return errors.Join(err, compareRecords(got, want))
		})
		if err != nil {
			return fmt.Errorf("with %s first: %w", first.name, err)
		}
	}
	return nil
}

func compareRecords(got, want []string) error {
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			return fmt.Errorf("the flow has stored\n%s\nbut Go alone stores\n%s", got[i], want[i])
		}
	}
	if len(got) != len(want) {
		return fmt.Errorf("the flow has stored %d calls and messages, but Go alone stores %d", len(got)-1, len(want)-1)
	}
	return nil
}
