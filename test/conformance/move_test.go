package conformance

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/test/conformance/goactor"
)

func (p *play) makeMove(m move) error {
	switch {
	case m.Began != "", m.Resume != "":
		return p.awaitEffects(m)
	case m.Interrupted != "":
		return p.awaitInterruption(m.Interrupted)
	case m.Heartbeats > 0:
		return p.awaitHeartbeats(m.Heartbeats)
	case m.Parked != "", m.Ended != "":
		return p.awaitParked(m)
	case m.Stuck != "":
		return p.awaitStuck(m.Stuck)
	case m.Declined != "":
		return p.awaitDecline(m.Declined)
	case m.Post != "":
		return p.makeMove(move{Suite: toJSON(object{"do": "post", "run": "$run", "signal": m.Post, "message": m.With})})
	case m.Deploy != nil:
		return p.deploy(*m.Deploy)
	case m.Actor != nil, m.Suite != nil:
		return p.checkCommand(m)
	case m.API != "":
		return p.checkAPI(m)
	}
	return p.act(m.Do)
}

// act carries out the moves that have only a name.
func (p *play) act(action string) (err error) {
	tested := p.stage.tested()
	actor := tested.actor.Load()
	switch action {
	case "cancel":
		err = p.checkAPI(move{API: "WorkflowService/Cancel"})
	case "await-end":
		_, err = p.awaitEnd(p.variables["run"])
	case "await-faults":
		err = p.await(func() bool { return len(p.faults) == 0 })
	case "await-closed-polls": // only then does the engine miss a lease that a heartbeat leaves out
		lastGrant := tested.lastGrant.Load()
		err = p.await(func() bool { return p.pollsClosed >= lastGrant })
	case "unblock":
		err = os.WriteFile(p.variables["file"], nil, 0o600)
	case "close-session":
		err = tested.closeSession()
	case "take-leases": // the engine takes them back, since this heartbeat names none
		_, err = p.stage.callEngine("WorkerService/Heartbeat", object{"session": tested.session.Load(), "pollsClosed": tested.lastGrant.Load()})
	case "drain":
		actor.expectStop()
		_, err = p.stage.callEngine("SessionService/Drain", object{"session": tested.session.Load()})
	case "terminate":
		actor.expectStop()
		err = actor.command.Process.Signal(syscall.SIGTERM)
	case "await-exit":
		err = p.awaitExit(actor)
	case "kill":
		actor.kill()
	case "start":
		err = tested.startActor()
	case "kill-leader":
		p.stage.engines.leader.Kill()
	case "freeze-leader":
		p.stage.engines.leader.Stop()
	default:
		err = fmt.Errorf("there is no action %q", action)
	}
	return err
}

func (p *play) awaitExit(actor *process) error {
	select {
	case <-actor.ended:
	case <-p.ctx.Done():
		return context.Cause(p.ctx)
	}
	if !actor.command.ProcessState.Success() {
		return fmt.Errorf("the actor has ended with %v, want 0", actor.command.ProcessState)
	}
	if err := p.await(func() bool { return p.answered["CloseSession"] > 0 }); err != nil {
		return fmt.Errorf("the actor has not closed its session: %w", err)
	}
	return nil
}

func (p *play) awaitEffects(m move) error {
	count := max(m.Count, 1)
	var held []*effect
	err := p.await(func() bool {
		held = p.heldEffects(cmp.Or(m.Began, m.Resume))
		return len(held) >= count
	})
	if err != nil {
		return err
	}
	if m.Began != "" {
		return compare("effects that run at once", toJSON(count), toJSON(len(held)))
	}
	for _, e := range held[:count] {
		p.locked(func() { e.resume(m.With) })
	}
	return nil
}

func (p *play) awaitInterruption(reason string) error {
	if err := p.await(func() bool { return len(p.interruptions) > 0 }); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	got := p.interruptions[0]
	p.interruptions = p.interruptions[1:]
	return compare("reason", toJSON(reason), toJSON(got))
}

