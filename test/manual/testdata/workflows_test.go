// The package test/manual completes these tests with Go blocks of docs/workflow-reference.md.
package page

import (
	"context"
	"errors"
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

type (
	Release struct{}
	Suite   struct{}
)

// block: NewKind[Release, string]("build")

var (
	Migrate = heddle.NewKind[Release, heddle.None]("migrate")
	release Release
	suite   Suite

	errBroken = heddle.NoRetry(errors.New("broken"))
	errSkip   = heddle.Skip("nothing to do")
)

// effectsOf runs a workflow whose build returns first, and whose test or migration returns second.
func effectsOf(t *testing.T, wf *heddle.Workflow, first, second error) (effects string) {
	e := sdktest.New(t)
	Build.Do(e, func(context.Context, Release) error { return first })
	Test.Do(e, func(context.Context, Suite) error { return second })
	Migrate.Do(e, func(context.Context, Release) error { return second })
	Publish.Do(e, func(context.Context, Release) error { effects += "publish"; return nil })
	Rollback.Do(e, func(context.Context, Release) error { effects += "rollback"; return nil })
	e.Submit(wf)
	e.Drain()
	return effects
}

func TestOnlyAFailureRollsBack(t *testing.T) {
	for errs, want := range map[[2]error]string{{nil, nil}: "publish", {errBroken, nil}: "rollback", {nil, errBroken}: "rollback", {errSkip, nil}: ""} {
		wf := heddle.NewWorkflow("release")
		// block: checks :=
		if got := effectsOf(t, wf, errs[0], errs[1]); got != want {
			t.Errorf("%v: got %q, want %q", errs, got, want)
		}
	}
}

func TestAnOptionalJobHidesNoFailure(t *testing.T) {
	for errs, want := range map[[2]error]string{{nil, nil}: "publish", {nil, errSkip}: "publish", {errBroken, nil}: "", {nil, errBroken}: ""} {
		wf := heddle.NewWorkflow("release")
		build := wf.Add(Build.Job(release))
		// block: migration :=
		if got := effectsOf(t, wf, errs[0], errs[1]); got != want {
			t.Errorf("%v: got %q, want %q", errs, got, want)
		}
	}
}
