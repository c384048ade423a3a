package conformance

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/google/uuid"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// play is one run of a case.
type play struct {
	*journal
	stage     *stage
	testCase  *testCase
	variables map[string]string
}

// errFaultNotReached means that a play has ended as it should, but before one of its faults was due.
var errFaultNotReached = errors.New("the actor has not made the call at which a fault was to happen")

func (p *play) run() error {
	copies, err := p.submit()
	if err != nil {
		return fmt.Errorf("submit: %w", err)
	}
	for i, m := range p.testCase.Moves {
		p.note("the suite makes move %d", i+1)
		if err := p.makeMove(m); err != nil {
			return fmt.Errorf("move %d: %w", i+1, err)
		}
	}
	if want := p.testCase.Want; want != nil {
		for _, run := range slices.Compact(append(copies, p.variables["run"])) {
			if err := p.checkEnd(run, want); err != nil {
				return err
			}
		}
		if err := errors.Join(p.checkEffects(want), p.checkFlow(want)); err != nil {
			return err
		}
	}
	p.stage.tested().settledActor()
	p.locked(func() {
		if len(p.faults) > 0 {
			err = errFaultNotReached
		}
	})
	return cmp.Or(context.Cause(p.ctx), err)
}

// expand replaces the variables in a text.
func (p *play) expand(text json.RawMessage) json.RawMessage {
	for name, value := range p.variables {
		text = bytes.ReplaceAll(text, []byte("$"+name), bytes.Trim(toJSON(value), `"`))
	}
	return text
}

// expandTimes replaces the variables for the stored times of the flow by numbers.
func (p *play) expandTimes(text json.RawMessage) (json.RawMessage, error) {
	if !p.testCase.hasWord("now") {
		return text, nil
	}
	written, _ := p.lastWritten()
	text = bytes.ReplaceAll(text, []byte(`"$began"`), toJSON(written[0].GetFlowBeganUs()/1000))
	flow, err := p.readFlow()
	for _, c := range flow.GetCalls() {
		text = bytes.ReplaceAll(text, fmt.Appendf(nil, `"$ended%d"`, c.GetPlace()), toJSON(c.GetFinishedAt().AsTime().UnixMilli()))
	}
	return text, err
}

// submit submits the case's script, and returns the ids of its copies.
func (p *play) submit() (runs []string, err error) {
	kind, script := p.testCase.work()
	if script == nil {
		return nil, nil
	}
	options := map[string]json.RawMessage{"attempts": toJSON(3)}
	maps.Copy(options, p.testCase.Options)
	command := toJSON(object{"do": "submit", "kind": kind, "args": script, "options": options})
	if p.testCase.Copies > 1 { // jobs that are handed out together share the number of their leases
		queue := toJSON(object{"queue": p.stage.queue})
		if err := p.makeMove(move{API: "QueueService/Pause", With: queue}); err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, p.makeMove(move{API: "QueueService/Resume", With: queue})) }()
	}
	for range max(p.testCase.Copies, 1) {
		if err := p.makeMove(move{Suite: command, As: "run"}); err != nil {
			return nil, err
		}
		runs = append(runs, p.variables["run"])
	}
	return runs, nil
}

func (p *play) read(method string, request object, into proto.Message) error {
	text, err := p.stage.callEngine(method, request)
	if err != nil {
		return err
	}
	return protojson.Unmarshal(text, into)
}

func (p *play) readFlow() (*heddlev1.FlowServiceGetResponse, error) {
	flow := &heddlev1.FlowServiceGetResponse{}
	return flow, p.read("FlowService/Get", object{"id": p.variables["run"] + "/1", "maxCalls": 200}, flow)
}

// awaitEnd waits for the end of a run, or of the last run of its chain.
func (p *play) awaitEnd(run string) (*heddlev1.WaitResponse, error) {
	for {
		end := &heddlev1.WaitResponse{}
		if err := p.read("WorkflowService/Wait", object{"workflowId": run, "timeout": "1s"}, end); err != nil {
			return nil, err
		}
		switch {
		case end.GetContinuedBy() != "":
			run = end.GetContinuedBy()
		case end.GetEnded():
			return end, nil
		case p.testCase.isFlow(): // fail now if it is stuck
			if err := p.awaitFlow(func(*heddlev1.FlowServiceGetResponse) bool { return true }); err != nil {
				return nil, err
			}
		}
	}
}

