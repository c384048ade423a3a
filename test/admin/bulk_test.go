package admin

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/await"
	heddle "github.com/heddle-io/heddle/sdk"
)

// tick ticks the row that holds the text.
func (p *page) tick(text string) {
	p.t.Helper()
	row := fmt.Sprintf(`[...document.querySelectorAll("tbody tr")].find((r) => r.innerText.includes(%q))?.querySelector("input[type=checkbox]")`, text)
	p.until(row)
	was := ask[bool](p, row+`.checked`)
	p.clickAt(row)
	p.until(fmt.Sprintf(`%s.checked !== %t`, row, was))
}

// bulk presses a button of the bar for chosen jobs, and says yes.
func (p *page) bulk(action, question string) {
	p.t.Helper()
	p.bulkButton(action)
	p.agree(question)
	p.until(`document.querySelector('[aria-label="Selected jobs"]') === null`)
}

func (p *page) bulkButton(action string) {
	p.t.Helper()
	p.settled()
	p.clickAt(fmt.Sprintf(`[...document.querySelectorAll('[aria-label="Selected jobs"] button')].find((b) => b.innerText === %q)`, action))
}

// Rows of the list are ticked one by one, and cancelled, run, dismissed and
// deleted: the others stay as they are.
func TestBulkActions(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	later := time.Now().Add(time.Hour)
	var runs []*heddle.Run
	for i := range 4 {
		runs = append(runs, s.submit(charge.Job(i, heddle.JobOptions{RunAt: later, Tags: []string{fmt.Sprint("no", i)}})))
	}
	outcome := func(i int) int {
		return s.count(`select coalesce((select outcome from heddle.finished_jobs where workflow_id = $1), 0)`, runs[i].ID())
	}
	c := s.crew("mailer", 4)
	c.ways(func(string, int) error { return errRefused })

	p := open(t, s.url, "/jobs?state=scheduled", wide)
	p.tick(runs[0].ID()[28:])
	p.bulk("Cancel", "Cancel 1 job?")
	s.ended(runs[0], heddle.Cancelled)

	p.visit("/jobs?state=scheduled")
	p.tick(runs[1].ID()[28:])
	p.tick(runs[2].ID()[28:])
	p.sees("2 jobs selected")
	p.bulk("Run now", "Run 2 jobs now?")
	s.ended(runs[1], heddle.Failed)
	s.ended(runs[2], heddle.Failed)
	if n := outcome(3); n != 0 {
		t.Fatalf("the job that was not chosen has ended as %d", n)
	}

	p.visit("/jobs?state=failed")
	p.tick(runs[1].ID()[28:])
	p.bulk("Count as succeeded", "Count 1 job as succeeded?")
	await.Until(t, "the job counts as succeeded", func() bool { return outcome(1) == 1 })
	if n := outcome(2); n != 2 {
		t.Errorf("the failed job that was not chosen is %d", n)
	}

	p.visit("/jobs?state=cancelled")
	p.tick(runs[0].ID()[28:])
	p.bulk("Delete", "Delete 1 job?")
	await.Until(t, "the job is deleted", func() bool {
		return s.count(`select count(*) from heddle.finished_jobs where workflow_id = $1`, runs[0].ID()) == 0
	})
	if n := s.count(`select count(*) from heddle.audit where author = 'anonymous'`); n == 0 {
		t.Error("nothing of it is in the audit")
	}
	await.Until(t, "the operations have ended", func() bool {
		return s.count(`select count(*) from heddle.operations where finished_at is null`) == 0
	})
	if n := s.count(`select count(*) from heddle.operations where finished_at is not null and failed = 0 and author = 'anonymous'`); n != 4 {
		t.Errorf("%d operations are on record, want 4", n)
	}
}

