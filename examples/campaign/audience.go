package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// The demo runs one campaign, and recognizes its emails by their subjects.
const (
	demoCampaign = "campaign"

	offerSubject    = "The new looms are here"
	reminderSubject = "Last chance for a new loom"
	reportSubject   = "Campaign report: " + demoCampaign
	alertSubject    = "Campaign failed: " + demoCampaign
)

const (
	// One in buyersOneIn customers buys as soon as the offer arrives.
	buyersOneIn = 5
	// longBatch is the smallest batch for which the demo simulates an unsubscribe and mail server throttling. In a
	// smaller batch, the customer's email could already be in flight, so the check could not tell whether it was sent
	// before or after the unsubscribe.
	longBatch = 200
)

// audience simulates the customers. It sees each email before the mail server replies to the sender, so a purchase
// or an unsubscribe is in the table before that email's job finishes.
type audience struct {
	db  *pgxpool.Pool
	ids map[string]int // by address

	mu           sync.Mutex
	offered      map[int]bool
	reminded     map[int]bool
	due          []int // who should get a reminder, in the order in which their offers arrived
	unsubscribed []int
	err          error
}

// newAudience creates the shop's tables, and adds the customers and the campaign.
func newAudience(ctx context.Context, db *pgxpool.Pool, to []recipient) (*audience, error) {
	a := &audience{db: db, ids: map[string]int{}, offered: map[int]bool{}, reminded: map[int]bool{}}
	if _, err := db.Exec(ctx, schema); err != nil {
		return nil, err
	}
	const addCampaign = "INSERT INTO campaigns VALUES ($1, $2, 'Our new looms are 10% off this week.', $3, 'Our offer ends tomorrow.')"
	if _, err := db.Exec(ctx, addCampaign, demoCampaign, offerSubject, reminderSubject); err != nil {
		return nil, err
	}
	rows := make([][]any, len(to))
	for i, r := range to {
		a.ids[r.Address] = i + 1
		rows[i] = []any{i + 1, r.Address, cmp.Or(r.Name, "reader")}
	}
	_, err := db.CopyFrom(ctx, pgx.Identifier{"customers"}, []string{"id", "email", "name"}, pgx.CopyFromRows(rows))
	return a, err
}

// read simulates a customer's reaction to an email. Halfway through the offers, the first recipient unsubscribes.
// Halfway through the reminders, the last recipient unsubscribes while their reminder is still in the queue.
func (a *audience) read(ctx context.Context, address, subject string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	id := a.ids[address]
	buys := id%buyersOneIn == 0
	switch {
	case id == 0, subject != offerSubject && subject != reminderSubject: // an email to the team
	case slices.Contains(a.unsubscribed, id):
		a.fail(fmt.Errorf("%s was emailed after unsubscribing", address))
	case subject == offerSubject && !a.offered[id]:
		a.offered[id] = true
		if buys {
			a.update(ctx, "INSERT INTO purchases VALUES ($1, $2)", demoCampaign, id)
		} else {
			a.due = append(a.due, id)
		}
		if isHalfWay(len(a.offered), len(a.ids)) && len(a.due) > 0 {
			a.unsubscribe(ctx, a.due[0])
		}
	case subject == reminderSubject && (buys || !a.offered[id]):
		a.fail(fmt.Errorf("%s got a reminder after buying, or without the offer", address))
	case subject == reminderSubject && !a.reminded[id]:
		a.reminded[id] = true
		if isHalfWay(len(a.reminded), len(a.due)) {
			a.unsubscribe(ctx, slices.Max(a.due))
		}
	}
}

func isHalfWay(arrived, all int) bool { return all >= longBatch && arrived == all/2 }

// unsubscribe simulates a click on the email's unsubscribe link. The caller must hold a.mu.
func (a *audience) unsubscribe(ctx context.Context, id int) {
	a.update(ctx, "UPDATE customers SET subscribed = false WHERE id = $1", id)
	a.unsubscribed = append(a.unsubscribed, id)
}

func (a *audience) update(ctx context.Context, statement string, args ...any) {
	_, err := a.db.Exec(ctx, statement, args...)
	a.fail(err)
}

func (a *audience) fail(err error) { a.err = errors.Join(a.err, err) }

// reactions returns how many customers bought and how many unsubscribed. The error lists any customers who were
// emailed by mistake.
func (a *audience) reactions() (bought, unsubscribed int, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.offered) - len(a.due), len(a.unsubscribed), a.err
}