// awaitFlow waits until the flow meets a condition. It gives up if the flow has ended, or is stuck in a case that does not expect it.
func (p *play) awaitFlow(condition func(*heddlev1.FlowServiceGetResponse) bool) error {
	return p.poll(func() bool {
		flow, err := p.readFlow()
		job := flow.GetJob()
		switch {
		case err != nil:
			p.fail(err)
		case job.GetStuck() != nil && !p.testCase.hasWord("stuck"):
			p.fail(fmt.Errorf("the flow is stuck: %s", job.GetStuck().GetError()))
		case condition(flow):
			return true
		case job.GetFinishedAt() != nil:
			p.fail(fmt.Errorf("the flow has ended too early, as %s", wordFor(job.GetState())))
		}
		return false
	})
}

// wordFor returns a value such as MARK_UNDO_FAILED as "undo failed".
func wordFor(value fmt.Stringer) string {
	return strings.ToLower(strings.Join(strings.Split(value.String(), "_")[1:], " "))
}

func (p *play) checkEnd(run string, want *expectation) error {
	end, err := p.awaitEnd(run)
	if err != nil {
		return fmt.Errorf("wait for the end: %w", err)
	}
	if got, want := wordFor(end.GetState()), cmp.Or(want.Outcome, "succeeded"); got != want {
		return fmt.Errorf("outcome: got %s with the error %q, want %s", got, end.GetError(), want)
	}
	result, err := p.expandTimes(p.expand(want.Result))
	return errors.Join(err,
		compare("result", result, end.GetResult()),
		compare("error", toJSON("~"+want.Error), toJSON(end.GetError())),
		compare("codes", want.Codes, toJSON(append([]string{}, end.GetErrorCodes()...))),
	)
}

func (p *play) checkEffects(want *expectation) error {
	var effects []*effect
	p.locked(func() { effects = slices.Clone(p.effects) })
	if slices.ContainsFunc(p.testCase.Faults, func(f fault) bool { return f.Do == "kill-before" }) {
		// The work whose end was not stored runs again, and has to have the same key.
		effects = slices.CompactFunc(effects, func(a, b *effect) bool { return a.Effect == b.Effect && a.Key == b.Key && a.actor != b.actor })
	}
	var names, keys, wantKeys []string
	var attempts []int
	for _, e := range effects {
		names = append(names, e.Effect)
		keys = append(keys, e.Key)
		attempts = append(attempts, e.Attempt)
	}
	if want.AnyOrder {
		slices.Sort(names)
	}
	for _, derivations := range want.Keys {
		wantKeys = append(wantKeys, deriveKey(p.variables["run"], derivations))
	}
	return errors.Join(compareLists("effects", names, want.Effects), compareLists("attempts", attempts, want.Attempts), compareLists("keys", keys, wantKeys))
}

// deriveKey follows docs/protocol.md, and shares no code with the Go SDK.
func deriveKey(run string, derivations [][]string) string {
	key := uuid.NewSHA1(uuid.MustParse(run), []byte("node\x001"))
	for _, values := range derivations {
		key = uuid.NewSHA1(key, []byte(strings.Join(values, "\x00")))
	}
	return key.String()
}

func (p *play) checkFlow(want *expectation) error {
	if !p.testCase.isFlow() {
		return nil
	}
	flow, err := p.readFlow()
	if err != nil {
		return err
	}
	var names []string
	for _, c := range flow.GetCalls() {
		names = append(names, c.GetName())
	}
	if got := wordFor(flow.GetJob().GetMark()); !matches(cmp.Or(want.Mark, "unspecified"), got) {
		return fmt.Errorf("mark: got %q (%s), want %q", got, flow.GetJob().GetMarkReason(), want.Mark)
	}
	return compare("calls", want.Calls, toJSON(names))
}

// compareLists returns an error if want is not nil, and got differs from it.
func compareLists[T comparable](what string, got, want []T) error {
	if want == nil || slices.Equal(got, want) {
		return nil
	}
	return fmt.Errorf("%s: got %v, want %v", what, got, want)
}
