package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/await"
	heddle "github.com/heddle-io/heddle/sdk"
)

// ledger records the jobs that have done their work.
type ledger struct {
	mu      sync.Mutex
	entries []string
}

func (l *ledger) add(entry string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = append(l.entries, entry)
}

func (l *ledger) sorted() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Sorted(slices.Values(l.entries))
}

// Each button that retries many jobs takes the failures that it has counted, and omits those that a person has resolved.
func TestNoRetryButtonRepeatsWhatIsResolved(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	c := s.crew("cashier", 10)
	p := open(t, s.url, "/", wide)
	const batchNode = 1
	for _, button := range []struct{ query, selector string }{
		{"", `.wf-do button.primary`},
		{fmt.Sprint("?sel=", batchNode), `.wf-inspector [role=group] > button:not([popovertarget])`},
		{"?view=table&state=failed&kind=card.charge&like=the+bank+is+down", `.wf-states + button`},
		{"overview", `table[aria-label^=Problems] td button`},
	} {
		c.ways(func(string, int) error { return errors.New("the bank is down") })
		wf := heddle.NewWorkflow("billing")
		inner := wf.Batch("charges").Batch("europe")
		for n := range 5 {
			inner.Add(charge.Job(n, heddle.JobOptions{Name: fmt.Sprint("customer ", n)}))
		}
		run := s.submit(wf)
		s.ended(run, heddle.Failed)
		for _, path := range []string{"charges/europe/customer 0", "charges/europe/customer 3"} {
			if err := run.GiveUp(t.Context(), path); err != nil {
				t.Fatal(err)
			}
		}
		var charged ledger
		c.ways(func(_ string, n int) error { charged.add(fmt.Sprint(n)); return nil })

		if button.query == "overview" {
			p.visit("/?fold=causes")
			p.sees("3 jobs")
		} else {
			p.visit("/workflows/" + run.ID() + button.query)
			p.sees("3 × card.charge", "2 failures resolved")
		}
		p.press(button.selector)
		p.until(`/Retry 3 jobs|Run 3 jobs/.test(document.querySelector("dialog[open]")?.innerText)`)
		p.agree("Retry")
		await.Until(t, "the retry has ended", func() bool {
			return s.count(`select count(*) from heddle.operations where finished_at is null`) == 0 && len(charged.sorted()) >= 3
		})
		s.ended(run, heddle.Failed)
		if got := charged.sorted(); !slices.Equal(got, []string{"1", "2", "4"}) {
			t.Errorf("%+v has charged the customers %v", button, got)
		}
		if button.query == "" { // Only resolved failures are left.
			p.sees("2 failures resolved")
			p.until(`[...document.querySelectorAll("main button")].filter((b) => b.textContent.startsWith("Retry")).map((b) => b.firstChild.textContent).join() === "Retry explicitly"`)
		}
	}
}

// Resuming a cancelled run or batch leaves out the job that somebody had cancelled by itself.
func TestResumingCancelledWorkKeepsWhatIsResolved(t *testing.T) {
	t.Parallel()
	t.Run("run", func(t *testing.T) { resumeCancelled(t, "") })
	t.Run("batch", func(t *testing.T) { resumeCancelled(t, "?sel=1", "charges") })
}

// resumeCancelled cancels a job and then the paths, or the whole run. It resumes the work that the query selects.
func resumeCancelled(t *testing.T, query string, paths ...string) {
	s := newSite(t)
	wf := heddle.NewWorkflow("billing")
	charges := wf.Batch("charges")
	for n := range 3 {
		charges.Add(charge.Job(n, heddle.JobOptions{Name: fmt.Sprint("customer ", n)}))
	}
	run := s.submit(wf)
	if err := errors.Join(run.Cancel(t.Context(), "charges/customer 1"), run.Cancel(t.Context(), paths...)); err != nil {
		t.Fatal(err)
	}
	s.ended(run, heddle.Cancelled)
	var charged ledger
	s.crew("cashier", 10).ways(func(_ string, n int) error { charged.add(fmt.Sprint(n)); return nil })

	p := open(t, s.url, "/workflows/"+run.ID()+query, wide)
	const label = "Resume cancelled work"
	if query == "" {
		p.act(label)
	} else {
		p.actInInspector(label)
	}
	p.agree("Resume the cancelled work")
	p.sees("2 succeeded")
	s.ended(run, heddle.Cancelled)
	if got := charged.sorted(); !slices.Equal(got, []string{"0", "2"}) {
		t.Errorf("the customers %v were charged", got)
	}
}

