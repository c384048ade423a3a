package cli

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/await"
	heddle "github.com/heddle-io/heddle/sdk"
)

func TestAFlowIsOneThingInTheTerminal(t *testing.T) {
	t.Parallel()
	url, _ := startEngine(t, func(*engine.Config) {})
	c := sdkClient(t, url)
	plan, trip, next := heddle.NewFlowKind[int, int]("plan"), heddle.NewFlowKind[int, int]("trip"), heddle.NewSignal[heddle.None]("next")
	w := heddle.NewWorker(c, heddle.WorkerConfig{})
	plan.Do(w, func(f *heddle.Flow, left int) error {
		if left > 0 {
			return plan.Again(left - 1)
		}
		next.Receive(f)
		return nil
	})
	trip.Handle(w, func(f *heddle.Flow, _ int) (int, error) { return plan.Run(f, 0, heddle.JobOptions{Name: "stay"}) })
	works(t, w)
	const uuidKey = "0f8fad5b-d9cb-469f-a165-70867728950e"
	var ids []string
	for _, job := range []heddle.Job{
		plan.Job(2, heddle.JobOptions{Unique: "plans/ann"}), trip.Job(0, heddle.JobOptions{Unique: "trip:7"}),
		plan.Job(1, heddle.JobOptions{Unique: uuidKey}), plan.Job(1, heddle.JobOptions{Unique: "kind:bob"}),
	} {
		run, err := c.Submit(t.Context(), job)
		if err != nil {
			t.Fatal(err)
		}
		ids = append(ids, run.ID())
	}
	first := ids[0]
	for _, s := range []struct {
		args string
		code int
		says string
		// until repeats the command until it says so.
		until bool
	}{
		{"list --by workflow", 0, `^ID[^\n]*\n([^\n]* waiting [^\n]*\n){4}$`, true},
		{"explain trip:7", 0, `waiting for the message`, true},
		{"list --by workflow unique:plans/ann", 0, `\n\S+ +plan +plans/ann +waiting [^\n]*\n$`, false},
		{"list unique:plans/ann", 0, `(?s)waiting.*continued.*continued`, false},
		{"show plans/ann", 0, `state +waiting\n`, false},
		{"show " + first[len(first)-8:], 0, `(?s)job +` + first + `.*state +continued\n.*an earlier run of a flow that continued as new; the flow's state is "waiting"`, false},
		{"show " + first + " --runs", 0, `(?s)waiting.*continued.*` + first + `[^\n]*continued[^\n]*\n$`, false},
		{"show deadbeef", 1, `no ID begins with deadbeef, and no recent ID ends with it`, false},
		{"post trip:7 next", 0, `its child flow "stay" is\nto redirect the message to the child: heddle mailbox redirect ` + ids[1] + ` next --to ` + ids[1] + `/2\n`, false},
		{"mailbox redirect " + ids[1] + " next --to " + ids[1] + "/2 -y", 0, `redirected 1 message`, false},
		{"watch trip:7", 0, `succeeded`, false},
		{"delete " + first + " -y", 1, `has not finished`, false},
		{"pause plans/ann", 0, `paused`, false},
		{"show plans/ann", 0, `state +paused\n`, false},
		// Without the pause, the worker could finish a cancelled flow before the engine responds to the cancel.
		{"queue pause default", 0, `paused`, false},
		{"cancel " + first + "/1", 0, `asked to stop`, false},
		{"cancel " + uuidKey, 0, `asked to stop`, false},
		{"cancel --unique kind:bob", 0, `asked to stop`, false},
		{"list --by workflow -s cancelled -q", 0, `^$`, false},
		{"queue resume default", 0, `resumed`, false},
		{"list --by workflow -s cancelled", 0, `^ID[^\n]*\n([^\n]* cancelled[^\n]*\n){3}$`, true},
		{"audit", 0, `pause [^\n]*\(plan plans/ann\)`, false},
		{"delete " + first + " --dry-run", 0, `would delete 3 jobs`, false},
		{"delete " + first + " -y", 0, `deleted 3 runs`, false},
		{"delete unique:" + uuidKey + " -y", 0, `deleted 2 jobs`, false},
		{"operation list -o json", 0, `\(erased\)`, false},
		{"cancel plans/ann", 1, `found no ID, unique key or kind`, false},
	} {
		err := await.PollFor(await.Patience, func() error {
			got := call(t, []string{"HEDDLE_ENGINE=" + url}, strings.Fields(s.args)...)
			if got.code == s.code && regexp.MustCompile(s.says).MatchString(got.out+got.err) {
				return nil
			}
			err := fmt.Errorf("code %d, want %d and %s:\n%s%s", got.code, s.code, s.says, got.out, got.err)
			if s.until {
				return err
			}
			return await.Abort(err)
		})
		if err != nil {
			t.Errorf("heddle %s: %v", s.args, err)
		}
	}
}
