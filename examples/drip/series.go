package main

import (
	"context"
	"time"

	"github.com/heddle-io/heddle/examples/internal/mail"
	heddle "github.com/heddle-io/heddle/sdk"
)

// The subjects of the mails.
const (
	welcome  = "Welcome"
	tips     = "Five tips for your first warp"
	reminder = "Your guide is still waiting"
)

// letter is one mail to one reader.
type letter struct{ To, Subject string }

var (
	// The series takes the reader's address, and returns the subject of the last mail that it has sent.
	seriesKind = heddle.NewFlowKind[string, string]("drip.series").Strict()
	sendKind   = heddle.NewKind[letter, heddle.None]("drip.send", heddle.JobOptions{
		Retry: &heddle.Retry{Attempts: 6, Backoff: heddle.Exponential, Initial: 100 * time.Millisecond, Max: time.Second},
	})

	clicked      = heddle.NewSignal[heddle.None]("clicked")
	unsubscribed = heddle.NewSignal[heddle.None]("unsubscribed")
)

// office has what the handlers need.
type office struct {
	post *mail.Sender
	day  time.Duration
}

func (o *office) register(w heddle.Registry) {
	seriesKind.Handle(w, o.series)
	sendKind.Do(w, o.send)
}

// series is the whole welcome series of one reader. It holds no worker while it waits.
func (o *office) series(f *heddle.Flow, address string) (last string, err error) {
	if _, err := sendKind.Run(f, letter{address, welcome}); err != nil {
		return "", err
	}
	followUp := reminder
	if f.First("click?", clicked, unsubscribed, heddle.For(3*o.day)) == clicked {
		clicked.Receive(f)
		followUp = tips
	}
	// First has left an unsubscribe in the mailbox, so this also finds one that came before.
	if _, gone := unsubscribed.ReceiveWithin(f, o.day); gone {
		return welcome, nil
	}
	_, err = sendKind.Run(f, letter{address, followUp})
	return followUp, err
}

// send delivers one mail. Its Message-ID is the same in every attempt.
func (o *office) send(ctx context.Context, l letter) error {
	id := "<" + heddle.IdempotencyKey(ctx) + "@example.com>"
	err := o.post.Deliver(ctx, l.To, id, l.Subject, "Dear reader,\n\nthank you for your interest in our looms.\n")
	if mail.RefusedForGood(err) {
		return heddle.NoRetry(err)
	}
	return err
}

// seriesFor returns the series of a reader. With the key, nobody gets two at once.
func seriesFor(address string) heddle.Job {
	return seriesKind.Job(address, heddle.JobOptions{Unique: keyOf(address)})
}

func keyOf(address string) string { return "drip-" + address }

// notify is what a web server does when a reader follows a link: it knows only the address.
func notify(ctx context.Context, c *heddle.Client, address string, what heddle.Signal[heddle.None]) error {
	run, err := c.Find(ctx, keyOf(address))
	if err != nil {
		return err
	}
	return what.Post(ctx, run, heddle.None{})
}
