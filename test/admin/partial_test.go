package admin

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/uid"
	heddle "github.com/heddle-io/heddle/sdk"
)

// warns waits for a toast that has the text, and is not green.
func (p *page) warns(text string) {
	p.t.Helper()
	p.until(fmt.Sprintf(`[...document.querySelectorAll(".toast.error")].some((toast) => toast.innerText.includes(%q))`, text))
}

// auditLog returns the changes as "action by author: note", newest first.
func (s *site) auditLog() (entries []string) {
	s.t.Helper()
	deeds, _ := s.call("AuditService/List", `{}`)["deeds"].([]any)
	for _, deed := range deeds {
		d := deed.(map[string]any)
		note, _ := d["note"].(string)
		entries = append(entries, fmt.Sprintf("%s by %s: %s", d["action"], d["author"], note))
	}
	return entries
}

// heldStage submits a run whose first stage fails with the tasks, and waits until it is on hold.
func (s *repairSite) heldStage(tasks ...string) *heddle.Run {
	wf := heddle.NewWorkflow("offer")
	first := addTasks(wf, "first", 0, tasks...).HoldOnFailure()
	addTasks(wf, "second", 0, "cy", "dee").After(first)
	wf.Add(taskNamed("alarm")).After(first.On(heddle.Failed))
	run := s.submit(wf)
	await.Until(s.t, "the first stage has failed", func() bool {
		return s.count(`select count(*) from heddle.batches where workflow_id = $1 and name = 'first' and finished_at is not null`, run.ID()) == 1
	})
	return run
}

func TestResolvingTheLastCauseEndsTheHold(t *testing.T) {
	t.Parallel()
	s := newRepairSite(t)
	run := s.heldStage("ann", "broken bob", "broken bea", "doubtful eve")
	p := open(t, s.url, "/?fold=causes", laptop)
	p.remedy("the server is down", "Resolve")
	p.agree("Resolve 2 jobs?")
	p.sees("Resolve: 2 jobs. 2 changed.")
	p.visit("/?fold=causes")
	p.sees("on hold")
	p.sees("the server is down")
	p.remedy("may have been delivered", "Resolve")
	p.agree("Resolve 1 job?")
	s.ended(run, heddle.Failed)
	p.sees("Nothing is failing")
	s.ran("ann", "broken bob", "broken bea", "doubtful eve", "alarm")
	if n := s.count(`select count(*) from heddle.operations`); n != 2 {
		t.Errorf("%d bulk operations have run, want one for each cause", n)
	}
}

func TestARunOnHoldStaysAProblem(t *testing.T) {
	t.Parallel()
	s := newRepairSite(t)
	run := s.heldStage("ann", "broken bob")
	p := open(t, s.url, s.jobOfTask(run, "broken bob"), laptop)
	p.act("Resolve")
	p.agree("Resolve first/broken bob?")
	p.warns("The run is still on hold")
	if status := newTerminal(t, s.site).heddle("status"); !strings.Contains(status, "the server is down") {
		t.Errorf("heddle status prints:\n%s", status)
	}
	p.visit("/jobs?state=failed")
	p.tick("broken bob")
	p.checksBothSizes("bulk-resolve")
	p.bulk("Resolve", "Resolve 1 job?")
	s.ended(run, heddle.Failed)
}

func TestCancellingWorkThatHasFinishedMeanwhile(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	run := s.submit(charge.Job(1))
	p := open(t, s.url, "/jobs/"+run.ID(), laptop)
	p.act("Cancel")
	p.until(`document.querySelector("dialog[open] button[type=submit]:enabled")`)
	s.crew("clerk", 1)
	s.ended(run, heddle.Succeeded)
	p.confirms()
	p.warns("It was too late to cancel card.charge: it had already succeeded.")
	if log := s.auditLog(); len(log) > 0 {
		t.Errorf("the audit log has %q", log)
	}
}

