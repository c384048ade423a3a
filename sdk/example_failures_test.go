package heddle_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"slices"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
	"github.com/heddle-io/heddle/sdk/table"
)

var welcome = heddle.NewKind[string, heddle.None]("mail.welcome")

// This example lists the failed jobs of a run with their errors.
func ExampleRun_Failures() {
	run := connect().Run("01890a5d-ac96-774b-bcce-b302099a8057")
	for f, err := range run.Failures(context.Background()) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s (%s), attempt %d: %s\n", f.Path, f.Kind, f.Attempt, f.Error)
		if !f.NextAt.IsZero() {
			fmt.Println("runs again at", f.NextAt)
		}
	}
}

// This example finds out why a job is not running, such as that no worker handles its kind.
func ExampleRun_Explain() {
	run := connect().Run("01890a5d-ac96-774b-bcce-b302099a8057")
	reasons, err := run.Explain(context.Background(), "emails")
	if err != nil {
		log.Fatal(err)
	}
	for _, r := range reasons {
		fmt.Println(r)
	}
}

// This example reports failures to an error tracker. The worker also logs them.
func ExampleWorkerConfig_onFailure() {
	report := func(err error, tags ...string) {} // stands in for your error tracker
	worker := heddle.NewWorker(connect(), heddle.WorkerConfig{
		OnFailure: func(ctx context.Context, f heddle.Failure) {
			if f.Final || errors.Is(f.Err, heddle.ErrPanic) {
				job := heddle.JobInfo(ctx)
				report(f.Err, job.Kind, job.ID(), f.Stack)
			}
		},
	})
	welcome.Do(worker, func(context.Context, string) error { return nil })
}

// This example lists the workflows with a given name that failed in the last day, newest first.
func ExampleClient_List() {
	failed := heddle.Filter{Name: "order", State: heddle.StateFailed, From: time.Now().AddDate(0, 0, -1)}
	for status, err := range connect().List(context.Background(), failed) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(status.ID, status.CreatedAt, status.Jobs.Failed)
	}
}

// This example builds a batch with one job per row of a file. If reading the file fails, Submit returns the error and
// stores nothing.
func ExampleGroup_AddSeq() {
	wf := heddle.NewWorkflow("welcome")
	wf.Batch("emails").AddSeq(func(yield func(heddle.Job, error) bool) {
		for row, err := range table.Read("table/testdata/members.csv", table.Options{Columns: []string{"email"}}) {
			if !yield(welcome.Job(row.Get("email")), err) {
				return
			}
		}
	})

	e := sdktest.New(t) // in a program: client.Submit(ctx, wf)
	sdktest.Stub(e, welcome, heddle.None{})
	e.Submit(wf)
	e.Drain()
	fmt.Println(slices.Compact(sdktest.Calls(e, welcome)))
	// Output: [zoe@example.org kwame@example.org]
}

// This example uses the arguments of failed jobs to report whose emails were not sent.
func ExampleKind_ArgsOf() {
	e := sdktest.New(t)
	welcome.Do(e, func(_ context.Context, to string) error {
		if to == "bob@example.org" {
			return heddle.NoRetry(errors.New("no such address"))
		}
		return nil
	})
	greet.Handle(e, func(ctx context.Context, _ string) (string, error) {
		for m, err := range welcome.AllResults(ctx, "emails") {
			if err != nil {
				return "", err
			}
			if m.Outcome == heddle.Failed {
				to, err := welcome.ArgsOf(m)
				if err != nil {
					return "", err
				}
				fmt.Println(to, m.Error)
			}
		}
		return "", nil
	})

	wf := heddle.NewWorkflow("welcome")
	emails := wf.Batch("emails")
	emails.Add(welcome.Job("ada@example.org"))
	emails.Add(welcome.Job("bob@example.org"))
	wf.Add(greet.Job("report")).After(emails.On(heddle.Finished))
	e.Submit(wf)
	e.Drain()
	// Output: bob@example.org no such address
}

// This example delays a whole workflow until night.
func ExampleWorkflowOptions_runAt() {
	e := sdktest.New(t)
	sdktest.Stub(e, welcome, heddle.None{})
	wf := heddle.NewWorkflow("nightly", heddle.WorkflowOptions{RunAt: e.Now().Add(5 * time.Hour)})
	first := wf.Add(welcome.Job("ada@example.org"))
	wf.Add(welcome.Job("bob@example.org")).After(first)
	run := e.Submit(wf)
	e.Advance(4 * time.Hour)
	fmt.Println("too early:", len(sdktest.Calls(e, welcome)))
	e.Advance(time.Hour)
	fmt.Println("in time:", len(sdktest.Calls(e, welcome)), run.Outcome(""))
	// Output:
	// too early: 0
	// in time: 2 succeeded
}
