package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/await"
	heddle "github.com/heddle-io/heddle/sdk"
)

var (
	namedTask  = heddle.NewKind[string, heddle.None]("task")
	errInDoubt = heddle.NewError("may have been delivered") // equals sdkmail.ErrInDoubt
)

// repairSite counts how often each task has run. A task's first run fails if its name begins with "broken" or "doubtful".
type repairSite struct {
	*site
	mu   sync.Mutex
	runs map[string]int
}

func newRepairSite(t *testing.T, register ...func(*heddle.Worker)) *repairSite {
	s := &repairSite{site: newSite(t), runs: map[string]int{}}
	w := heddle.NewWorker(s.client, heddle.WorkerConfig{})
	namedTask.Do(w, func(_ context.Context, name string) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.runs[name]++
		switch {
		case s.runs[name] > 1:
		case strings.HasPrefix(name, "broken"):
			return heddle.NoRetry(errors.New("the server is down"))
		case strings.HasPrefix(name, "doubtful"):
			return heddle.NoRetry(fmt.Errorf("the email %w", errInDoubt))
		}
		return nil
	})
	for _, r := range register {
		r(w)
	}
	s.works(w)
	return s
}

func taskNamed(name string) heddle.Job { return namedTask.Job(name, heddle.JobOptions{Name: name}) }

func addTasks(wf *heddle.Workflow, batchName string, tolerance int, names ...string) *heddle.Batch {
	batch := wf.Batch(batchName, heddle.BatchOptions{Tolerance: heddle.Count(tolerance)})
	for _, name := range names {
		batch.Add(taskNamed(name))
	}
	return batch
}

// finishBatch runs a workflow of one batch.
func (s *repairSite) finishBatch(name string, want heddle.Outcome, tolerance int, names ...string) *heddle.Run {
	s.t.Helper()
	wf := heddle.NewWorkflow(name)
	addTasks(wf, "offers", tolerance, names...)
	run := s.submit(wf)
	s.ended(run, want)
	return run
}