// Members of a batch are cancelled from its page, then the batch as a whole.
func TestBatchCancel(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	wf := heddle.NewWorkflow("long")
	mails := wf.Batch("mails")
	for i := range 5 {
		mails.Add(mail.Job(i, heddle.JobOptions{RunAt: time.Now().Add(time.Hour)}))
	}
	r := s.submit(wf)
	cancelled := func() int {
		return s.count(`select count(*) from heddle.finished_jobs where workflow_id = $1 and outcome = 4`, r.ID())
	}
	p := open(t, s.url, batchPath(r.ID(), 1)+"&state=scheduled", wide)
	p.sees("0 of 5")
	p.press(`tbody tr:first-child input[type=checkbox]`)
	p.bulk("Cancel", "Cancel 1 job?")
	await.Until(t, "one job is cancelled", func() bool { return cancelled() == 1 })
	p.visit(batchPath(r.ID(), 1))
	p.sees("1 of 5")
	p.actInInspector("Cancel")
	p.agree("Cancel the batch mails?")
	await.Until(t, "all are cancelled", func() bool { return cancelled() == 5 })
	s.ended(r, heddle.Cancelled)
	p.sees("5 of 5", "cancelled")
}

// An operation that goes on is stopped: what it has done stays, the rest is left
// alone.
func TestOperationStop(t *testing.T) {
	t.Parallel()
	const workflows, jobs = 8, 400
	s := newSite(t)
	var runs []*heddle.Run
	for range workflows {
		wf := heddle.NewWorkflow("long")
		all := wf.Batch("all")
		for i := range jobs {
			all.Add(charge.Job(i, heddle.JobOptions{RunAt: time.Now().Add(time.Hour)}))
		}
		runs = append(runs, s.submit(wf))
	}
	// The operation comes to a halt at a workflow that someone else holds.
	held, err := s.db.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer held.Rollback(context.Background()) //nolint:errcheck // it is over by then, or the test has failed
	if _, err := held.Exec(t.Context(), `select 1 from heddle.batches where workflow_id = $1 for update`, runs[workflows/2].ID()); err != nil {
		t.Fatal(err)
	}
	p := open(t, s.url, "/jobs?state=scheduled&ticks=all", wide)
	p.sees("All matching jobs are selected")
	p.bulk("Cancel", "Cancel 3,200 jobs?")
	await.Until(t, "the operation waits for the workflow", func() bool {
		return s.count(`select count(*) from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`) > 0
	})
	var id string
	if err := s.db.QueryRow(t.Context(), `select id from heddle.operations`).Scan(&id); err != nil {
		t.Fatal(err)
	}
	p.visit("/operations/" + id)
	p.click("Stop")
	p.agree("Stop this operation?")
	p.sees("stopping")
	if err := held.Rollback(t.Context()); err != nil {
		t.Fatal(err)
	}
	await.Until(t, "the operation has ended", func() bool {
		return s.count(`select count(*) from heddle.operations where stop and finished_at is not null`) == 1
	})
	p.sees("Stopped by anonymous", "Ended")
	p.until(`[...document.querySelectorAll(".tag")].some((e) => e.innerText === "stopped")`)
	done := s.count(`select changed from heddle.operations`)
	if got := s.count(`select count(*) from heddle.finished_jobs where outcome = 4`); got != done || got >= workflows*jobs {
		t.Errorf("%d jobs are cancelled, the operation says %d, of %d", got, done, workflows*jobs)
	}
}

