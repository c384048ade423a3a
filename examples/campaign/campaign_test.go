//go:build slow

package main

import (
	"context"
	"maps"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/heddle-io/heddle/examples/internal/local"
	"github.com/heddle-io/heddle/examples/internal/mail"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/rounds"
	heddle "github.com/heddle-io/heddle/sdk"
)

func TestTwoCampaignsAndADeploy(t *testing.T) {
	rounds.Usual(t)
	ctx, cancel := context.WithTimeout(t.Context(), await.Patience)
	defer cancel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	l, err := local.Start(ctx, "127.0.0.1:0", await.Patience)
	must(err)
	defer func() { must(l.Stop()) }()
	db, err := pgxpool.New(ctx, l.DSN)
	must(err)
	defer db.Close()
	_, err = db.Exec(ctx, schema+`;
		INSERT INTO customers SELECT i, i || '@example.org', 'Kim' FROM generate_series(1, 100) i;
		INSERT INTO campaigns SELECT c, c || ' offer', 'Hello', c || ' reminder', 'Hello' FROM unnest('{spring,summer}'::text[]) c;
		INSERT INTO purchases SELECT CASE WHEN i <= 10 THEN 'spring' ELSE 'summer' END, i FROM generate_series(1, 30) i`)
	must(err)

	// The first worker is told to stop while it waits for the reply to an email.
	untilDeploy, deploy := context.WithCancel(ctx)
	defer deploy()
	var arrived atomic.Int32
	box, err := mail.Serve(mail.Config{Arrived: func(_, _ string) {
		if arrived.Add(1) == 50 {
			deploy()
		}
	}})
	must(err)
	defer box.Close()
	c, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{l.URL}})
	must(err)
	defer c.Close()
	var runs []*heddle.Run
	for _, name := range []string{"spring", "summer", "spring"} {
		run, err := c.Submit(ctx, newCampaign(name, time.Millisecond, 0))
		must(err)
		runs = append(runs, run)
	}
	must(work(untilDeploy, l.URL, l.DSN, box.Addr(), false))
	next, err := startCrew(ctx, options{}, l, box.Addr())
	must(err)
	defer func() { must(next.stop()) }()
	for _, run := range runs {
		_, err := run.Wait(ctx) //flowcheck:ignore the test checks the delivered emails
		must(err)
	}

	want := map[string]int{
		"spring offer": 100, "spring reminder": 90, "Campaign report: spring": 1,
		"summer offer": 100, "summer reminder": 80, "Campaign report: summer": 1,
	}
	if got := box.Tally(); !maps.Equal(got.Recipients, want) || got.Emails != 372 {
		t.Errorf("the inbox has %+v", got)
	}
}