func (p *play) awaitParked(m move) error {
	hasCall := func(flow *heddlev1.FlowServiceGetResponse) bool {
		return slices.ContainsFunc(flow.GetCalls(), func(c *heddlev1.FlowCall) bool {
			return c.GetName() == m.Parked || (c.GetName() == m.Ended && c.GetFinishedAt() != nil)
		})
	}
	if err := p.awaitFlow(hasCall); err != nil {
		return err
	}
	// This is a second read, because the job in a response may be older than its calls.
	return p.awaitFlow(func(flow *heddlev1.FlowServiceGetResponse) bool {
		state := flow.GetJob().GetState()
		return state == heddlev1.State_STATE_BLOCKED || state == heddlev1.State_STATE_SCHEDULED
	})
}

func (p *play) awaitStuck(expression string) error {
	var stuck *heddlev1.Stuck
	err := p.awaitFlow(func(flow *heddlev1.FlowServiceGetResponse) bool {
		stuck = flow.GetJob().GetStuck()
		return stuck != nil
	})
	if err != nil {
		return err
	}
	return compare("error of the stuck flow", toJSON("~"+expression), toJSON(stuck.GetError()))
}

func (p *play) awaitDecline(expression string) error {
	if err := p.await(func() bool { return len(p.declines) > 0 }); err != nil {
		return err
	}
	var report *heddlev1.AttemptReport
	p.locked(func() { report = p.declines[0] })
	want := heddlev1.Ending_ENDING_SNOOZED
	if p.testCase.isFlow() {
		want = heddlev1.Ending_ENDING_FAILED
	}
	if report.GetEnding() != want || report.GetRound() != nil || report.GetAfter().AsDuration() <= 0 {
		return fmt.Errorf("the decline is %s, want %v with a delay and without a round", textOf(report), want)
	}
	return compare("error of the decline", toJSON("~^waits for newer code: .*"+expression), toJSON(report.GetError()))
}

func (p *play) deploy(release int) error {
	for _, to := range p.stage.proxies {
		if _, err := p.commandActor(to, object{"do": "deploy", "release": release}); err != nil {
			return err
		}
	}
	return nil
}

func (p *play) commandActor(to *proxy, command object) (response outputLine, err error) {
	p.stage.lastCommand++
	id := p.stage.lastCommand
	command["id"] = id
	to.actor.Load().send(command)
	err = p.await(func() bool {
		response = p.responses[id]
		return response.Done == id
	})
	return response, err
}

func (p *play) responseTo(m move) (response outputLine, err error) {
	if m.Actor != nil {
		return p.commandActor(p.stage.tested(), fromJSON(p.expand(m.Actor)).(object))
	}
	var command goactor.Command
	if err := json.Unmarshal(p.expand(m.Suite), &command); err != nil {
		return response, err
	}
	err = json.Unmarshal(toJSON(p.stage.client.Respond(p.ctx, command)), &response)
	return response, cmp.Or(context.Cause(p.ctx), err)
}

func (p *play) checkCommand(m move) error {
	response, err := p.responseTo(m)
	switch {
	case err != nil:
		return err
	case m.Error != nil:
		return compare("error", m.Error, toJSON(response.Error))
	case response.Error != nil:
		return fmt.Errorf("the command has failed: %s", response.Error)
	case m.As != "":
		p.variables[m.As] = fmt.Sprint(fromJSON(response.Value))
		p.stage.journalsByRun.Store(p.variables[m.As], p.journal)
	}
	return compare("value", p.expand(m.Value), response.Value)
}

func (p *play) checkAPI(m move) error {
	request := m.With
	if request == nil {
		request = toJSON(object{"workflowId": "$run"})
	}
	var response json.RawMessage
	var callErr, mismatch error
	err := p.poll(func() bool {
		response, callErr = p.stage.callEngine(m.API, p.expand(request))
		if callErr != nil {
			return true
		}
		mismatch = compare(m.API, p.expand(m.Until), response)
		return mismatch == nil
	})
	return cmp.Or(errors.Join(err, callErr, mismatch), compare(m.API, p.expand(m.Value), response))
}