type reminder struct{ Campaign, To string }

// The page of a run says why it has failed, which jobs were slowest, and what became of one person's email.
func TestCausesAndJobsOfARun(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	remind := heddle.NewKind[reminder, heddle.None]("remind", heddle.JobOptions{Retry: &heddle.Retry{Attempts: 1}})
	w := heddle.NewWorker(s.client, heddle.WorkerConfig{})
	remind.Do(w, func(_ context.Context, r reminder) error {
		return map[byte]error{'b': errors.New("no such user"), 'o': errors.New("the server is down")}[r.To[0]]
	})
	s.works(w)
	wf := heddle.NewWorkflow("winter")
	reminders := wf.Batch("reminders", heddle.BatchOptions{Tolerance: heddle.Percent(10)})
	for _, to := range []string{"bounce@example.com", "ann@example.com", "zoe@example.com"} {
		reminders.Add(remind.Job(reminder{"winter", to}))
	}
	for n := range 17 {
		reminders.Add(remind.Job(reminder{"winter", fmt.Sprintf("o%d@example.net", n)}))
	}
	run := s.submit(wf)
	s.ended(run, heddle.Failed)
	const zoe = 4
	if _, err := s.db.Exec(t.Context(), `update heddle.finished_jobs set started_at = finished_at - interval '3 minutes' where node = $1`, zoe); err != nil {
		t.Fatal(err)
	}
	p := open(t, s.url, "/workflows/"+run.ID(), wide)
	rowHas := func(row int, text string) {
		t.Helper()
		p.until(fmt.Sprintf(`document.querySelectorAll("table[aria-label=Jobs] tbody tr")[%d]?.innerText.includes(%q) === true`, row, text))
	}

	p.sees("reminders: 18 failed, 2 allowed", "17 × remind", "the server is down", "1 × remind", "no such user")
	p.view("Jobs")
	rowHas(0, "To: bounce@example.com")
	rowHas(18, "To: ann@example.com")
	p.misses("Campaign: winter")
	p.accessible()
	p.picture("run-jobs")
	p.click("Slowest first")
	rowHas(0, "zoe@example.com")
	p.press(`input[aria-label^="Argument or error"]`)
	p.types("ANN@\r")
	rowHas(0, "succeeded")
	p.misses("zoe@example.com")
}

// A run that waits for a person says so, and leads to the question.
func TestARunSaysWhatItWaitsFor(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	if err := s.client.PutLimit(t.Context(), heddle.Limit{Match: "smtp/*", Rate: 1, Per: time.Hour}); err != nil {
		t.Fatal(err)
	}
	wf := heddle.NewWorkflow("summer")
	approval := wf.Add(heddle.Approval{Title: "Send the summer offer?"}.Wait(time.Hour))
	for n := range 5 {
		wf.Add(mail.Job(n, heddle.JobOptions{Uses: []string{"smtp/example.com"}})).After(approval)
	}
	wf.Add(render.Job("preview"))
	p := open(t, s.url, "/workflows/"+s.submit(wf).ID(), wide)
	p.sees("Needs approval", "Send the summer offer?")
	p.misses("No connected worker serves queue")
	p.click("1 more reason")
	p.sees("No connected worker serves queue")
	p.misses("Held back by")
	p.accessible()
	p.picture("run-needs-approval")
	p.click("Decide")
	p.sees("Approve")
}

