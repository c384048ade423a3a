package admin

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/await"
	heddle "github.com/heddle-io/heddle/sdk"
)

// recurs puts schedules of each sort: one with a past, one that is paused, one that
// runs all the time.
func (s *site) recurs() {
	s.t.Helper()
	ctx := s.t.Context()
	books := heddle.Schedule{Name: "close-books", Cron: "30 2 * * *", Zone: "Europe/Berlin", Overlap: heddle.OverlapAllow, Jitter: time.Minute, Work: campaign(2, 0)}
	if err := s.client.ApplySchedules(ctx, "accounting", []heddle.Schedule{books}); err != nil {
		s.t.Fatal(err)
	}
	for _, other := range []heddle.Schedule{
		{Name: "newsletter", Cron: "0 9 * * 1-5", Work: mail.Job(1)},
		{Name: "sync stock", Cron: "59 * * * *", Work: render.Job("stock")},
		{Name: "year end", Cron: "0 0 1 1 *", Work: render.Job("a year")},
		{Name: "audit", Cron: "0 12 * * *", Work: render.Job("audit")},
		{Name: "backup", Cron: "45 12 * * *", Work: render.Job("backup")},
	} {
		if err := s.client.PutSchedule(ctx, other); err != nil {
			s.t.Fatal(err)
		}
	}
	if err := s.client.PauseSchedule(ctx, "newsletter"); err != nil {
		s.t.Fatal(err)
	}
	now := time.Now()
	if n, err := s.client.Backfill(ctx, "close-books", now.AddDate(0, 0, -3), now, heddle.OverlapAllow); err != nil || n < 2 {
		s.t.Fatalf("%d times are made up for, %v", n, err)
	}
	await.Until(s.t, "past times have started", func() bool {
		return s.count(`select count(*) from heddle.schedule_fires where fate = 2`) == 0
	})
}

// labelOf is a script that finds the label of a field by its text.
func labelOf(text string) string {
	return fmt.Sprintf(`[...document.querySelectorAll(".field label")].find((l) => l.innerText === %q)`, text)
}

// writes puts a text into the field with the label, in place of what is there.
func (p *page) writes(label, text string) {
	p.t.Helper()
	field := labelOf(label)
	p.clickAt(field)
	p.until(fmt.Sprintf(`document.activeElement === %s.control`, field))
	ask[bool](p, `document.activeElement.select?.(), true`)
	p.types(text)
}

// A schedule from its creation to its end, as a person goes through it.
func TestSchedule(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.crew("mailer", 4)
	row := func(condition string) func() bool {
		return func() bool {
			return s.count(`select count(*) from heddle.schedules where name = 'close-books' and `+condition) == 1
		}
	}

	p := open(t, s.url, "/recurring", wide)
	p.sees("No schedules yet")
	p.click("New schedule")
	p.until(`document.activeElement === document.querySelector("main input")`)
	p.types("close-books")
	p.writes("Time zone", "Europe/Berlin")
	p.writes("Cron expression", "30 2 * *")
	p.sees(`"30 2 * *" has 4 fields`)
	p.types(" *")
	p.sees("every day at 02:30")
	p.until(`document.querySelectorAll(".preview li").length === 10`)
	p.click("Create schedule")
	p.sees("This is empty")
	p.until(`document.activeElement.closest(".field").innerText.startsWith("Kind")`)
	p.types("card.charge")
	p.writes("Queue", "billing")
	p.writes("Arguments, as JSON", "seven")
	p.click("Create schedule")
	p.sees("This is not JSON; look at byte 1 of its 5")
	p.accessible()
	p.picture("recurring-refused")
	p.writes("Arguments, as JSON", "7")
	p.click("Create schedule")
	p.sees("Created close-books", "It has not run yet")
	if got := p.address(); got != "/recurring/schedule?name=close-books" {
		t.Errorf("the new schedule is at %s", got)
	}

	p.click("Edit")
	p.writes("Cron expression", "0 4 * * *")
	p.click("Save")
	p.sees("Saved close-books", "every day at 04:00")

	p.click("Trigger")
	p.agree("Trigger close-books?")
	p.sees("Started a run of close-books", "by hand")
	await.Until(t, "the run has ended", func() bool {
		return s.count(`select count(*) from heddle.finished_jobs where outcome = 1`) == 1
	})

	p.click("Pause")
	p.sees("Pause close-books?")
	p.types("until the audit is over")
	p.agree("Pause close-books?")
	p.sees("nothing starts until it is resumed", "until the audit is over")
	await.Until(t, "it is paused", row(`paused_at is not null`))
	p.picture("recurring-paused")
	p.click("Resume")
	p.agree("Resume close-books?")
	p.misses("nothing starts until it is resumed")
	await.Until(t, "it goes on", row(`paused_at is null`))

	p.click("Backfill")
	p.sees("will start.")
	p.accessible()
	p.picture("recurring-backfill")
	p.agree("Backfill close-books")
	p.click("new time")
	p.until(`[...document.querySelectorAll("tbody .tag")].some((e) => e.innerText === "backfill")`)

	p.click("Delete")
	p.agree("Delete close-books?")
	p.sees("Deleted close-books", "No schedules yet")
	if n := s.count(`select count(*) from heddle.schedules`); n != 0 {
		t.Errorf("%d schedules are left", n)
	}
}

