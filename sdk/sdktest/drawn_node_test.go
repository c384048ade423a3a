//go:build slow

package sdktest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/drawn"
	"github.com/heddle-io/heddle/internal/test/installed"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// nodeProcess runs sdk/typescript/test/drawn/main.ts. The two take turns, with a line of JSON each.
type nodeProcess struct {
	t   *testing.T
	in  *json.Encoder
	out *json.Decoder
}

// nodeMessage is a line from that program. Proto is a Round to store, or the AttemptReport with which the round ends.
type nodeMessage struct {
	drawn.Observation
	NeedsAnswer bool
	Proto       []byte
	Nodes       []int32
	Findings    []heddle.Finding
}

func startNode(t *testing.T, program string) *nodeProcess {
	file := filepath.Join(t.TempDir(), "drawn.mjs")
	writeErr := os.WriteFile(file, []byte(program), 0o600)
	cmd := exec.CommandContext(t.Context(), installed.Program(t, "node"), file)
	cmd.Stderr = t.Output()
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(writeErr, inErr, outErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test's context has killed it
	return &nodeProcess{t: t, in: json.NewEncoder(in), out: json.NewDecoder(out)}
}

func (n *nodeProcess) must(err error) {
	if err != nil {
		n.t.Fatalf("talk to Node: %v", err)
	}
}

func (n *nodeProcess) receive() (m nodeMessage) {
	n.must(n.out.Decode(&m))
	return m
}

func (n *nodeProcess) marshal(m proto.Message) []byte {
	body, err := proto.Marshal(m)
	n.must(err)
	return body
}

// nodeStage is a drawnStage whose rounds the TypeScript SDK plays.
type nodeStage struct {
	*drawnStage
	*nodeProcess
}

var _ drawn.Peer = nodeStage{}

func (s nodeStage) PlayRound(ctx context.Context, release drawn.Release, observe func(drawn.Observation) string) ([]byte, error) {
	a := attempt.From(ctx)
	engine := a.Backend.(attempt.FlowBackend)
	state, err := engine.ReadCalls(ctx)
	s.must(err)
	open := &heddlev1.OpenFlow{Job: a.Lease, State: state}
	s.must(s.in.Encode(map[string]any{"Release": release, "Flow": s.marshal(open), "Key": heddle.IdempotencyKey(ctx)}))
	for isLost := false; ; {
		var answer any
		m := s.receive()
		switch m.Type {
		case "reports":
			report := &heddlev1.AttemptReport{}
			s.must(proto.Unmarshal(m.Proto, report))
			a.RoundResult = roundResultOf(report, isLost)
			return report.GetResult(), a.RoundResult.Err
		case "stores":
			round := &heddlev1.Round{}
			s.must(proto.Unmarshal(m.Proto, round))
			stored, err := engine.StoreCalls(ctx, round)
			s.must(err)
			answer = s.marshal(stored)
		case "cancels nodes":
			s.must(engine.CancelCalls(ctx, m.Nodes))
		default:
			answer = observe(m.Observation)
			isLost = isLost || answer == drawn.WorkerIsLost
		}
		if m.NeedsAnswer {
			s.must(s.in.Encode(answer))
		}
	}
}

func roundResultOf(report *heddlev1.AttemptReport, isLost bool) *attempt.RoundResult {
	if isLost {
		return &attempt.RoundResult{Err: ErrWorkerLost, CutOff: true}
	}
	result := &attempt.RoundResult{Round: report.GetRound(), Parked: report.GetEnding() == heddlev1.Ending_ENDING_PARKED, CutOff: report.GetCutOff(), Undos: report.Undos}
	if report.GetError() != "" {
		result.Err = &attempt.ControlError{Ending: report.GetEnding(), Err: attempt.WithCodes(errors.New(report.GetError()), report.GetErrorCodes())}
	}
	return result
}

func (s nodeStage) PreviewRelease(release drawn.Release) map[string][]heddle.Finding {
	byID := map[string][]heddle.Finding{}
	for _, open := range s.e.openFlows() {
		s.must(s.in.Encode(map[string]any{"Release": release, "Flow": s.marshal(open), "IsPreview": true}))
		byID[open.GetId()] = s.receive().Findings
	}
	byPath := map[string][]heddle.Finding{}
	for path, id := range s.flowNodes() {
		byPath[path] = byID[fmt.Sprintf("%s/%d", s.run.ID(), id)]
	}
	return byPath
}