// repeated waits until no task is left, and checks that exactly these tasks have run twice, and none more often.
func (s *repairSite) repeated(names ...string) {
	s.t.Helper()
	await.Until(s.t, "the repair has finished", func() bool {
		return s.count(`select count(*) from heddle.operations where finished_at is null`) == 0 && s.count(`select count(*) from heddle.jobs where route > 0`) == 0
	})
	want := map[string]int{}
	for _, name := range names {
		want[name] = 2
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	got := maps.Clone(s.runs)
	maps.DeleteFunc(got, func(_ string, runs int) bool { return runs == 1 })
	if !maps.Equal(got, want) {
		s.t.Fatalf("the repeated tasks are %v, want %v", got, want)
	}
}

func (p *page) highlightsNothing() {
	p.t.Helper()
	p.idle()
	p.until(`document.querySelector("main button.primary") === null`)
}

func TestTheOfferedRepairsRepeatNoReminder(t *testing.T) {
	t.Parallel()
	s := newRepairSite(t)
	wf := heddle.NewWorkflow("winter")
	sleep := wf.Sleep(time.Millisecond).After(addTasks(wf, "offers", 1, "offer", "broken offer"))
	reminders := addTasks(wf, "reminders", 0, "reminder", "broken reminder").After(sleep)
	wf.Add(taskNamed("report")).After(reminders.On(heddle.Always))
	run := s.submit(wf)
	s.ended(run, heddle.Failed)

	p := open(t, s.url, "/workflows/"+run.ID(), wide)
	p.press("main button.primary")
	p.sees("Will run 1 job Omitted 1 tolerated failure", `Risk Leaves "report" out of date`)
	p.looked("repair-recommended")
	p.agree("Retry the failures of winter?")
	s.repeated("broken reminder")
	p.sees("Out of date: report.", "A rerun would repeat 1 succeeded job.")
	p.until(`[...document.querySelectorAll(".card > title")].filter((title) => title.textContent.includes("out of date")).length === 1`)
	p.highlightsNothing()
	p.looked("repair-out-of-date")
	p.act("Rerun out-of-date jobs")
	p.agree("Repeat 1 succeeded job")
	s.repeated("broken reminder", "report")
	p.misses("Out of date")
}

func TestEmailsInDoubtAreResentOnlyOnRequest(t *testing.T) {
	t.Parallel()
	s := newRepairSite(t)
	run := s.finishBatch("spring", heddle.Failed, 0, "offer", "broken", "doubtful")
	p := open(t, s.url, "/workflows/"+run.ID(), wide)
	p.press("main button.primary")
	p.agree("Retry the failures of spring?")
	s.repeated("broken")
	p.until(`document.querySelector(".no-repair")?.innerText.includes("may have been delivered")`)
	p.highlightsNothing()
	p.looked("repair-refused")

	p.act("Retry explicitly")
	p.sees("1 email that may have been delivered")
	p.until(`document.querySelector("dialog[open] button[type=submit]").disabled`)
	p.click("Also retry emails")
	p.sees("Resends 1 email that may have been delivered")
	p.looked("repair-in-doubt")
	p.agree("Retry everything that failed in spring?")
	s.repeated("broken", "doubtful")

	s.finishBatch("summer", heddle.Failed, 0, "broken 2", "doubtful 2")
	p.visit("/jobs?state=failed")
	p.sees("doubtful 2")
	p.press(`main thead input[type=checkbox]`)
	p.act("Retry")
	p.agree("Omitted 1 email that may have been delivered")
	s.repeated("broken", "doubtful", "broken 2")
}

func TestABulkRetryInAPausedRunSaysThatNothingStarts(t *testing.T) {
	t.Parallel()
	s := newRepairSite(t)
	wf := heddle.NewWorkflow("spring")
	wf.Add(taskNamed("broken"))
	wf.Sleep(72 * time.Hour)
	run := s.submit(wf)
	if _, err := run.Wait(t.Context(), "broken"); err != nil {
		t.Fatal(err)
	}
	s.call("WorkflowService/Pause", `{"workflowId": %q}`, run.ID())
	p := open(t, s.url, "/jobs?state=failed", wide)
	p.sees("broken")
	p.press(`main thead input[type=checkbox]`)
	p.act("Retry")
	p.agree("in a paused run")
	p.sees("This starts nothing in a paused run until you resume it. 1 changed.")
}

func TestAHealthyRunCanOnlyBeRetriedExplicitly(t *testing.T) {
	t.Parallel()
	s := newRepairSite(t)
	wf := heddle.NewWorkflow("spring")
	wf.Sleep(72 * time.Hour).After(addTasks(wf, "offers", 3, "offer", "broken", "broken but resolved", "doubtful"))
	run := s.submit(wf)
	p := open(t, s.url, "/workflows/"+run.ID(), wide)
	p.sees("3 tolerated failures")
	p.highlightsNothing()
	p.until(`[...document.querySelectorAll(".wf-do > .row > button")].map((b) => b.innerText.trim()).join() === "Pause,Cancel,More"`)
	p.act("Retry explicitly")
	p.sees("Omitted 1 email", "Run at least 2 jobs")
	if err := run.GiveUp(t.Context(), "offers/broken but resolved"); err != nil { // while the dialog is open
		t.Fatal(err)
	}
	p.agree("Retry everything that failed in spring?")
	s.repeated("broken")

	p.act("Retry explicitly")
	p.sees("1 job that somebody has resolved")
	p.click("Also retry emails")
	p.sees("Resends 1 email")
	p.agree("Retry everything that failed in spring?")
	s.repeated("broken", "broken but resolved", "doubtful")
}

func TestTheOverviewDoesNotReopenFinishedCampaigns(t *testing.T) {
	t.Parallel()
	s := newRepairSite(t)
	s.finishBatch("christmas", heddle.Succeeded, 1, "offer", "broken old")
	s.finishBatch("new-year", heddle.Failed, 1, "broken 1", "broken 2")
	p := open(t, s.url, "/?fold=causes", wide)
	p.sees("2 jobs", "1 tolerated failure")
	p.remedy("the server is down", "Retry")
	p.until(`document.querySelector("dialog[open] .notes")?.innerText.includes("new-year")`)
	p.looked("repair-overview")
	p.agree("Retry 2 jobs?")
	s.repeated("broken 1", "broken 2")
	p.click("Show progress")
	p.sees("Recommended repair")

	p.visit("/")
	p.click("1 tolerated failure")
	p.act("Retry explicitly")
	p.agree("Retry 1 job?")
	s.repeated("broken 1", "broken 2", "broken old")
}

func TestTheRepairAfterAnAlertIsOfferedAndNamesTheAlert(t *testing.T) {
	t.Parallel()
	s := newRepairSite(t)
	wf := heddle.NewWorkflow("nightly")
	load := wf.Add(taskNamed("broken load"))
	wf.Add(taskNamed("page on-call")).After(load.On(heddle.Failed))
	run := s.submit(wf)
	s.ended(run, heddle.Failed)

	const namesAlert = `document.querySelector("dialog[open] .notes")?.innerText.includes("page on-call")`
	p := open(t, s.url, "/?fold=causes", wide)
	p.remedy("the server is down", "Retry")
	p.until(namesAlert)
	p.until(`!performance.getEntriesByType("resource").some((request) => request.name.endsWith("/Plan"))`)
	for _, path := range []string{"/jobs/" + run.ID() + "/1", "/workflows/" + run.ID()} {
		p.visit(path)
		p.press("main button.primary")
		p.until(namesAlert)
	}
	p.agree("Retry the failures of nightly?")
	s.repeated("broken load")
	s.ended(run, heddle.Succeeded)
}

// failOrder runs an order whose shipment fails, and is followed by one job.
func (s *repairSite) failOrder(name, reaction string) *heddle.Run {
	s.t.Helper()
	wf := heddle.NewWorkflow(name)
	ship := wf.Add(taskNamed("broken " + name))
	wf.Add(namedTask.Job(reaction+" "+name, heddle.JobOptions{Name: reaction})).After(ship.On(heddle.Failed))
	run := s.submit(wf)
	s.ended(run, heddle.Failed)
	return run
}

func TestARefundedOrderIsRepairedOnlyDespiteTheRefund(t *testing.T) {
	t.Parallel()
	s := newRepairSite(t)
	const namesRefund = `document.querySelector(".despite")?.innerText.includes("refund") && document.querySelector(".despite b, .despite label") !== null`
	s.failOrder("alerted", "alert")
	refunded := s.failOrder("refunded", "refund")
	p := open(t, s.url, "/jobs?state=failed", wide)
	p.sees("broken alerted", "broken refunded")
	p.press(`main thead input[type=checkbox]`)
	p.act("Retry")
	p.sees("Retry 2 jobs?")
	p.press(`.despite label:last-child input`)
	p.sees("1 run would be refused")
	p.looked("repair-despite")
	p.agree("Retry 1 job?")
	s.repeated("broken alerted")
	p.click("Show progress")
	p.sees("1 run could not be repaired", refunded.ID(), "has started after the failure", "Despite alert")

	p.visit("/jobs/" + refunded.ID() + "/1")
	p.act("Count as succeeded")
	p.until(namesRefund)
	p.agree("Count broken refunded as succeeded?")
	s.ended(refunded, heddle.Succeeded)

	corrected := s.failOrder("corrected", "refund")
	p.visit("/start?retry=" + corrected.ID() + "/1")
	p.until(namesRefund)
	p.press("main form button[type=submit]")
	p.sees("will run again")
	s.repeated("broken alerted", "broken corrected")
}

func TestARepairAsksAgainAboutWorkThatItsPlanHasMissed(t *testing.T) {
	t.Parallel()
	s := newRepairSite(t)
	wf := heddle.NewWorkflow("order")
	ship := wf.Add(taskNamed("broken ship"))
	refund := heddle.NewKind[int, heddle.None]("refund")
	wf.Add(refund.Job(1, heddle.JobOptions{Name: "refund, late"})).After(ship.On(heddle.Failed))
	run := s.submit(wf)
	p := open(t, s.url, "/workflows/"+run.ID(), wide)
	p.press("main button.primary")
	p.sees("Will run")
	p.misses("Proceed although")
	w := heddle.NewWorker(s.client, heddle.WorkerConfig{})
	refund.Do(w, func(context.Context, int) error { return nil })
	s.works(w) // while the dialog is open
	s.ended(run, heddle.Failed)
	p.press("dialog[open] button[type=submit]")
	p.sees("Nothing was changed", "is not reverted? refund, late")
	s.repeated()
	p.agree("Retry the failures of order?")
	s.repeated("broken ship")
}

func TestAFlowWithAnOutOfDateBatchCanBeRestarted(t *testing.T) {
	t.Parallel()
	sum := heddle.NewFlowKind[int, heddle.None]("sum")
	s := newRepairSite(t, func(w *heddle.Worker) {
		sum.Do(w, func(f *heddle.Flow, _ int) error {
			fill := func(_ context.Context, g *heddle.Group) {
				g.Add(taskNamed("part"))
				g.Add(taskNamed("broken part"))
			}
			if _, err := f.Batch("parts", fill, heddle.BatchOptions{Tolerance: heddle.Count(1)}).Get(); err != nil {
				return err
			}
			_, err := namedTask.Run(f, "total", heddle.JobOptions{Name: "total"})
			return err
		})
	})
	run := s.submit(sum.Job(0))
	s.ended(run, heddle.Succeeded)
	if _, err := run.Retry(t.Context(), heddle.RetryOptions{Path: "parts"}); err != nil {
		t.Fatal(err)
	}
	s.ended(run, heddle.Succeeded)

	p := open(t, s.url, "/workflows/"+run.ID(), wide)
	p.sees("still uses the result that parts had")
	p.highlightsNothing()
	p.act("Run the flow again from total")
	p.agree("Run the flow again from total?")
	s.ended(run, heddle.Succeeded)
	s.repeated("broken part", "total")
	p.misses("Out of date")
}

func TestFlowsThatABulkRestartSkippedAreRestartedAlone(t *testing.T) {
	t.Parallel()
	order := heddle.NewFlowKind[string, heddle.None]("order")
	isBusy := make(chan struct{}, 2)
	busy, finishStep := context.WithCancel(t.Context())
	defer finishStep()
	s := newRepairSite(t, func(w *heddle.Worker) {
		order.Do(w, func(f *heddle.Flow, name string) error {
			if _, err := namedTask.Run(f, name, heddle.JobOptions{Name: "pay"}); err != nil || name != "busy" {
				return err
			}
			_, err := heddle.RunStep(f, "pack", func(context.Context) (int, error) {
				isBusy <- struct{}{}
				<-busy.Done()
				return 0, nil
			})
			return err
		})
	})
	idleRun, busyRun := s.submit(order.Job("idle")), s.submit(order.Job("busy"))
	s.ended(idleRun, heddle.Succeeded)
	await.Receive(t, "the step has started", isBusy)
	op, err := s.client.RetryFlowsFrom(t.Context(), heddle.JobFilter{Kind: "flow:order"}, "pay")
	if err != nil {
		t.Fatal(err)
	}
	p := open(t, s.url, "/operations/"+op.ID(), wide)
	p.sees("1 flow could not be restarted", busyRun.ID())
	finishStep()
	s.ended(busyRun, heddle.Succeeded)
	p.act("Restart only the skipped flows")
	p.agree(`Run 1 flow again from "pay"?`)
	p.sees("1 changed")
	s.ended(idleRun, heddle.Succeeded)
	s.ended(busyRun, heddle.Succeeded)
	s.repeated("idle", "busy")
	p.misses("Restart only the skipped flows")
}
