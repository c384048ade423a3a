package conformance

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// mistake is one that the author of an SDK might make. Go's actor imitates it by editing its requests and responses.
type mistake struct {
	edit func(proto.Message)
	// caughtBy is the case that has to fail, with an error that contains complaint.
	caughtBy, complaint string
	inTurns             bool
}

var mistakes = map[string]mistake{
	"heartbeats-name-one-lease": {
		edit:     editing(func(m *heddlev1.HeartbeatRequest) { m.Held = m.Held[:min(len(m.Held), 1)] }),
		caughtBy: "heartbeats name every lease", complaint: "effects: got",
	},
	"polls-share-a-number": {
		edit:     editing(func(m *heddlev1.PollRequest) { m.Poll = 1 }),
		caughtBy: "the answer of a poll is lost", complaint: "poll number 1 twice",
	},
	"large-result-is-dropped": {
		edit:     editingReports(func(r *heddlev1.AttemptReport) { r.Result = nil }),
		caughtBy: "a result is too large", complaint: "result: got",
	},
	"integers-are-rounded": {
		edit:     editingReports(func(r *heddlev1.AttemptReport) { r.Result = bytes.ReplaceAll(r.Result, []byte("993"), []byte("992")) }),
		caughtBy: "an integer above 2^53", complaint: "result: got",
	},
	"error-codes-are-dropped": {
		edit:     editingReports(func(r *heddlev1.AttemptReport) { r.ErrorCodes = nil }),
		caughtBy: "an error has a code", complaint: "codes: got",
	},
	"stored-steps-are-ignored": {
		edit:     editing(func(m *heddlev1.ReadStepsResponse) { m.Steps, m.Jobs = nil, nil }),
		caughtBy: "a step is not repeated", complaint: "effects: got",
	},
	"keys-ignore-a-retry": {
		edit:     editingStates(func(s *heddlev1.FlowState) { clear(s.GetForgotten()) }),
		caughtBy: "keys of forgotten calls", complaint: "keys: got",
	},
	"messages-have-no-id": {
		edit:     editing(func(m *heddlev1.PostRequest) { m.Id = "" }),
		caughtBy: "the answer to a post is lost", complaint: "result: got",
	},
	"order-of-answers-is-not-stored": {
		edit: editingReports(func(r *heddlev1.AttemptReport) {
			for _, c := range r.GetRound().GetCalls() {
				c.After = nil
			}
		}),
		caughtBy: "children one after the other", complaint: "but Go alone stores", inTurns: true,
	},
}

// editing returns an edit of the messages of one type.
func editing[M proto.Message](edit func(M)) func(proto.Message) {
	return func(message proto.Message) {
		if m, ok := message.(M); ok {
			edit(m)
		}
	}
}

func editingReports(edit func(*heddlev1.AttemptReport)) func(proto.Message) {
	return editing(func(m *heddlev1.ReportRequest) {
		for _, report := range m.GetReports() {
			edit(report)
		}
	})
}

func editingStates(edit func(*heddlev1.FlowState)) func(proto.Message) {
	return func(message proto.Message) {
		switch m := message.(type) {
		case *heddlev1.ReadCallsResponse:
			edit(m.GetState())
		case *heddlev1.PollResponse:
			for _, leased := range m.GetStates() {
				edit(leased.GetState())
			}
		}
	}
}

func (m mistake) intercept(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		m.edit(req.Any().(proto.Message))
		res, err := next(ctx, req)
		if err == nil {
			m.edit(res.Any().(proto.Message))
		}
		return res, err
	}
}

func interceptorsFor(names []string) (interceptors []connect.Interceptor) {
	for _, name := range names {
		interceptors = append(interceptors, connect.UnaryInterceptorFunc(mistakes[name].intercept))
	}
	return interceptors
}

func TestBrokenActorsFail(t *testing.T) {
	e := startEngine(t, time.Hour)
	cases := readCases(t)
	for name, m := range mistakes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSuite(t, e, program{name: "the broken actor", command: goActor.command + " " + name})
			play := s.playAlone
			if m.inTurns {
				play = s.playInTurns
			}
			i := slices.IndexFunc(cases, func(c *testCase) bool { return c.Name == m.caughtBy })
			if i < 0 {
				t.Fatalf("there is no case %q", m.caughtBy)
			}
			if err := play(t, cases[i]); err == nil || !strings.Contains(err.Error(), m.complaint) {
				t.Errorf("the case %q should fail with %q, but has ended with: %v", m.caughtBy, m.complaint, err)
			}
		})
	}
}

func TestProgramsThatAreNoActors(t *testing.T) {
	e := startEngine(t, time.Hour)
	for command, complaint := range map[string]string{
		"./no-such-actor": "exit status 127",
		"echo starting":   "logs go to standard error",
		"echo {}":         `it has to be like {"lacks": []}`,
	} {
		err := newSuite(t, e, program{name: "the program", command: command}).playAlone(t, &testCase{})
		if err == nil || !strings.Contains(err.Error(), complaint) {
			t.Errorf("%s: got %v, want an error with %q", command, err, complaint)
		}
	}
}
