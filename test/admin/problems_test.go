package admin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/test/await"
	heddle "github.com/heddle-io/heddle/sdk"
)

// On call: the overview begins with what broke last, and it takes two clicks to repair it or to
// see which kind got slower.
func TestWhatBroke(t *testing.T) {
	t.Parallel()
	s, ctx := newSite(t), t.Context()
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var mended atomic.Bool
	send := heddle.NewKind[int, heddle.None]("mail.send", heddle.JobOptions{Retry: &heddle.Retry{Attempts: 1}, Uses: []string{"smtp/outlook.example"}})
	pay := heddle.NewKind[int, heddle.None]("payment.capture", heddle.JobOptions{Retry: &heddle.Retry{Backoff: heddle.Fixed, Initial: time.Hour}})
	w := heddle.NewWorker(s.client, heddle.WorkerConfig{Logger: slog.New(slog.DiscardHandler)})
	send.Do(w, func(_ context.Context, n int) error {
		switch {
		case mended.Load():
			return nil
		case n%3 == 0:
			return errors.New("dial tcp 192.0.2.25:25: i/o timeout")
		}
		return fmt.Errorf("451 4.7.500 <reader%d@outlook.example>: <b>busy</b>", n)
	})
	pay.Do(w, func(_ context.Context, n int) error {
		if mended.Load() {
			return nil
		}
		return fmt.Errorf("capture %d: 401 Unauthorized", n)
	})
	s.works(w)
	check(nil, s.client.CloseResource(ctx, "print/office", time.Hour))
	check(s.client.Submit(ctx, charge.Job(1)))
	for n := range 9 {
		check(s.client.Submit(ctx, send.Job(n)))
	}
	p := open(t, s.url, "/", narrow)
	p.sees("print/office is closed", "closed by anonymous; opens", "Queue billing has no worker", "e.g. 451 4.7.500 <reader", "@outlook.example>: <b>busy</b>", "9 jobs that use smtp/outlook.example failed")

	// Jobs that fail for the second time are a problem at once.
	for n := range 2 {
		check(s.client.Submit(ctx, pay.Job(n)))
	}
	p.visit("/jobs?by=error&state=retryable")
	p.sees("capture …: 401 Unauthorized", "e.g. capture ")
	await.Until(t, "both payments wait for their second attempt", func() bool {
		return s.count(`SELECT count(*) FROM heddle.jobs WHERE attempt = 1 AND run_at > now()`) == 2
	})
	check(s.db.Exec(ctx, `UPDATE heddle.jobs SET attempt = 2 WHERE attempt = 1`))
	p.visit("/")
	const first = `document.querySelector("table[aria-label=Problems] tbody tr")`
	const second = first + `?.nextElementSibling`
	// Work that stands still comes first, and then the newest of the other problems.
	p.until(first + `?.innerText.includes("Queue billing has no worker") && ` + first + `.getBoundingClientRect().bottom < innerHeight`)
	p.until(second + `?.innerText.includes("payment.capture fails")`)
	p.sees("2 jobs, retrying")
	p.accessible()
	p.picture("problems-phone")

	p.dress(wide)
	p.clickAt(second + `.querySelector("a")`)
	p.until(`document.querySelectorAll("table[aria-label=Jobs] tbody tr").length === 2`)
	p.visit("/")
	mended.Store(true)
	p.click("Run now")
	p.sees("Run 2 jobs now?")
	p.submits()
	p.misses("Run 2 jobs now?")
	p.press(`button[aria-label="Retry all of smtp/outlook.example"]`)
	p.sees("Retry 9 jobs?")
	p.submits()
	p.until(`document.querySelectorAll("table[aria-label=Problems] tbody tr:not(.gone)").length === 2`)

	for ago, ran := range map[time.Duration]time.Duration{time.Minute: 1500 * time.Millisecond, 62 * time.Minute: 150 * time.Millisecond} {
		times := tables.Times{}
		for range 30 {
			times.Add(ran, time.Millisecond)
		}
		check(s.db.Exec(ctx, `INSERT INTO heddle.stats_minutely (minute, route, succeeded, times)
			SELECT date_trunc('minute', now() - $1::interval), id, 30, $2 FROM heddle.routes WHERE kind = 'card.charge'`, ago, times.Pack()))
	}
	p.click("Which kind got slower")
	p.until(`/card.charge\s+10 times slower/.test(document.querySelector("table[aria-label=Kinds] tbody tr")?.innerText)`)
	p.sees("1 hour earlier", "1 day earlier")
	if rows := p.exported(); len(rows) < 2 || !slices.Contains(rows[1], "card.charge") {
		t.Errorf("the kinds are exported as %q", rows)
	}
	p.accessible()
	p.picture("kinds")
	p.dress(narrow)
	p.accessible()
	p.picture("kinds-phone")
}

// A job whose next attempt is due, and only waits for a resource, cannot be made to run sooner.
func TestNoRunNowForJobsThatAreDue(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	pay := heddle.NewKind[int, heddle.None]("pay", heddle.JobOptions{Retry: &heddle.Retry{Backoff: heddle.Fixed, Initial: time.Millisecond}, Uses: []string{"bank"}})
	w := heddle.NewWorker(s.client, heddle.WorkerConfig{Logger: slog.New(slog.DiscardHandler)})
	pay.Do(w, func(ctx context.Context, _ int) error {
		if heddle.JobInfo(ctx).Attempt == 1 {
			return errors.New("refused")
		}
		return errors.Join(errors.New("refused again"), s.client.CloseResource(ctx, "bank", time.Hour))
	})
	s.works(w)
	if _, err := s.client.Submit(t.Context(), pay.Job(1)); err != nil {
		t.Fatal(err)
	}
	p := open(t, s.url, "/", wide)
	p.sees("bank is closed", "refused again", "1 job, retrying")
	p.misses("Run now")
}
