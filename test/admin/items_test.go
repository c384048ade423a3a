package admin

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/await"
	heddle "github.com/heddle-io/heddle/sdk"
)

// digest has a batch for each customer, in which a send follows a render, and then a report. The render
// fails for a customer such as "broken ann".
func digest(customers ...string) *heddle.Workflow {
	wf := heddle.NewWorkflow("digest")
	all := wf.Batch("customers")
	for _, name := range customers {
		item := all.Batch(name)
		rendered := item.Add(namedTask.Job(name+" render", heddle.JobOptions{Name: "render"}))
		item.Add(namedTask.Job("send to "+name, heddle.JobOptions{Name: "send"})).After(rendered)
	}
	wf.Add(taskNamed("report")).After(all)
	return wf
}

// jobOfTask returns the path of the page of a task's job.
func (s *repairSite) jobOfTask(run *heddle.Run, task string) string {
	s.t.Helper()
	node := s.count(`select node from heddle.finished_jobs where workflow_id = $1 and args = $2`, run.ID(), fmt.Appendf(nil, "%q", task))
	return fmt.Sprintf("/jobs/%s/%d", run.ID(), node)
}

// ran checks that exactly these tasks have run.
func (s *repairSite) ran(tasks ...string) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if got := slices.Sorted(maps.Keys(s.runs)); !slices.Equal(got, slices.Sorted(slices.Values(tasks))) {
		s.t.Errorf("the tasks %q have run, want %q", got, tasks)
	}
}

// choosesInBulk presses a button of the bar for selected jobs.
func (p *page) choosesInBulk(action string) {
	p.t.Helper()
	p.settled()
	p.clickAt(fmt.Sprintf(`[...document.querySelectorAll('[aria-label="Selected jobs"] button')].find((b) => b.innerText === %q)`, action))
}

func TestSkipAnItemByItsJobItsBatchOrASearch(t *testing.T) {
	t.Parallel()
	s := newRepairSite(t)
	run := s.submit(digest("broken ann", "broken bob", "broken cat", "broken dan", "eve"))
	s.ended(run, heddle.Failed)

	p := open(t, s.url, s.jobOfTask(run, "broken ann render"), laptop)
	p.click("Count as succeeded")
	p.sees(`To give up the item instead, choose "Skip this item"`)
	p.click("Back")
	p.click("Skip this item")
	p.sees("never start", `"Count as succeeded" would run those jobs`)
	p.checksBothSizes("skip")
	p.click("Note for the record")
	p.types("has no address")
	p.agree("Skip customers/broken ann/render?")
	p.sees("Skipped by anonymous", "has no address")
	p.misses("Counted as succeeded", "somebody retried it")

	bob := s.count(`select node from heddle.batches where workflow_id = $1 and name = 'broken bob'`, run.ID())
	p.visit(batchPath(run.ID(), bob))
	p.click("Skip this item")
	p.agree("Skip the failed jobs of")

	p.visit("/jobs?state=failed&q=kind:task&ticks=all")
	p.choosesInBulk("Skip these items")
	p.sees("Skip 2 jobs?")
	p.checksBothSizes("skip-search")
	p.agree("Skip 2 jobs?")
	await.Until(t, "the run has succeeded", func() bool {
		return s.count(`select count(*) from heddle.workflows where id = $1 and outcome = 1`, run.ID()) == 1
	})
	s.repeated()
	s.ran("broken ann render", "broken bob render", "broken cat render", "broken dan render", "eve render", "send to eve", "report")

	p.visit("/operations")
	p.row("'Bulk actions'", "Skip these items", "2 of 2")
	p.visit("/workflows/" + run.ID() + "?view=events")
	p.sees("was skipped by anonymous")
	p.misses(": skip")
	p.visit("/audit?action=skip")
	p.sees("has no address")
}

func TestRerunOnlyOneItem(t *testing.T) {
	t.Parallel()
	s := newRepairSite(t)
	run := s.submit(digest("ann", "bob"))
	s.ended(run, heddle.Succeeded)

	p := open(t, s.url, s.jobOfTask(run, "ann render"), laptop)
	p.click("Rerun from here")
	p.sees("Repeat 3 succeeded jobs")
	p.click("Only this item")
	p.sees("Repeat 2 succeeded jobs")
	p.checksBothSizes("rerun-only")
	p.click("Omit jobs whose dependents have started")
	p.idle()
	p.until(`document.querySelector("dialog .notes .warn-text") && document.querySelector("dialog button[type=submit]").disabled`)
	p.picture("rerun-unstarted")
	p.click("Omit jobs whose dependents have started")
	p.agree("Repeat 2 succeeded jobs")
	s.repeated("ann render", "send to ann")
	p.visit("/workflows/" + run.ID())
	p.sees("out of date")
}

