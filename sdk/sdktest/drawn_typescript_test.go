//go:build slow

package sdktest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/internal/test/drawn"
	"github.com/heddle-io/heddle/internal/test/rounds"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// In TypeScript, drawn programs keep the same properties, also with Promise.all and Promise.race. Those without store what they do in Go.
func TestDrawnFlowsInTypeScript(t *testing.T) {
	rounds.Long(t)
	node := startNode(t, bundleDrawnProgram(t))
	failures := 0
	for seed := *drawnSeed; seed < *drawnSeed+cmp.Or(*drawnCases, 150) && failures < 3; seed++ {
		err := playOnNode(node, drawn.BranchSeeds+seed)
		for _, first := range []uint64{drawn.BasicSeeds, drawn.SagaSeeds, drawn.TurnSeeds} {
			err = errors.Join(err, compareWithGo(node, first+seed))
		}
		if err != nil {
			t.Error(err)
			failures++
		}
	}
}

// brokenRules are edits of the TypeScript SDK that each break a rule. The search for a case that notices it begins at the seed.
var brokenRules = []struct {
	rule, code, broken string
	seed               uint64
}{
	{"answers keep their order", "call.notes.readOrder || this.#ranksByAfter.get(call.place)", "undefined", drawn.BranchSeeds},
	{"the last branch gets a number", "|| this.#hadBranches", "", drawn.BranchSeeds + 42},
	{"a retry clears the number", "call.editNotes({ readOrder: 0 })", "{}", drawn.BranchSeeds + 8},
	{"branches are not awaited", "children[0] && !answers.hasBranches", "children[0]", drawn.BranchSeeds + 182},
	{"the option undo runs", "child.hasSucceeded &&", "child.answerRead && child.hasSucceeded &&", drawn.BranchSeeds + 234},
	{"running steps are stored", "while (this.isBusy)", "while (false)", drawn.BranchSeeds + 360},
	{"undos are owed", "this.count >= this.#owed.count", "true", drawn.BasicSeeds + 40},
	{"undos have their own answers", "this.names.nextInUndo(", "this.names.next(", drawn.BasicSeeds + 16},
	{"a stopping flow makes no calls", "this.state.stopping || this.undoMarker", "this.undoMarker", drawn.BasicSeeds},
	{"a cancel ends a stuck flow", "|| stopsWhereCodeFails", "", drawn.BasicSeeds},
	{"rejections stand", "this.#owedRejection = call", "{}", drawn.BasicSeeds + 2547},
	{"renames are noticed", "|| first.tooMany", "|| true", drawn.BasicSeeds},
	{"late work keeps the clock", "if (!keepsClock)", "", drawn.BasicSeeds + 40271},
	{"flows refuse late calls", "this.isStrict && this.position.isBehind", "false", drawn.BasicSeeds + 89},
	{"flows store steps first", "!answers.hasBranches && isUndoing", "!answers.hasBranches", drawn.BasicSeeds + 3229},
	{"since makes an old history strict", "|| this.markers.length > 0", "", drawn.BasicSeeds + 8745},
	{"undos wait for stored calls", "this.count > 0 ? describeMissedCall(", "false ? describeMissedCall(", drawn.SagaSeeds + 1392},
	{"branches do not mix", "!isListed(marker) && !maySkip(marker)", "false", drawn.TurnSeeds + 115},
	{"since follows stored work", "this.branches.choice.ignored.includes(stored.place)", "false", drawn.TurnSeeds},
	{"the preview names late calls", "this.preview?.noteLateCall(call)", "{}", drawn.BasicSeeds + 104},
}

// The properties alone, without the comparison with Go, would notice the loss of each of those rules.
func TestDrawnFlowsInTypeScriptNeedTheirRules(t *testing.T) {
	rounds.Long(t)
	const most = 3000
	program := bundleDrawnProgram(t)
	intact := startNode(t, program)
	for _, edit := range brokenRules {
		t.Run(edit.rule, func(t *testing.T) {
			if n := strings.Count(program, edit.code); n != 1 {
				t.Fatalf("the SDK has %q %d times; update brokenRules", edit.code, n)
			}
			broken := startNode(t, strings.Replace(program, edit.code, edit.broken, 1))
			for seed := edit.seed; seed < edit.seed+most; seed++ {
				if err := playOnNode(broken, seed); err == nil {
					continue
				}
				t.Logf("case %d fails", seed)
				if err := playOnNode(intact, seed); err != nil {
					t.Errorf("it fails with the rule too: %v", err)
				}
				return
			}
			t.Errorf("%d cases pass without it", most)
		})
	}
}

