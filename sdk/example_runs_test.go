package heddle_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/google/uuid"

	heddle "github.com/heddle-io/heddle/sdk"
)

// connect makes the client of the examples below.
func connect() *heddle.Client {
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{"http://localhost:7400"}})
	if err != nil {
		log.Fatal(err)
	}
	return client
}

// Call submits one job and waits for its result.
func ExampleKind_Call() {
	answer, err := greet.Call(context.Background(), connect(), "world")
	var ended *heddle.OutcomeError
	switch {
	case errors.As(err, &ended):
		fmt.Println(ended.Outcome, ended.Message)
	case err != nil:
		log.Fatal(err) // no response, but the job may still run
	default:
		fmt.Println(answer)
	}
}

// This example retries failed jobs after the cause is fixed. Jobs that were skipped because of the failure wait for
// their parents again.
func ExampleRun_Retry() {
	ctx := context.Background()
	run := connect().Run("01890a5d-ac96-774b-bcce-b302099a8057")
	jobs, err := run.Retry(ctx, heddle.RetryOptions{Path: "emails"})
	if errors.Is(err, heddle.ErrRefused) {
		fmt.Println("nothing to retry:", err)
		return
	}
	if err != nil {
		log.Fatal(err)
	}
	outcome, err := run.Wait(ctx)
	fmt.Println(jobs, "jobs ran again:", outcome, err)
}

// This example shows the progress of a workflow. To list its errors, use [heddle.Run.Failures].
func ExampleRun_Get() {
	run := connect().Run("01890a5d-ac96-774b-bcce-b302099a8057")
	status, err := run.Get(context.Background())
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s: %d of %d jobs have ended, %d failed\n", status.State, status.Jobs.Ended(), status.Jobs.Total, status.Jobs.Failed)
}

// An open batch accepts new jobs until it is sealed.
func ExampleRun_Append() {
	ctx := context.Background()
	wf := heddle.NewWorkflow("uploads")
	files := wf.Batch("files", heddle.BatchOptions{Open: true})
	wf.Add(greet.Job("all there")).After(files)
	run, err := connect().Submit(ctx, wf)
	if err != nil {
		log.Fatal(err)
	}
	for _, name := range []string{"a.csv", "b.csv"} {
		if err := run.Append(ctx, "files", func(g *heddle.Group) { g.Add(greet.Job(name)) }); err != nil {
			log.Fatal(err)
		}
	}
	if err := run.Seal(ctx, "files"); err != nil {
		log.Fatal(err)
	}
}

// To make Submit safe to repeat after a crash, generate the workflow ID yourself and save it before you submit.
func ExampleWorkflowOptions() {
	id := uuid.Must(uuid.NewV7()).String() // kept in the order's row
	wf := heddle.NewWorkflow("order", heddle.WorkflowOptions{ID: id})
	wf.Add(greet.Job("customer"))
	run, err := connect().Submit(context.Background(), wf)
	switch {
	case errors.Is(err, heddle.ErrAlreadyExists):
		log.Fatal("the id belongs to another graph: ", err)
	case err != nil:
		log.Fatal(err) // try again with the same id
	}
	fmt.Println(run.ID())
}

// This example reads results outside a handler.
func ExampleKind_AllResultsOf() {
	run := connect().Run("01890a5d-ac96-774b-bcce-b302099a8057")
	for m, err := range greet.AllResultsOf(context.Background(), run, "greetings") {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(m.Node, m.Outcome, m.Value, m.Error)
	}
}

// The unique key deduplicates a double click on "Order": the second Submit returns the run that the first one created.
func ExampleWorkflowOptions_unique() {
	wf := heddle.NewWorkflow("order", heddle.WorkflowOptions{Unique: "order-7"})
	wf.Add(greet.Job("customer"))
	run, err := connect().Submit(context.Background(), wf)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(run.ID(), run.Submitted()) // "created", or "joined"
}

// This example looks up a run by its unique key.
func ExampleClient_Find() {
	ctx := context.Background()
	run, err := connect().Find(ctx, "order-7")
	if errors.Is(err, heddle.ErrNotFound) {
		fmt.Println("nobody has ordered yet")
		return
	}
	if err != nil {
		log.Fatal(err)
	}
	outcome, err := run.Wait(ctx)
	fmt.Println(outcome, err)
}

type payment struct{ Cents int }

var (
	invoice = heddle.NewKind[string, heddle.None]("invoice")
	ship    = heddle.NewKind[string, heddle.None]("ship")
	remind  = heddle.NewKind[string, heddle.None]("remind")
	paid    = heddle.NewSignal[payment]("order.paid")
)

// An order waits up to two days for its payment, without occupying a worker.
func ExampleSignal() {
	wf := heddle.NewWorkflow("order", heddle.WorkflowOptions{Unique: "order-7"})
	sent := wf.Add(invoice.Job("order-7"))
	wait := wf.Add(paid.Wait(48*time.Hour, heddle.JobOptions{Name: "paid"})).After(sent)
	wf.Add(ship.Job("order-7")).After(wait)
	wf.Add(remind.Job("order-7")).After(wait.On(heddle.Failed))

	ctx, client := context.Background(), connect()
	if _, err := client.Submit(ctx, wf); err != nil {
		log.Fatal(err)
	}

	// Later, in the webhook of the payment provider:
	run, err := client.Find(ctx, "order-7")
	if err != nil {
		log.Fatal(err)
	}
	if err := paid.Send(ctx, run, "paid", payment{Cents: 500}); err != nil {
		log.Fatal(err)
	}
}
