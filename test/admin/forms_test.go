package admin

import (
	"net/url"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

// checksBothSizes checks the accessibility of the page, and takes its picture on a phone and on a laptop.
func (p *page) checksBothSizes(picture string) {
	p.t.Helper()
	p.accessible()
	p.dress(narrow)
	p.picture(picture + "-phone")
	p.dress(laptop)
	p.picture(picture)
}

// choosesTime enters a complete value into a field for a date and a time, as the browser's picker does.
func (p *page) choosesTime(label, value string) {
	p.t.Helper()
	ask[bool](p, `(() => {
		const field = `+labelOf(label)+`.control;
		field.value = "`+value+`";
		return field.dispatchEvent(new Event("input", { bubbles: true }));
	})()`)
}

// marks waits until the field with the label is marked with the text.
func (p *page) marks(label, text string) {
	p.t.Helper()
	p.until(labelOf(label) + `.parentElement.querySelector(".fault")?.innerText.includes(` + "`" + text + "`)")
}

func TestSavingAnUnchangedFormChangesNothing(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	repeatedHour := time.Date(2087, 10, 26, 0, 30, 0, 250e6, time.UTC) // in Berlin
	schedules := []heddle.Schedule{
		{Name: "job", Cron: "@yearly", RunOnCreate: true, Jitter: 1500 * time.Microsecond, Work: mail.Job(1)},
		{Name: "flow", Cron: "@yearly", Zone: "Europe/Berlin", Start: repeatedHour, Work: shopSubscribe.Job(7)},
		{Name: " workflow ", Cron: "@yearly", Overlap: heddle.OverlapAllow, Work: campaign(2, 0)},
	}
	if err := s.client.ApplySchedules(t.Context(), "shop", schedules); err != nil {
		t.Fatal(err)
	}
	if err := s.client.PutLimit(t.Context(), heddle.Limit{Match: "tenant/acme", Rate: 5, Per: 1100 * time.Millisecond, Weight: 0.3}); err != nil {
		t.Fatal(err)
	}
	entries := s.count(`select count(*) from heddle.audit`)

	p := open(t, s.url, "/limits", laptop)
	p.acts("Limits", "tenant/acme", "Edit")
	p.agree("Edit the limit tenant/acme")
	for _, schedule := range schedules {
		p.visit("/recurring/edit?name=" + url.QueryEscape(schedule.Name))
		p.clickAt(labelOf("Not before")) // leaving the field is no edit
		p.click("Save")
		p.sees("Next occurrences", "Settings")
	}
	if n := s.count(`select count(*) from heddle.schedules where changed_at <> created_at`); n != 0 {
		t.Errorf("%d schedules have changed", n)
	}
	if n := s.count(`select count(*) from heddle.audit`); n != entries {
		t.Errorf("the audit log has %d new entries", n-entries)
	}

	p.visit("/recurring/edit?name=flow")
	p.sees("A flow", "No connected worker handles the kind flow:subscribe")
	p.writes("Arguments, as JSON", "88")
	p.click("Save")
	p.sees("A flow of the kind subscribe", "88")
}

func TestTheScheduleFormSavesWhatWasTypedOrMarksTheField(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.crew("mailer", 1)
	p := open(t, s.url, "/recurring/new", laptop)
	p.writes("Name", " ")
	p.writes("Cron expression", "0 9 * * *")
	p.writes("Time zone", "Europe/Berlin ")
	p.writes("Queue", "billing ")
	p.writes("Kind", "card.chrage")
	p.sees("No connected worker handles the kind card.chrage in the queue billing")
	p.checksBothSizes("schedule-form")
	p.writes("Kind", "card.charge ")
	p.misses("No connected worker")
	p.click("Create schedule")
	p.marks("Name", "This is empty")
	p.writes("Name", "charges ")

	p.clickAt(labelOf("Ends at"))
	p.types("0102") // only a month and a day
	p.click("Create schedule")
	p.marks("Ends at", "Enter both a valid date and a time")
	p.choosesTime("Ends at", "2087-01-02T12:00")
	p.choosesTime("Not before", "2087-01-03T12:00")
	p.marks("Ends at", `This is not later than "Not before"`)
	p.choosesTime("Not before", "2087-01-01T12:00")
	p.click("Create schedule")
	p.sees("Created charges", "From 2087-01-01 12:00", "Until 2087-01-02 12:00")

	run, err := s.client.TriggerSchedule(t.Context(), "charges")
	if err != nil {
		t.Fatal(err)
	}
	s.ended(run, heddle.Succeeded)
}

func TestTheLimitFormExplainsMistakesWithItsOwnLabels(t *testing.T) {
	t.Parallel()
	p := open(t, newSite(t).url, "/limits", laptop)
	p.click("New limit")
	p.writes("Resource", "bulk")
	p.sees("For a queue or a kind, write queue/bulk or kind/bulk")
	p.submits()
	p.marks("Running at once", `neither are "Starts" and "Weight"`)
	p.writes("In the time of", "1m")
	p.submits()
	p.marks("Starts", `remove the "In the time of" field`)
	p.checksBothSizes("limit-form")
}
