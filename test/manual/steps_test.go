package manual

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

// The table in steps.md shows a graph before and after a retry with Downstream.
func TestWhatAJobHasAdded(t *testing.T) {
	branch, find, suite := heddle.NewSignal[string]("branch"), heddle.NewKind[int, int]("find"), heddle.NewKind[string, int]("suite")
	e := sdktest.New(t)
	find.Do(e, func(ctx context.Context, _ int) error {
		for _, name := range []string{"unit", "browser"} {
			heddle.Then(ctx).Add(suite.Job(name, heddle.JobOptions{Name: name}))
		}
		return nil
	})
	suite.Do(e, func(_ context.Context, name string) error {
		if name == "browser" {
			return errors.New("no display")
		}
		return nil
	})
	wf := heddle.NewWorkflow("release")
	named := wf.Add(branch.Wait(0, heddle.JobOptions{Name: "branch"}))
	wf.Batch("tests").After(named).Add(find.Job(0, heddle.JobOptions{Name: "find"}))
	run := e.Submit(wf)

	_, section, _ := strings.Cut(read(t, "repair-reference.md"), "### Replaced jobs")
	section, _, _ = strings.Cut(section, "\n## ")
	wantColumn := func(cell string) {
		t.Helper()
		cells := regexp.MustCompile(cell).FindAllStringSubmatch(section, -1)
		if len(cells) == 0 {
			t.Fatal("the table is missing")
		}
		for _, m := range cells {
			if got := run.Outcome(m[1]).String(); got != m[2] {
				t.Errorf("%s is %s, but the page says %s", m[1], got, m[2])
			}
		}
	}
	sdktest.Send(run, branch, "branch", "old")
	e.Drain()
	wantColumn("(?m)^\\| `(\\S+)` (\\w+) \\|")

	sdktest.Stub(e, suite, 0)
	run.RetryDownstream("branch")
	sdktest.Send(run, branch, "branch", "main")
	e.Drain()
	wantColumn("(?m)`(\\S+)` (\\w+) \\|$")
}
