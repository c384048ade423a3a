package heddle_test

import (
	"context"
	"fmt"
	"log"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

// This example lists one customer's emails that have failed since yesterday, with their errors.
func ExampleClient_Jobs() {
	failed := heddle.JobFilter{Kind: "mail", Tenant: "acme", States: []heddle.State{heddle.StateFailed}, EndedFrom: time.Now().Add(-24 * time.Hour)}
	for job, err := range connect().Jobs(context.Background(), failed) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s %s: %s\n", job.ID, job.Args, job.Error)
	}
}

// After a mail server outage, this example retries ten emails first, and retries the rest only if those ten succeed.
func ExampleClient_RetryJobs() {
	ctx := context.Background()
	op, err := connect().RetryJobs(ctx, heddle.JobFilter{Kind: "mail", Error: "connection refused"}, heddle.RetryJobsOptions{TryFirst: 10})
	if err != nil {
		log.Fatal(err)
	}
	status, err := op.Wait(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(status.Changed, "of", status.Total, "jobs were retried", status.Error)
}

// This example cancels all jobs of a customer. The engine completes the operation even if the program does not wait for
// it.
func ExampleClient_CancelJobs() {
	_, err := connect().CancelJobs(context.Background(), heddle.JobFilter{Tenant: "acme"}, heddle.CancelJobsOptions{Note: "account closed"})
	if err != nil {
		log.Fatal(err)
	}
}

// Each product is indexed by one job at a time, however often it is submitted.
func ExampleJob_UniqueKey() {
	index := heddle.NewKind[int, heddle.None]("index", heddle.JobOptions{UniqueByArgs: true})

	e := sdktest.New(t) // in a program: a heddle.Worker and a heddle.Client
	index.Do(e, func(context.Context, int) error { return nil })
	first := e.Submit(index.Job(7))
	fmt.Println(first.Submitted(), e.Submit(index.Job(7)).Submitted(), e.Submit(index.Job(8)).Submitted())

	key := index.Job(7).UniqueKey()
	fmt.Println(key, e.Find(key).ID() == first.ID())
	// Output:
	// created joined created
	// index:cd442a30a4260644dec5cda44797e9e7 true
}

// The cache is filled as soon as the schedule exists, and then every hour.
func ExampleSchedule_runOnCreate() {
	warm := heddle.NewKind[heddle.None, heddle.None]("warm")

	e := sdktest.New(t) // in a program: a heddle.Worker and a heddle.Client
	start := e.Now()
	warm.Do(e, func(context.Context, heddle.None) error {
		fmt.Println("after", e.Now().Sub(start).Round(time.Minute))
		return nil
	})
	e.PutSchedule(heddle.Schedule{Name: "cache", Cron: "@every 1h", RunOnCreate: true, Work: warm.Job(heddle.None{})})
	e.Advance(2 * time.Hour)
	// Output:
	// after 0s
	// after 1h0m0s
	// after 2h0m0s
}