func TestStoppingAnOperationThatHasFinished(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	id := uid.New().String()
	s.call("OperationService/Start", `{"id": %q, "action": "ACTION_CANCEL", "selection": {"all": true}}`, id)
	s.awaitOperations()
	s.call("OperationService/Stop", `{"id": %q}`, id)
	if log := s.auditLog(); !slices.Contains(log, "stop operation by anonymous: "+id+" (it had already finished)") {
		t.Errorf("the audit log has %q", log)
	}
}

func TestAFailedTrialIsAWarning(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.crew("clerk", 5).ways(func(string, int) error { return errRefused })
	wf := heddle.NewWorkflow("charges")
	for i := range 14 {
		wf.Add(charge.Job(i))
	}
	s.ended(s.submit(wf), heddle.Failed)
	p := open(t, s.url, "/jobs?state=failed", laptop)
	p.click("Select all rows on this page")
	p.bulkButton("Retry")
	p.click("Retry ten first")
	p.agree("Retry 14 jobs?")
	const outcome = "10 of the first 10 failed again, so the other 4 were not retried."
	p.warns(outcome)
	p.click("Show progress")
	p.until(fmt.Sprintf(`document.querySelector("main .notice")?.innerText.includes(%q)`, outcome))
	p.sees("Failed 10")
	p.until(`document.querySelector("main .bar [data-state=succeeded]") === null`)
	p.checksBothSizes("failed-trial")
}

func TestRetryingARunThatFailedWhilePaused(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	c := s.crew("clerk", 1)
	c.ways(func(string, int) error { return errRefused })
	release := c.hold()
	wf := heddle.NewWorkflow("charges")
	wf.Add(report.Job("books")).After(wf.Add(charge.Job(1)))
	run := s.submit(wf)
	p := open(t, s.url, "/workflows/"+run.ID(), laptop)
	p.sees("1 running")
	p.act("Pause")
	p.sees("Paused charges")
	release()
	s.ended(run, heddle.Failed)
	p.visit("/workflows/" + run.ID())
	p.act("Retry failed")
	p.sees("starts nothing in a paused run until you resume it")
	p.confirms()
	p.warns("its run is paused")
	p.until(greenToast + " === null")
}

func TestTheAuditLogHasEachDecisionOnce(t *testing.T) {
	t.Parallel()
	s := newSite(t, func(c *engine.Config) { c.PublicURL = "https://heddle.example.com" })
	id := s.submitNodes(approvalNode)
	link := path.Base(s.call("ApprovalService/Link", `{"workflowId": %q, "node": 1, "by": "Ada"}`, id)["url"].(string))
	for range 2 { // a duplicate adds no entry
		s.call("ApprovalService/Answer", `{"link": %q, "decision": {"reject": "too expensive"}}`, link)
		s.call("ApprovalService/Decide", `{"workflowId": %q, "node": 1, "decision": {"note": "fine"}}`, id)
	}
	want := []string{`decide by anonymous: yes (ignored): "Send it?"`, `decide by link by link: no: "Send it?", by Ada: too expensive`}
	if got := s.auditLog(); !slices.Equal(got, want) {
		t.Errorf("the audit log has %q, want %q", got, want)
	}
	p := open(t, s.url, "/audit", laptop)
	p.sees("yes (ignored)", "by Ada: too expensive")
	p.checksBothSizes("audit-decisions")

	// Only the answers outlive the run.
	s.call("WorkflowService/Cancel", `{"workflowId": %q}`, id)
	s.call("WorkflowService/Delete", `{"workflowId": %q}`, id)
	got := slices.DeleteFunc(s.auditLog(), func(entry string) bool { return !strings.HasPrefix(entry, "decide") })
	if want := []string{"decide by anonymous: yes (ignored)", "decide by link by link: no"}; !slices.Equal(got, want) {
		t.Errorf("after the deletion, the audit log has %q, want %q", got, want)
	}
}
