// The package test/manual compiles these tests with the program of docs/workflows.md.
package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

func TestAFailedPageIsNotTolerated(t *testing.T) {
	e, isDown := sdktest.New(t), true
	register(e)
	ListPage.Do(e, func(ctx context.Context, page Page) error {
		if page.Cursor != "" && isDown {
			return errors.New("the database is down")
		}
		return listPage(ctx, page)
	})
	wf := heddle.NewWorkflow("billing")
	wf.Batch("invoices", heddle.BatchOptions{Tolerance: heddle.Count(5)}).AddFrom(ListPage.Job(Page{}))
	run := e.Submit(wf)
	e.Drain()
	if charges := sdktest.Calls(e, Charge); run.Outcome("") != heddle.Failed || len(charges) != 3 {
		t.Errorf("during the outage: %v after the charges %v", run.Outcome(""), charges)
	}
	isDown = false
	run.Retry("")
	e.Drain()
	if charges := sdktest.Calls(e, Charge); run.Outcome("") != heddle.Succeeded || len(charges) != 5 {
		t.Errorf("after the retry: %v after the charges %v", run.Outcome(""), charges)
	}
}

func TestAFailedStageShowsOnlyInItsOwnResults(t *testing.T) {
	e := sdktest.New(t)
	register(e)
	Compute.Handle(e, func(_ context.Context, invoice Invoice) (int, error) {
		if invoice.Customer == "ada" {
			return 0, heddle.NoRetry(errors.New("no plan"))
		}
		return 500, nil
	})
	var got []string
	Alert.Do(e, func(ctx context.Context, _ string) error {
		for _, stage := range []heddle.Kind[Invoice, int]{Compute, Charge} {
			for m, err := range stage.AllResults(ctx, "invoices") {
				if err != nil {
					return err
				}
				if m.Err() != nil {
					got = append(got, fmt.Sprintf("%s %v %q", m.Path, m.Outcome, m.Error))
				}
			}
		}
		return nil
	})
	e.Submit(billing("january"))
	e.Drain()
	want := []string{`invoices/ada/compute failed "no plan"`, `invoices/ada/charge skipped ""`, `invoices/ken/charge skipped "card declined"`}
	if !slices.Equal(got, want) {
		t.Errorf("the results are %q, want %q", got, want)
	}
}

func TestARepairDoesNotResendADeclinedCharge(t *testing.T) {
	t.Setenv("OUTAGE", "1")
	e := sdktest.New(t)
	register(e)
	run := e.Submit(billing("january"))
	e.Drain()
	before := len(sdktest.Calls(e, Charge))

	t.Setenv("OUTAGE", "")
	if err := run.TryRetry(heddle.RetryOptions{Despite: []string{"alert"}}); err != nil {
		t.Fatal(err)
	}
	e.Drain()
	run.Want(map[string]heddle.Outcome{"invoices/ken/charge": heddle.Skipped, "": heddle.Succeeded})
	if resent := sdktest.Calls(e, Charge)[before:]; len(resent) != 1 || resent[0].Customer != "rob" {
		t.Errorf("the repair sent the charges %v", resent)
	}
}
