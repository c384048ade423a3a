package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdkmail"
)

const (
	provider = "smtp/campaign" // a limit or a quota on this name applies to all workers
	team     = "team@example.com"

	offerSubject    = "The new looms are here"
	reminderSubject = "Last chance for a new loom"
	reportSubject   = "Campaign report"
	alertSubject    = "Too many emails have failed"
)

// email is the argument of Send. It has no address and no text, so both can be corrected while the job waits.
type email struct {
	Customer int64
	Reminder bool
}

var (
	// The retries are this quick only for the demo. The default policy suits real mail servers.
	quickly = &heddle.Retry{Attempts: 6, Backoff: heddle.Exponential, Initial: 200 * time.Millisecond}

	AddOffers    = heddle.NewKind[heddle.None, heddle.None]("add-offers")
	AddReminders = heddle.NewKind[heddle.None, heddle.None]("add-reminders")
	Send         = heddle.NewKind[email, sdkmail.Receipt]("send", heddle.JobOptions{Uses: []string{provider}, Retry: quickly})
	Report       = heddle.NewKind[heddle.None, map[string]int]("report", heddle.JobOptions{Name: "report"})
	Alert        = heddle.NewKind[sdkmail.Message, sdkmail.Receipt]("alert", heddle.JobOptions{Name: "alert"})
)

// newCampaign returns the workflow. If more than tolerance percent of a batch fail, the team gets
// an alert, and no further batch is sent. The report is sent in any case.
//
//	offers ─▶ wait ─▶ reminders ─▶ report
//	   └──────────────────┴─ failed ─▶ alert
func newCampaign(wait time.Duration, tolerance float64) *heddle.Workflow {
	wf := heddle.NewWorkflow("campaign")
	options := heddle.BatchOptions{Tolerance: heddle.Percent(tolerance)}

	offers := wf.Batch("offers", options)
	offers.AddFrom(AddOffers.Job(heddle.None{}))
	waited := wf.Sleep(wait, heddle.JobOptions{Name: "wait"}).After(offers)
	reminders := wf.Batch("reminders", options).After(waited)
	reminders.AddFrom(AddReminders.Job(heddle.None{}))
	wf.Add(Report.Job(heddle.None{})).After(reminders.On(heddle.Always))

	alert := sdkmail.Message{To: []string{team}, Subject: alertSubject, Text: "To see the errors, run: heddle list kind:send --state failed"}
	wf.Add(Alert.Job(alert)).AfterAny(offers.On(heddle.Failed), reminders.On(heddle.Failed))
	return wf
}

// shop holds the handlers' dependencies.
type shop struct {
	db     *pgxpool.Pool
	mailer *sdkmail.Mailer
}

func (s shop) register(w heddle.Registry) {
	AddOffers.Do(w, s.addOffers)
	AddReminders.Do(w, addReminders)
	Send.Handle(w, s.send)
	Report.Handle(w, s.report)
	Alert.Handle(w, s.mailer.Send)
}

// addOffers adds a job for each subscriber. The jobs are stored only if addOffers succeeds, so a retry cannot create
// duplicates.
func (s shop) addOffers(ctx context.Context, _ heddle.None) error {
	rows, _ := s.db.Query(ctx, "SELECT id FROM customers WHERE subscribed ORDER BY id") // CollectRows returns the error
	ids, err := pgx.CollectRows(rows, pgx.RowTo[int64])
	for _, id := range ids {
		heddle.Then(ctx).Add(Send.Job(email{Customer: id}))
	}
	return err
}

// addReminders adds a job for each customer who got the offer.
func addReminders(ctx context.Context, _ heddle.None) error {
	for offer, err := range Send.AllResults(ctx, "offers") {
		if err != nil {
			return err
		}
		e, err := Send.ArgsOf(offer)
		if err != nil {
			return err
		}
		if offer.Outcome == heddle.Succeeded {
			heddle.Then(ctx).Add(Send.Job(email{Customer: e.Customer, Reminder: true}))
		}
	}
	return nil
}

// send reads the customer at every attempt, because they may unsubscribe or buy while their email waits.
// The mailer's error tells Heddle whether to retry the job, to postpone it or to fail it.
func (s shop) send(ctx context.Context, e email) (sdkmail.Receipt, error) {
	var address, name, token string
	var bought bool
	err := s.db.QueryRow(ctx, "SELECT email, name, token, bought FROM customers WHERE id = $1 AND subscribed", e.Customer).
		Scan(&address, &name, &token, &bought)
	subject, text := offerSubject, "Our new looms are 10% off this week."
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return sdkmail.Receipt{}, heddle.Skip("has unsubscribed")
	case err != nil:
		return sdkmail.Receipt{}, err
	case e.Reminder && bought:
		return sdkmail.Receipt{}, heddle.Skip("has bought")
	case e.Reminder:
		subject, text = reminderSubject, "Our offer ends tomorrow."
	}
	link := "https://example.com/unsubscribe/" + token
	body := fmt.Sprintf("Dear %s,\n\n%s\n\nUnsubscribe: %s\n", name, text, link)
	return s.mailer.Send(ctx, sdkmail.Message{To: []string{address}, Subject: subject, Text: body, Unsubscribe: link})
}

// report emails and returns the number of jobs for each batch and outcome, under keys such as "offers failed".
func (s shop) report(ctx context.Context, _ heddle.None) (map[string]int, error) {
	counts := map[string]int{}
	for _, batch := range []string{"offers", "reminders"} {
		for job, err := range Send.AllResults(ctx, batch) {
			if err != nil {
				return nil, err
			}
			counts[batch+" "+job.Outcome.String()]++
		}
	}
	_, err := s.mailer.Send(ctx, sdkmail.Message{To: []string{team}, Subject: reportSubject, Text: fmt.Sprint(counts)})
	return counts, err
}