// Ticks are in the address: they come back with it, are no steps of the history,
// and say which of them are gone.
func TestTicksInAddress(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	var runs []*heddle.Run
	for i := range 3 {
		runs = append(runs, s.submit(charge.Job(i, heddle.JobOptions{RunAt: time.Now().Add(time.Hour)})))
	}
	ticked := `[...document.querySelectorAll("tbody input:checked")].length`
	p := open(t, s.url, "/jobs?state=scheduled", wide)
	p.sees("card.charge")
	steps := ask[int](p, `history.length`)
	p.tick(runs[0].ID()[28:])
	p.tick(runs[2].ID()[28:])
	p.tick(runs[1].ID()[28:])
	p.tick(runs[1].ID()[28:])
	p.sees("2 jobs selected")
	if n := ask[int](p, `history.length`); n != steps {
		t.Errorf("the history has grown from %d to %d", steps, n)
	}
	address := p.address()
	if n := len(address); n > 100 {
		t.Errorf("two ticks make an address of %d letters: %s", n, address)
	}

	other := open(t, s.url, address, wide)
	other.sees("2 jobs selected")
	other.until(ticked + ` === 2`)
	if strings.Contains(other.text(), "of them") {
		t.Errorf("a tick is said to be gone:\n%s", other.text())
	}
	if err := runs[0].Cancel(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.ended(runs[0], heddle.Cancelled)
	other.close()
	other = open(t, s.url, address, wide)
	other.sees("2 jobs selected, 1 of them no longer in this list")
	other.picture("ticks-gone")
	other.until(ticked + ` === 1`)
	other.types(escape)
	other.misses("selected")
	if got := other.address(); strings.Contains(got, "ticks") {
		t.Errorf("the address is %s with nothing ticked", got)
	}

	// A look at other rows begins without ticks.
	p.press(`a[href*="state=running"]`)
	p.until(`new URLSearchParams(location.search).get("state") === "running"`)
	if got := p.address(); strings.Contains(got, "ticks") {
		t.Errorf("the ticks have gone along: %s", got)
	}
}

// The box of all rows ticks those of its page, beside what is ticked on others.
func TestTicksOfOtherPages(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for i := range 21 {
		s.submit(charge.Job(i, heddle.JobOptions{RunAt: time.Now().Add(time.Hour)}))
	}
	const all = `[aria-label="Select all rows on this page"]`
	p := open(t, s.url, "/jobs?state=scheduled&size=20", wide)
	p.press(all)
	p.sees("20 jobs selected")
	p.press(`a[rel=next]`)
	p.sees("20 of them not on this page")
	p.until(`document.querySelectorAll("tbody tr").length === 1`)
	p.press(all)
	p.sees("21 jobs selected")
	p.press(all)
	p.sees("20 jobs selected")
}

// Of a batch that is not known, "all" is nothing, and not the jobs in no batch.
func TestAllOfAnUnknownBatch(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	wf := heddle.NewWorkflow("long")
	wf.Add(charge.Job(1, heddle.JobOptions{RunAt: time.Now().Add(time.Hour)}))
	wf.Batch("mails").Add(mail.Job(1, heddle.JobOptions{RunAt: time.Now().Add(time.Hour)}))
	r := s.submit(wf)
	path := "/workflows/" + r.ID() + "?view=table&ticks=all&batch="
	p := open(t, s.url, path+"2", wide)
	p.bulk("Cancel", "Cancel 1 job?")
	await.Until(t, "the job of the batch is cancelled", func() bool {
		return s.count(`select count(*) from heddle.finished_jobs where workflow_id = $1 and outcome = 4 and batch <> 0`, r.ID()) == 1
	})
	p.visit(path + "letters")
	p.sees("letters")
	p.misses("All matching jobs are selected")
	if n := s.count(`select count(*) from heddle.jobs where workflow_id = $1`, r.ID()); n != 1 {
		t.Errorf("%d jobs are left, want the one in no batch", n)
	}
}

// A tag stands for the workflows that have it too, and the question names the runs that these have started.
func TestCancelAndDeleteAllWithATag(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	wf := heddle.NewWorkflow("welcome", heddle.WorkflowOptions{Tags: []string{"ada"}})
	wf.Add(charge.Job(1, heddle.JobOptions{Delay: time.Hour}))
	tagged := s.submit(wf)
	follower, err := s.client.SubmitAfter(t.Context(), charge.Job(2), tagged.ID())
	if err != nil {
		t.Fatal(err)
	}

	p := open(t, s.url, "/jobs?q=tag:ada", wide)
	p.click("Cancel all with this tag")
	p.sees("This includes 1 workflow with that tag.", "This does not include 1 run that the selected work started: "+follower.ID())
	p.agree("Cancel 1 job?")
	s.ended(tagged, heddle.Cancelled)

	p.visit("/workflows?tag=ada")
	p.click("Delete all with this tag")
	p.agree("Delete 1 job and 1 workflow?")
	await.Until(t, "the workflow is gone", func() bool { return s.count(`select count(*) from heddle.workflows where id = $1`, tagged.ID()) == 0 })
}