func TestRerunOfASearchOmitsItemsThatWereSent(t *testing.T) {
	t.Parallel()
	s := newRepairSite(t)
	wf := heddle.NewWorkflow("digest")
	all := wf.Batch("customers")
	for name, delay := range map[string]time.Duration{"ann": 0, "bob": time.Hour, "cat": time.Hour} {
		item := all.Batch(name)
		rendered := item.Add(namedTask.Job(name+" render", heddle.JobOptions{Name: "render"}))
		item.Add(namedTask.Job("send to "+name, heddle.JobOptions{Name: "send", Delay: delay})).After(rendered)
	}
	s.submit(wf)
	succeeded := func(n int) func() bool {
		return func() bool { return s.count(`select count(*) from heddle.finished_jobs where outcome = 1`) == n }
	}
	await.Until(t, "only the delayed sends are left", succeeded(4))

	p := open(t, s.url, "/jobs?state=succeeded&q=name:render&ticks=all", laptop)
	p.picture("bulk-bar")
	p.choosesInBulk("Rerun")
	p.sees("Rerun 3 jobs?")
	p.click("Omit jobs whose dependents have started")
	p.click("Only these items")
	p.sees("Rerun 2 jobs?")
	p.checksBothSizes("rerun-search")
	p.agree("Rerun 2 jobs?")
	p.click("Show progress")
	p.sees("It repeats nothing outside their batches", "Jobs whose dependents have started", "done")
	await.Until(t, "the renders have run again", succeeded(4))
	want := map[string]int{"ann render": 1, "send to ann": 1, "bob render": 2, "cat render": 2}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !maps.Equal(s.runs, want) {
		t.Errorf("the tasks have run %v times, want %v", s.runs, want)
	}
}

func TestMoveWaitingJobs(t *testing.T) {
	t.Parallel()
	s := newRepairSite(t)
	wf := heddle.NewWorkflow("backlog")
	parked := func(name string) heddle.Job {
		return namedTask.Job(name, heddle.JobOptions{Name: name, Queue: "parked"})
	}
	offers := wf.Batch("offers")
	offers.Add(parked("ann"))
	offers.Add(parked("bob"))
	wf.Add(parked("cat"))
	wf.Add(parked("dan"))
	run := s.submit(wf)
	hasPriority := func(priority, jobs int) {
		t.Helper()
		await.Until(t, fmt.Sprintf("%d jobs have priority %d", jobs, priority), func() bool {
			return s.count(`select count(*) from heddle.jobs where route > 0 and priority = $1`, priority) == jobs
		})
	}

	p := open(t, s.url, "/workflows/"+run.ID(), laptop)
	p.until(`[...document.querySelectorAll(".wf-head button")].some((b) => b.innerText === "Pause")`)
	p.click("Move waiting jobs")
	p.sees("Move the waiting jobs of backlog?")
	p.until(`document.querySelector("dialog button[type=submit]").disabled`)
	p.picks("New priority", "4")
	p.agree("Move 4 jobs")
	hasPriority(4, 4)

	p.visit(fmt.Sprintf("/workflows/%s?sel=1", run.ID()))
	p.clickAt(`[...document.querySelectorAll(".wf-inspector button")].find((b) => b.innerText === "More")`)
	p.clickAt(`[...document.querySelectorAll(".wf-inspector .more-actions b")].find((b) => b.innerText === "Move waiting jobs")`)
	p.picks("New priority", "3")
	p.agree("Move 2 jobs")
	hasPriority(3, 2)

	p.visit(fmt.Sprintf("/jobs/%s/2", run.ID()))
	p.click("Move")
	p.writes("New queue", "nowhere")
	p.sees("Move 1 job", "No connected worker")
	p.until(`document.querySelector("dialog button[type=submit]").disabled`)
	p.checksBothSizes("move")
	p.press("dialog input[type=checkbox]")
	p.agree("Move offers/ann?")
	p.sees("Move to queue nowhere. 1 changed.")
	p.click("Move")
	p.writes("New queue", " default ")
	p.agree("Move offers/ann?")
	p.sees("Move to queue default. 1 changed.", "succeeded")
	s.ran("ann")

	p.visit("/jobs?q=queue:parked&ticks=all")
	p.dress(narrow)
	p.picture("bulk-bar-phone")
	p.dress(laptop)
	p.choosesInBulk("Move")
	p.writes("New queue", "default")
	p.picks("New priority", "1")
	p.agree("Move 3 jobs")
	s.ended(run, heddle.Succeeded)
	p.click("Show progress")
	p.sees("Move 3 jobs", "Moves to queue default and priority 1")
	p.visit("/audit?action=move")
	p.until(`document.querySelector("tbody b")?.innerText.includes("move")`)
}
