package admin

import (
	"fmt"
	"net/http"
	"net/url"
	"testing"

	"github.com/heddle-io/heddle/engine"
	heddle "github.com/heddle-io/heddle/sdk"
)

func TestADeadMemberIsMarkedAndCannotBeMadeLeader(t *testing.T) {
	t.Parallel()
	s := newRing(t)
	dead := s.followers()[1] // never the node that serves the page
	s.stop(dead)
	p := open(t, s.url, "/cluster", laptop)
	p.row("'Members of the cluster'", dead, "does not respond")
	p.until(`document.querySelector('[aria-label="Actions on ` + dead + `"]').innerText.trim() === "Remove"`)
}

func TestAnOpenApprovalSaysThatItIsClosed(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	wf := heddle.NewWorkflow("spring campaign")
	question := heddle.Approval{Title: "Send it?", Form: []heddle.Field{{Name: "read", Label: "I have read it", Type: heddle.FieldYesNo}}}
	wf.Add(question.Wait(0))
	run := s.submit(wf)
	p := open(t, s.url, "/approvals?ask="+run.ID()+"/1", laptop)
	p.sees("Decide later")
	p.checksBothSizes("approval-checkbox")
	if err := run.Cancel(t.Context()); err != nil {
		t.Fatal(err)
	}
	p.sees("This request is closed. Not approved: the request was cancelled.")
	p.misses("Reject")
}

func TestAViewerCanReadAQuestion(t *testing.T) {
	t.Parallel()
	s := newSite(t, func(c *engine.Config) {
		c.Authorize = func(r *http.Request) (string, engine.Role, error) {
			if r.Header.Get("Sec-Fetch-Mode") != "" { // the browser
				return "vera", engine.RoleViewer, nil
			}
			return "ada", engine.RoleOperator, nil
		}
	})
	wf := heddle.NewWorkflow("spring campaign")
	wf.Add(heddle.Approval{Title: "Send it?", Text: "Dear customer"}.Wait(0))
	s.submit(wf)
	p := open(t, s.url, "/approvals", laptop)
	p.click("Send it?")
	p.sees("Dear customer", "Answering needs the role operator")
	p.misses("Reject")
}

func TestDeletedThingsLoseTheirButtons(t *testing.T) {
	t.Parallel()
	s := newRepairSite(t)
	if err := s.client.PutSchedule(t.Context(), heddle.Schedule{Name: "backup", Cron: "@yearly", Work: namedTask.Job("backup")}); err != nil {
		t.Fatal(err)
	}
	p := open(t, s.url, "/recurring/schedule?name=backup", laptop)
	p.sees("Trigger")
	if err := s.client.DeleteSchedule(t.Context(), "backup"); err != nil {
		t.Fatal(err)
	}
	p.sees("not found")
	p.misses("Trigger")

	run := s.finishBatch("winter", heddle.Succeeded, 0, "ann", "bob")
	p.visit("/workflows/" + run.ID())
	p.click("Delete")
	p.agree("Delete the workflow winter?")
	p.until(`location.pathname.endsWith("/workflows")`)
	ask[bool](p, `history.back(), true`)
	p.sees("not found")
	p.misses("Loading…", "More")
}

func TestAListExplainsItsGreyRows(t *testing.T) {
	t.Parallel()
	s := newRepairSite(t)
	s.finishBatch("winter", heddle.Failed, 0, "broken ann", "bob")
	p := open(t, s.url, "/jobs?state=failed", laptop)
	p.tick("broken ann")
	p.bulk("Retry", "Retry 1 job?")
	p.sees("Grey rows have changed, and are no longer in this list")
	p.picture("grey-rows")

	// The same holds in a run's own list.
	run := s.finishBatch("spring", heddle.Failed, 0, "broken cy", "doubtful dee")
	p.visit("/workflows/" + run.ID() + "?view=table&state=failed&kind=task&like=" + url.QueryEscape("the server is down"))
	p.click("Retry only this cause")
	p.agree("Retry 1 job?")
	p.until(`document.querySelector("tr.gone [data-head=State]")?.innerText === "changed"`)
}

func TestEmptySearchesSayWhereTheyLooked(t *testing.T) {
	t.Parallel()
	s := newRepairSite(t)
	run := s.submit(digest("ann", "broken bob"))
	s.ended(run, heddle.Failed)
	const hint = "If jobs store only an ID"

	p := open(t, s.url, "/workflows/"+run.ID()+"?view=table&args=cyd", laptop)
	p.sees("The arguments and errors were searched", hint)

	p.looksFor("ann@example.com")
	p.sees("Nothing matches", hint)
	p.looksFor("send")
	p.sees("Jobs with this name")
	p.looksFor("ann@example.com kind:task")
	p.sees("write args:ann@example.com", "Results for send")

	ann := s.count(`select node from heddle.batches where workflow_id = $1 and name = 'ann'`, run.ID())
	p.visit(fmt.Sprintf("/workflows/%s?state=failed&sel=%d", run.ID(), ann))
	p.sees("Only jobs that are failed", "No job matches")
	p.click("Show all states")
	p.misses("No job matches")

	shortID := run.ID()[28:]
	p.visit("/workflows?search=bob")
	p.sees("Only the names, unique keys and IDs of runs were searched")
	p.click("Search jobs too")
	p.sees("Results for bob", "broken bob render")
	p.visit("/audit?type=all&run=" + shortID)
	p.until(`document.querySelector("tbody")?.innerText.includes("digest")`)
}