// bundleDrawnProgram returns the interpreter of drawn programs with the TypeScript SDK, as one file.
func bundleDrawnProgram(t *testing.T) string {
	cmd := exec.CommandContext(t.Context(), "node_modules/.bin/esbuild", "test/drawn/main.ts", "--bundle", "--format=esm", "--platform=node", "--target=node26")
	cmd.Dir = "../typescript"
	cmd.Stderr = t.Output()
	program, err := cmd.Output()
	if err != nil {
		t.Fatalf(`bundle the TypeScript SDK: %v; run "npm ci" in sdk/typescript first`, err)
	}
	return string(program)
}

// abortingStage tells Node if the attempt was aborted during a step, as a worker would. A round then stores the step's
// result at once, instead of holding it back for the next write.
type abortingStage struct{ nodeStage }

func (s abortingStage) PlayRound(ctx context.Context, release drawn.Release, observe func(drawn.Observation) string) ([]byte, error) {
	return s.nodeStage.PlayRound(ctx, release, func(o drawn.Observation) string {
		answer := observe(o)
		if o.Type == "performs" && answer == "done" && ctx.Err() != nil {
			return "done, but aborted"
		}
		return answer
	})
}

func playOnNode(node *nodeProcess, seed uint64) error {
	stage := newDrawnStage(node.t)
	return drawn.Play(abortingStage{nodeStage{stage, node}}, seed, "", stage.e.Now())
}

// goStage notices the one case in which the languages store different calls. If a cancel comes during a step that a waiting
// receive follows, Go stores the answer and the receive in one write. TypeScript stores the answer first, and learns of the cancel.
type goStage struct {
	*drawnStage
	cancels                int
	hasReceivedAfterCancel bool
}

func (s *goStage) Command(c drawn.Command, call string) bool {
	if c == drawn.Cancel || c == drawn.CancelMany || c == drawn.Force {
		s.cancels++
	}
	return s.drawnStage.Command(c, call)
}

func (s *goStage) Start(handlers map[string]heddle.HandlerFunc, run heddle.Job) {
	for kind, handle := range handlers {
		handlers[kind] = func(ctx context.Context, args []byte) ([]byte, error) {
			before := s.cancels
			result, err := handle(ctx, args)
			if report := attempt.From(ctx).RoundResult; report != nil && report.Parked && report.CarriesAnswer && s.cancels > before {
				s.hasReceivedAfterCancel = true
			}
			return result, err
		}
	}
	s.drawnStage.Start(handlers, run)
}

// compareWithGo plays a case in both languages. Its events depend on each round and step, so those have to be the same too.
func compareWithGo(node *nodeProcess, seed uint64) error {
	inNode, inGo := newDrawnStage(node.t), &goStage{drawnStage: newDrawnStage(node.t)}
	start := inGo.e.Now()
	inNode.e.now = start
	if err := errors.Join(drawn.Play(abortingStage{nodeStage{inNode, node}}, seed, "", start), drawn.Play(inGo, seed, "", start)); err != nil {
		return err
	}
	if inGo.hasReceivedAfterCancel {
		return nil
	}
	got, want := strings.Split(inNode.storedText(), "\n"), strings.Split(inGo.storedText(), "\n")
	for i := range min(len(got), len(want)) { // only the last line is empty, so this also finds a difference in length
		if got[i] != want[i] {
			return fmt.Errorf("seed %d: TypeScript has stored\n%s\nbut Go has stored\n%s", seed, got[i], want[i])
		}
	}
	return nil
}

// storedText describes all that the flows of the last run have stored.
func (s *drawnStage) storedText() string {
	var text strings.Builder
	for _, n := range s.run.sim.Nodes() {
		if !n.Flow {
			continue
		}
		f := s.run.jobs[n.ID].flow
		fmt.Fprintf(&text, "flow %d %v, mark %v, undos {%v}, unreached %v\n", n.ID, n.Outcome, f.mark, f.owed.undos, f.unreached)
		for _, c := range f.calls {
			c = proto.CloneOf(c)
			if n := c.GetNotes(); n != nil { // Go needs Take to reply and TypeScript lacks it, so the notes of Take differ
				n.StaysOpen, n.SentUs, n.CallsAtReply = false, 0, 0
			}
			fmt.Fprintf(&text, "\t%v\n", c)
		}
	}
	return text.String()
}
