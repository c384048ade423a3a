package heddle_test

import (
	"context"
	"fmt"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

// This example runs a batch of jobs, followed by a job that adds up their results. It runs in memory. A real program
// registers the same handlers on a Worker and submits with a Client.
func Example() {
	square := heddle.NewKind[int, int]("square")
	sum := heddle.NewKind[heddle.None, int]("sum")

	e := sdktest.New(t)
	square.Handle(e, func(_ context.Context, n int) (int, error) { return n * n, nil })
	sum.Handle(e, func(ctx context.Context, _ heddle.None) (total int, _ error) {
		for m, err := range square.AllResults(ctx, "squares") {
			if err != nil {
				return 0, err
			}
			total += m.Value
		}
		return total, nil
	})

	wf := heddle.NewWorkflow("sum of squares")
	squares := wf.Batch("squares")
	for n := 1; n <= 3; n++ {
		squares.Add(square.Job(n))
	}
	wf.Add(sum.Job(heddle.None{}, heddle.JobOptions{Name: "sum"})).After(squares)

	run := e.Submit(wf)
	e.Drain()
	fmt.Println(sdktest.Result(run, sum, "sum"))
	// Output: 14
}

// This example starts a report every night at 2:30, Tokyo time.
func ExampleSchedule() {
	report := heddle.NewKind[heddle.None, heddle.None]("report")

	e := sdktest.New(t) // in a program: a heddle.Worker and a heddle.Client
	report.Do(e, func(ctx context.Context, _ heddle.None) error {
		at, _ := heddle.FireTime(ctx)
		fmt.Println("report at", at.UTC().Format("15:04 MST"))
		return nil
	})
	e.PutSchedule(heddle.Schedule{Name: "nightly", Cron: "30 2 * * *", Zone: "Asia/Tokyo", Work: report.Job(heddle.None{})})
	e.Advance(48 * time.Hour)
	// Output:
	// report at 17:30 UTC
	// report at 17:30 UTC
}

// This example limits sending to two emails per minute across all workers.
func ExampleLimit() {
	send := heddle.NewKind[int, heddle.None]("send", heddle.JobOptions{Uses: []string{"smtp/example.com"}})

	e := sdktest.New(t) // in a program: a heddle.Worker and a heddle.Client
	start := e.Now()
	send.Do(e, func(_ context.Context, n int) error {
		fmt.Println("mail", n, "in minute", int(e.Now().Sub(start).Minutes()))
		return nil
	})
	e.PutLimit(heddle.Limit{Match: "smtp/*", Rate: 2, Per: time.Minute})
	for n := 1; n <= 5; n++ {
		e.Submit(send.Job(n))
	}
	e.Advance(5 * time.Minute)
	// Output:
	// mail 1 in minute 0
	// mail 2 in minute 0
	// mail 3 in minute 1
	// mail 4 in minute 1
	// mail 5 in minute 2
}

// This example sends a campaign after a person approves it. Waiting does not occupy a worker.
func ExampleApproval() {
	send := heddle.NewKind[string, heddle.None]("send")

	e := sdktest.New(t) // in a program: a heddle.Worker and a heddle.Client
	send.Do(e, func(ctx context.Context, campaign string) error {
		decision, err := heddle.DecisionOf(ctx, "ok")
		if err != nil {
			return err
		}
		fmt.Printf("sending %s: %s\n", campaign, decision.Note)
		return nil
	})

	wf := heddle.NewWorkflow("campaign")
	ask := heddle.Approval{Title: "Send to 50,000 people?"}
	ok := wf.Add(ask.Wait(24*time.Hour, heddle.JobOptions{Name: "ok"}))
	wf.Add(send.Job("spring sale")).After(ok)
	run := e.Submit(wf)

	e.Advance(3 * time.Hour)
	fmt.Println("three hours later")
	run.Approve("ok", heddle.Decision{Note: "looks good"}) // or a click on the admin page
	e.Drain()
	// Output:
	// three hours later
	// sending spring sale: looks good
}
