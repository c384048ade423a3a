package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/heddle-io/heddle/examples/internal/mail"
	heddle "github.com/heddle-io/heddle/sdk"
)

// figures holds a finished campaign's statistics from the engine, the mail server and the customers.
type figures struct {
	outcome heddle.Outcome
	report  map[string]int
	retried int // offers that were sent on a retry

	inbox mail.Tally
	// atRisk is how many emails may have been in flight when a worker was killed.
	atRisk int

	bought, unsubscribed int
}

// readFigures waits for the campaign, and collects its figures.
func readFigures(ctx context.Context, c *heddle.Client, run *heddle.Run, box *mail.Inbox, a *audience) (f figures, err error) {
	f.outcome, err = run.Wait(ctx)
	if err != nil {
		return f, err
	}
	f.report, err = Report.ResultOf(ctx, run, "report")
	if err != nil {
		return f, err
	}
	status, err := run.Get(ctx)
	if err != nil {
		return f, err
	}
	sent := heddle.JobFilter{WorkflowID: run.ID(), Batch: status.Batch("offers").Node, Kind: Send.Name(), States: []heddle.State{heddle.StateSucceeded}}
	for job, err := range c.Jobs(ctx, sent) {
		if err != nil {
			return f, err
		}
		if job.Attempt > 1 {
			f.retried++
		}
	}
	f.inbox = box.Tally()
	f.bought, f.unsubscribed, err = a.reactions()
	return f, err
}

// print writes the summary, which ends with the offer counts.
func (f figures) print(out io.Writer, elapsed time.Duration) {
	said := f.report
	fmt.Fprintf(out, "the mail server refused %d addresses, greylisted %d and throttled %d emails\n", f.inbox.Refused, f.inbox.Greylisted, f.inbox.Throttled)
	if f.outcome == heddle.Failed {
		fmt.Fprintf(out, "more failed than tolerated, so the team got an alert; the report counts %d refused addresses\n", said["offers failed"]+said["reminders failed"])
	}
	fmt.Fprintf(out, "reminders: sent=%d skipped=%d failed=%d duplicates=%d (bought=%d unsubscribed=%d)\n",
		said["reminders succeeded"], said["reminders skipped"], said["reminders failed"], f.inbox.Duplicates[reminderSubject], f.bought, f.unsubscribed)
	fmt.Fprintf(out, "campaign finished: sent=%d refused=%d retried=%d duplicates=%d elapsed=%.1fs\n",
		said["offers succeeded"], said["offers failed"], f.retried, f.inbox.Duplicates[offerSubject], elapsed.Seconds())
}

// check compares the report with the inbox.
func (f figures) check() error {
	said, got := f.report, f.inbox.Recipients
	duplicates := f.inbox.Duplicates[offerSubject] + f.inbox.Duplicates[reminderSubject]
	alerts := 0
	if f.outcome == heddle.Failed {
		alerts = 1
	}
	switch {
	case said["offers succeeded"] != got[offerSubject] || said["reminders succeeded"] != got[reminderSubject] || said["offers failed"] != f.inbox.Refused:
		return fmt.Errorf("the report says %v, but the mail server has accepted %d offers and %d reminders, and refused %d addresses",
			f.report, got[offerSubject], got[reminderSubject], f.inbox.Refused)
	case alerts == 0 && got[reminderSubject] != got[offerSubject]-f.bought-f.unsubscribed:
		return fmt.Errorf("%d customers got the offer, %d bought and %d unsubscribed, but %d got a reminder",
			got[offerSubject], f.bought, f.unsubscribed, got[reminderSubject])
	case duplicates > f.atRisk:
		return fmt.Errorf("%d emails were delivered twice, but at most %d were in flight when a worker was killed", duplicates, f.atRisk)
	case got[reportSubject] != 1 || got[alertSubject] != alerts:
		return fmt.Errorf("the workflow has %s, and the team got %d reports and %d alerts", f.outcome, got[reportSubject], got[alertSubject])
	}
	return nil
}
