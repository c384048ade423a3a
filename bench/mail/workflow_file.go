package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

// emailsEntry is the entry for the offers or the reminders, with a place for the subject.
const emailsEntry = `
    each: {file: customers.csv, id: email, except: unsubscribed.csv, recheck: true}
    tolerance: 10%%
    uses: smtp/shop
    kind: smtp
    args:
      from: Tea Shop <news@example.com>
      to: ${row.email}
      subject: %s
      text: !file email.txt
      headers:
        List-Unsubscribe: <https://shop.example.com/unsubscribe/${row.token}>
        List-Unsubscribe-Post: List-Unsubscribe=One-Click
`

// campaignFiles returns the workflow files, the template and the suppression list, by name.
func campaignFiles() map[string]string {
	offer := "name: spring\nonce: spring\njobs:\n  offers:" + fmt.Sprintf(emailsEntry, offerSubject)
	last, report := "offers", "offers: ${offers.succeeded} sent"
	if *reminders {
		offer += "  reminders: {after: offers, run: reminder.yaml}\n"
		last, report = "reminders", report+", reminders: ${reminders.succeeded} sent"
	}
	offer += fmt.Sprintf("  report: {after: %s, kind: smtp, args: {from: news@example.com, to: team@example.com, subject: Report, text: '%s'}}\n", last, report)
	var left strings.Builder
	left.WriteString("email\n")
	for i := range *suppressed {
		fmt.Fprintf(&left, "left%d@example.org\n", i)
	}
	return map[string]string{
		"offer.yaml":       offer,
		"reminder.yaml":    "name: reminder\njobs:\n  emails:" + fmt.Sprintf(emailsEntry, reminderSubject),
		"email.txt":        "Dear ${row.name},\n\n" + emailText() + "\n\nUnsubscribe: https://shop.example.com/unsubscribe/${row.token|url}\n",
		"unsubscribed.csv": left.String(),
	}
}

func (t *trial) writeCampaignFiles() error {
	for name, text := range campaignFiles() {
		if err := os.WriteFile(filepath.Join(t.dir, name), []byte(text), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// builtInWorker returns the command line of the worker for the workflow files.
func (t *trial) builtInWorker() []string {
	return []string{program("worker"), "--allow-run", t.dir, "--smtp-addr", t.server.addr, "--smtp-security", "none"}
}

// sendFromFile exports the customers to a CSV file, and runs a workflow file with the built-in worker.
func sendFromFile(ctx context.Context, t *trial) error {
	if err := t.writeCampaignFiles(); err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	done := make(chan struct{})
	group.Go(func() error { return t.keepUnsubscribing(done) })
	group.Go(func() error {
		defer close(done)
		report, err := t.measure(ctx, t.builtInWorker(), func(ctx context.Context) (*exec.Cmd, error) {
			return command(ctx, t.env, program("heddle"), "run", filepath.Join(t.dir, "offer.yaml")), t.exportCustomers(ctx)
		})
		if err != nil {
			return err
		}
		return t.checkReport(report)
	})
	return group.Wait()
}

func (t *trial) exportCustomers(ctx context.Context) error {
	file, err := os.Create(filepath.Join(t.dir, "customers.csv"))
	if err != nil {
		return err
	}
	out := bufio.NewWriter(file)
	_, err = t.db.PgConn().CopyTo(ctx, out, "COPY (SELECT email, name, token FROM customers WHERE subscribed) TO STDOUT (FORMAT csv, HEADER)")
	return errors.Join(err, out.Flush(), file.Close())
}

// keepUnsubscribing appends addresses to the suppression list, as an unsubscribe page would.
func (t *trial) keepUnsubscribing(done <-chan struct{}) error {
	file, err := os.OpenFile(filepath.Join(t.dir, "unsubscribed.csv"), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	for i, tick := *suppressed, time.Tick(*unsubscribe); ; i++ { // without an interval, tick is nil
		select {
		case <-done:
			return nil
		case <-tick:
		}
		if _, err := fmt.Fprintf(file, "left%d@example.org\n", i); err != nil {
			return err
		}
	}
}