// A job that has succeeded is rerun with other arguments, and its continuation follows.
func TestRerunFromHere(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	step := heddle.NewKind[string, heddle.None]("step")
	var done ledger
	w := heddle.NewWorker(s.client, heddle.WorkerConfig{})
	step.Do(w, func(_ context.Context, input string) error { done.add(input); return nil })
	s.works(w)
	wf := heddle.NewWorkflow("nightly")
	extract := wf.Add(step.Job("a", heddle.JobOptions{Name: "extract"}))
	transform := wf.Add(step.Job("b", heddle.JobOptions{Name: "transform"})).After(extract)
	wf.Add(step.Job("c", heddle.JobOptions{Name: "load"})).After(transform)
	run := s.submit(wf)
	s.ended(run, heddle.Succeeded)

	p := open(t, s.url, "/workflows/"+run.ID()+"?sel=2", wide)
	p.click("Rerun from here")
	p.sees("Rerun from transform?", "Repeat 2 succeeded jobs")
	p.accessible()
	p.until(`(e => (e.focus(), e.setSelectionRange(2, 2), true))(document.querySelector("dialog textarea"))`)
	p.types("2")
	p.agree("Rerun from transform?")
	await.Until(t, "both have run again", func() bool { return slices.Equal(done.sorted(), []string{"a", "b", "b2", "c", "c"}) })
}

// Jobs that a retry has made out of date are rerun together, so each runs only once more.
func TestRerunOutOfDateJobs(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	step := heddle.NewKind[string, heddle.None]("step")
	var done ledger
	w := heddle.NewWorker(s.client, heddle.WorkerConfig{})
	step.Do(w, func(_ context.Context, name string) error {
		done.add(name)
		if len(done.sorted()) == 1 {
			return heddle.NoRetry(errors.New("the bank is down"))
		}
		return nil
	})
	s.works(w)
	wf := heddle.NewWorkflow("nightly")
	total := wf.Add(step.Job("total", heddle.JobOptions{Name: "total"}))
	bill := wf.Add(step.Job("bill", heddle.JobOptions{Name: "bill"})).On(heddle.Finished)
	total.After(bill, wf.Add(step.Job("subtotal", heddle.JobOptions{Name: "subtotal"})).After(bill))
	run := s.submit(wf)
	s.ended(run, heddle.Failed)
	if _, err := run.Retry(t.Context(), heddle.RetryOptions{}); err != nil {
		t.Fatal(err)
	}
	s.ended(run, heddle.Succeeded)

	p := open(t, s.url, "/workflows/"+run.ID(), wide)
	colleague := open(t, s.url, "/workflows/"+run.ID(), wide)
	for _, window := range []*page{colleague, p} {
		window.click("Rerun out-of-date jobs")
		window.sees("Repeat 2 succeeded jobs")
	}
	p.agree("Rerun the out-of-date jobs?")
	await.Until(t, "both have run again", func() bool {
		return slices.Equal(done.sorted(), []string{"bill", "bill", "subtotal", "subtotal", "total", "total"})
	})
	s.ended(run, heddle.Succeeded)

	colleague.agree("Rerun the out-of-date jobs?")
	colleague.sees("Nothing was repeated")
	s.ended(run, heddle.Succeeded)
	if got := done.sorted(); len(got) != 6 {
		t.Errorf("a question that was left open has repeated the jobs: %v", got)
	}
}

// A backfill shows what is left and can be stopped, and its runs are named by their times.
func TestABackfillIsShownAndStopped(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	wf := heddle.NewWorkflow("import")
	wf.Add(render.Job("yearly"))
	wf.Add(report.Job("yearly"))
	if err := s.client.PutSchedule(t.Context(), heddle.Schedule{Name: "import", Cron: "0 12 15 6 *", Work: wf}); err != nil {
		t.Fatal(err)
	}
	from := time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	if _, err := s.client.Backfill(t.Context(), "import", from, from.AddDate(4, 0, 0), heddle.OverlapQueue); err != nil {
		t.Fatal(err)
	}
	p := open(t, s.url, "/recurring/schedule?name=import", wide)
	p.sees("Backfill: 3 runs left to start", "2023-06-15")
	p.accessible()
	p.click("Stop backfill")
	p.agree("Stop the backfill of import?")
	p.sees("3 runs will not start")
	p.misses("left to start")
	p.visit("/workflows")
	p.sees("import 2020-06-1")
}