// "Did last night's run work?" The list and the record say so, also to those who see no
// colours.
func TestHowRunsWent(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	c := s.crew("mailer", 4)
	c.ways(func(_ string, n int) error {
		if n == 13 {
			return heddle.NoRetry(errors.New("the disk is full"))
		}
		return nil
	})
	for _, n := range []int{7, 13} {
		if err := s.client.PutSchedule(t.Context(), heddle.Schedule{Name: "backup", Cron: "@yearly", Work: charge.Job(n)}); err != nil {
			t.Fatal(err)
		}
		r, err := s.client.TriggerSchedule(t.Context(), "backup")
		if err != nil {
			t.Fatal(err)
		}
		s.ended(r, map[int]heddle.Outcome{7: heddle.Succeeded, 13: heddle.Failed}[n])
	}
	p := open(t, s.url, "/recurring", wide)
	p.until(`document.querySelector("tbody .badge")?.innerText === "failed"`)
	strip := `[...document.querySelectorAll(".fates a")].map((a) => a.getAttribute("aria-label").replace(/.*: /, "")).join("; ")`
	p.until(strip + ` === "succeeded, started by hand; failed, started by hand"`)
	if ask[bool](p, `new Set([...document.querySelectorAll(".fates path")].map((i) => i.getAttribute("d"))).size !== 2`) {
		t.Error("only colours tell a failed run from one that succeeded")
	}
	p.accessible()
	p.picture("recurring-failed")
	p.visit("/recurring/schedule?name=backup")
	p.until(`[...document.querySelectorAll("tbody tr")].map((r) => ["failed", "succeeded"].find((s) => r.innerText.includes(s))).join() === "failed,succeeded"`)
	p.picture("recurring-record")
}

// The form and the page warn of settings that defeat each other, and say when a retry
// blocks a schedule.
func TestScheduleInTrouble(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	p := open(t, s.url, "/recurring/new", wide)
	p.writes("Name", "first-monday")
	p.writes("Cron expression", "1 9 1-7 1 1")
	p.writes("Kind", "card.charge")
	p.sees("sets both day fields")
	p.click("Create schedule")
	p.sees("Created first-monday", "sets both day fields")
	if _, err := s.client.TriggerSchedule(t.Context(), "first-monday"); err != nil {
		t.Fatal(err)
	}
	if _, err := s.db.Exec(t.Context(), `update heddle.jobs set attempt = 3, run_at = now() + interval '2 years'`); err != nil {
		t.Fatal(err)
	}
	p.sees("Blocked:", "attempt 4 of 10")
	p.accessible()
	p.picture("recurring-blocked")
	p.visit("/recurring")
	p.sees("blocked by a retry")
}

// A form does not write over what somebody else has done meanwhile.
func TestScheduleOfTwoPeople(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	put := func(cron string) {
		t.Helper()
		if err := s.client.PutSchedule(t.Context(), heddle.Schedule{Name: "close-books", Cron: cron, Work: charge.Job(1)}); err != nil {
			t.Fatal(err)
		}
	}
	put("@daily")
	p := open(t, s.url, "/recurring/edit?name=close-books", wide)
	p.sees("every day at 00:00")
	put("@weekly")
	p.writes("Cron expression", "@monthly")
	p.click("Save")
	p.sees("Somebody has changed this schedule")
	p.visit("/recurring/new")
	p.writes("Name", "close-books")
	p.writes("Cron expression", "@monthly")
	p.writes("Kind", "card.charge")
	p.click("Create schedule")
	p.sees("There is a schedule of this name already")
	p.visit("/recurring")
	p.sees("every Sunday at 00:00")
}

// The strip of a schedule's latest times says why one did not run, and leads to its
// run; arrow keys walk along it.
func TestLatestTimes(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.recurs()
	_, err := s.db.Exec(t.Context(), `insert into heddle.schedule_fires (schedule, fire_at, decided_at, fate, reason)
		select id, now(), now(), 3, 'an earlier run was still going' from heddle.schedules where name = 'close-books'`)
	if err != nil {
		t.Fatal(err)
	}
	p := open(t, s.url, "/recurring?name=BOOKS", wide)
	p.sees("skipped", "an earlier run was still going")
	p.until(`document.querySelectorAll("tbody tr").length === 1`)
	last := `document.querySelector(".fates li:last-child a")`
	if label := ask[string](p, last+`.getAttribute("aria-label")`); !strings.HasSuffix(label, ": skipped, an earlier run was still going") {
		t.Errorf("the newest time is said to be %q", label)
	}
	ask[bool](p, last+`.focus(), true`)
	p.types(left)
	p.until(`document.activeElement === document.querySelector(".fates li:nth-last-child(2) a")`)
	p.types(enter)
	p.sees("spring campaign", "Graph")
	p.visit("/recurring/schedule?name=close-books&fate=skipped")
	p.until(`document.querySelectorAll("tbody tr").length === 1`)
	p.visit("/recurring/schedule?name=close-books&fate=lost")
	p.sees(`"lost" is not a status of this list`)
}
