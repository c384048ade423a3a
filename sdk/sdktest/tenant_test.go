package sdktest_test

import (
	"context"
	"slices"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

// The tenant's limit shows which jobs have its tenant: they start one hour apart.
func TestJobsInheritTheTenantOfTheirWorkflow(t *testing.T) {
	e := sdktest.New(t)
	step := heddle.NewKind[string, heddle.None]("step")
	step.Do(e, func(ctx context.Context, name string) error {
		if name == "first" {
			heddle.Then(ctx).Add(step.Job("added"))
			heddle.Then(ctx).Add(step.Job("own", heddle.JobOptions{Tenant: "other"}))
		}
		return nil
	})
	e.PutLimit(heddle.Limit{Match: "tenant/t07", Rate: 1, Per: time.Hour})
	wf := heddle.NewWorkflow("digest", heddle.WorkflowOptions{Tenant: "t07"})
	wf.Add(step.Job("first"))
	e.Submit(wf)
	e.Drain()
	if got := sdktest.Calls(e, step); !slices.Equal(got, []string{"first", "own"}) {
		t.Errorf("within the hour, %q have run", got)
	}
	e.Advance(time.Hour)
	if got := sdktest.Calls(e, step); !slices.Contains(got, "added") {
		t.Errorf("after an hour, %q have run", got)
	}
}
