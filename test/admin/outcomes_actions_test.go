package admin

import (
	"fmt"
	"net/url"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/uid"
	heddle "github.com/heddle-io/heddle/sdk"
)

// pageAction is how a user makes the page call a method, and what the page must then say.
type pageAction struct {
	prepare preparation
	// If another operator was faster, the page warns with tooLate. If it says stillTrue instead, that holds regardless.
	tooLate, stillTrue string
	// resent is the toast if the page sends the request again after a lost response. The query timesDone must then return 1.
	resent, timesDone string
}

// preparation starts a site on which an action applies. perform carries it out from an empty tab.
type preparation func(t *testing.T) (s *site, perform func(*page))

// on returns the preparation of an action that takes one button and one confirmation. arrange returns the path with that button.
func on(arrange func(*site) string, button string) preparation {
	return onWith(arrange, func(p *page) {
		p.click(button)
		p.confirms()
	})
}

func onWith(arrange func(*site) string, steps func(*page), change ...func(*engine.Config)) preparation {
	return func(t *testing.T) (*site, func(*page)) {
		s := newSite(t, change...)
		return s, at(arrange(s), steps)
	}
}

func at(path string, steps func(*page)) func(*page) {
	return func(p *page) {
		p.visit(path)
		steps(p)
	}
}

func clicking(button string) func(*page) { return func(p *page) { p.click(button) } }

// confirms submits the open dialog, which may stay open.
func (p *page) confirms() {
	p.t.Helper()
	p.press(`dialog[open] button[type=submit]:enabled`)
}

func (s *site) call(method, format string, args ...any) map[string]any {
	s.t.Helper()
	return enginetest.MustCallJSON(s.t, s.url, method, fmt.Sprintf(format, args...))
}

func (s *site) awaitOperations() {
	await.Until(s.t, "the operations have finished or wait for a trial", func() bool {
		return s.count(`select count(*) from heddle.operations where finished_at is null and coalesce(cardinality(tried_ids), 0) = 0`) == 0
	})
}

func timesAudited(action string) string {
	return `select count(*) from heddle.audit where action = '` + action + `'`
}

// These arrange a site, mostly without workers, and return the path of a page.

func futureJob(s *site) string {
	return "/jobs/" + s.submit(charge.Job(1, heddle.JobOptions{RunAt: time.Now().Add(time.Hour)})).ID()
}

func cancelledJob(s *site) string {
	run := s.submit(charge.Job(1))
	s.call("WorkflowService/Cancel", `{"workflowId": %q}`, run.ID())
	return "/jobs/" + run.ID()
}

// submitNodes submits a graph, and returns its ID.
func (s *site) submitNodes(nodes string) string {
	id := uid.New().String()
	s.call("WorkflowService/Submit", `{"submissions": [{"id": %q, "name": "spring", "graph": {"nodes": [%s]}}]}`, id, nodes)
	return id
}

func runAfter(methods ...string) func(*site) string {
	return func(s *site) string {
		id := s.submitNodes(`{"name": "one", "job": {"kind": "idle"}}, {"name": "two", "job": {"kind": "idle"}}`)
		for _, method := range methods {
			s.call("WorkflowService/"+method, `{"workflowId": %q}`, id)
		}
		return "/workflows/" + id
	}
}

func signalWait(s *site) string {
	return "/jobs/" + s.submitNodes(`{"name": "paid", "wait": {"signal": "paid"}}, {"job": {"kind": "idle"}}`) + "/1"
}

func failedJob(s *site) string {
	s.crew("clerk", 1).ways(func(string, int) error { return errRefused })
	run := s.submit(charge.Job(1))
	s.ended(run, heddle.Failed)
	return "/jobs/" + run.ID()
}

const approvalNode = `{"name": "ask", "wait": {"question": {"title": "Send it?"}}}, {"job": {"kind": "idle"}}`

func scheduleAfter(calls ...[2]string) func(*site) string {
	return func(s *site) string {
		s.call("ScheduleService/Put", `{"schedule": {"name": "import", "cron": "@daily", "work": {"job": {"kind": "idle"}}}}`)
		for _, c := range calls {
			s.call("ScheduleService/"+c[0], `{"name": "import"%s}`, c[1])
		}
		return "/recurring/schedule?name=import"
	}
}

func limitAfter(methods ...string) func(*site) string {
	return func(s *site) string {
		s.call("LimitService/Put", `{"limit": {"match": "smtp", "running": 1}}`)
		for _, method := range methods {
			s.call("LimitService/"+method, `{"resource": "smtp", "for": "3600s"}`)
		}
		return "/limits"
	}
}

func queueAfter(methods ...string) func(*site) string {
	return func(s *site) string {
		s.submit(charge.Job(1))
		for _, method := range methods {
			s.call("QueueService/"+method, `{"queue": "billing"}`)
		}
		return "/queues"
	}
}

// onOrder returns the preparation of an action on a flow that waits, and has an unread message.
func onOrder(steps func(*page)) preparation {
	return func(t *testing.T) (*site, func(*page)) {
		s := newShop(t)
		run := s.order("order-7")
		s.call("WorkflowService/Post", `{"workflowId": %q, "signal": "spam"}`, run.ID())
		return s.site, at("/workflows/"+run.ID(), func(p *page) {
			p.sees(`waiting for the message "packed"`)
			steps(p)
		})
	}
}

// onFollower returns the preparation of an action on a member that neither leads nor serves the page.
func onFollower(button string, stops bool) preparation {
	return func(t *testing.T) (*site, func(*page)) {
		s := newRing(t)
		member := s.followers()[1]
		if stops {
			s.stop(member)
		}
		return s, at("/cluster", func(p *page) {
			p.clickAt(fmt.Sprintf(`[...document.querySelectorAll('[aria-label="Actions on %s"] button')].find((b) => b.innerText === %q)`, member, button))
			p.confirms()
		})
	}
}

// pageActions has an entry for each method with which the page changes something.
var pageActions = map[string]pageAction{
	"WorkflowService/Cancel":  {prepare: on(futureJob, "Cancel"), tooLate: "too late to cancel card.charge: it had already been cancelled"},
	"WorkflowService/Pause":   {prepare: onWith(runAfter(), clicking("Pause")), stillTrue: "Paused spring"},
	"WorkflowService/Resume":  {prepare: onWith(runAfter("Pause"), clicking("Resume")), stillTrue: "Resumed spring"},
	"WorkflowService/Delete":  {prepare: on(runAfter("Cancel"), "Delete"), tooLate: "not found"},
	"WorkflowService/Dismiss": {prepare: on(cancelledJob, "Count as succeeded"), tooLate: "Nothing was changed"},
	"WorkflowService/GiveUp":  {prepare: on(failedJob, "Resolve"), stillTrue: "Resolved card.charge"},
	"WorkflowService/Signal":  {prepare: on(signalWait, "Send signal"), stillTrue: "Sent paid its signal"},
	"WorkflowService/Retry": {
		prepare: on(cancelledJob, "Resume cancelled work"), tooLate: "Nothing was changed",
		resent: "carried it out only once", timesDone: timesAudited("retry"),
	},
	"WorkflowService/Rerun": {
		prepare: on(runAfter("Cancel"), "Rerun"), stillTrue: "The rerun has started",
		resent: "carried it out only once", timesDone: timesAudited("rerun"),
	},
	"WorkflowService/Seal": {stillTrue: "Sealed guests", prepare: on(func(s *site) string {
		return batchPath(s.submitNodes(`{"name": "guests", "batch": {"open": true}}, {"job": {"kind": "idle"}}`), 1)
	}, "Seal")},
	"WorkflowService/Submit": {stillTrue: "Submitted idle", prepare: onWith(func(*site) string { return "/start" }, func(p *page) {
		p.writes("Kind", "idle")
		p.press(`form.panel button[type=submit]`)
	})},
	"WorkflowService/Post": {stillTrue: "packed was already posted", prepare: onOrder(func(p *page) {
		p.act("Post a message")
		p.confirms()
	})},
	"WorkflowService/DismissMark": {stillTrue: "Resolved order-island-bank", prepare: func(t *testing.T) (*site, func(*page)) {
		s := newShop(t)
		run := s.packedOrder("order-island-bank")
		s.ended(run, heddle.Failed)
		return s.site, at("/workflows/"+run.ID(), func(p *page) {
			p.act("Resolve")
			p.confirms()
		})
	}},
	"WorkflowService/Exclude": {stillTrue: "ann@example.com is left out", prepare: func(t *testing.T) (*site, func(*page)) {
		s := newSite(t)
		term := newTerminal(t, s)
		term.write("people.csv", "email\nann@example.com\n")
		term.write("offer.yaml", `{name: offer, once: offer, jobs: {offer: {each: {file: people.csv}, kind: smtp,
  args: {from: shop@example.com, to: '${row.email}', subject: Offer, text: Hello}}}}`)
		id := term.heddle("run", "offer.yaml", "--no-wait")
		return s, at("/workflows/"+id+"?view=account&who=ann@example.com", func(p *page) {
			p.act("Leave this person out")
			p.confirms()
		})
	}},

	"JobService/RunNow": {prepare: on(futureJob, "Run now"), stillTrue: "card.charge is due now"},
	"JobService/RetryWith": {
		prepare: onWith(cancelledJob, func(p *page) {
			p.click("Retry with other arguments")
			p.press(`form.panel button[type=submit]:enabled`)
		}),
		tooLate: "Nothing was changed", resent: "carried it out only once", timesDone: timesAudited("change arguments"),
	},
	"FlowService/DropMessages": {tooLate: "has no unread message", prepare: onOrder(func(p *page) {
		p.click("Drop spam")
		p.confirms()
	})},
	"FlowService/RedirectMessages": {tooLate: "has no unread message", prepare: onOrder(func(p *page) {
		p.click("Redirect spam")
		p.writes("As the signal", "ham")
		p.confirms()
	})},

	"ApprovalService/Decide": {
		prepare:   onWith(func(s *site) string { return "/approvals?ask=" + s.submitNodes(approvalNode) + "/1" }, (*page).confirms),
		stillTrue: "Approved", // the same person has given the same answer
	},
	"ApprovalService/Answer": {stillTrue: "Approved", prepare: onWith(func(s *site) string {
		link, err := url.Parse(s.call("ApprovalService/Link", `{"workflowId": %q, "node": 1, "by": "Ada"}`, s.submitNodes(approvalNode))["url"].(string))
		if err != nil {
			s.t.Fatal(err)
		}
		return link.Path
	}, func(p *page) { p.press(`form button[type=submit]`) }, func(c *engine.Config) { c.PublicURL = "https://heddle.example.com" })},

	"OperationService/Start": {
		prepare: onWith(func(s *site) string { futureJob(s); return "/jobs" }, func(p *page) {
			p.tick("card.charge")
			p.bulkButton("Cancel")
			p.confirms()
		}),
		tooLate: "Cancel: 1 job. 0 changed", resent: "1 changed", timesDone: `select count(*) from heddle.operations`,
	},
	"OperationService/Stop": {stillTrue: "The operation is stopping", prepare: on(func(s *site) string {
		c := s.crew("clerk", 1)
		c.ways(func(string, int) error { return errRefused })
		for i := range 2 {
			s.ended(s.submit(charge.Job(i)), heddle.Failed)
		}
		c.hold() // so the trial never finishes
		id := uid.New().String()
		s.call("OperationService/Start", `{"id": %q, "action": "ACTION_RETRY", "selection": {"all": true}, "tryFirst": 1}`, id)
		return "/operations/" + id
	}, "Stop")},

	"QueueService/Pause":  {prepare: on(queueAfter(), "Pause"), stillTrue: "Paused billing"},
	"QueueService/Resume": {prepare: onWith(queueAfter("Pause"), clicking("Resume")), stillTrue: "Resumed billing"},
	"SessionService/Drain": {tooLate: "not found", prepare: on(func(s *site) string {
		s.crew("mailer", 1)
		return "/workers"
	}, "Drain")},

	"LimitService/Delete": {prepare: on(limitAfter(), "Delete"), tooLate: "not found"},
	"LimitService/Open":   {prepare: onWith(limitAfter("Close"), clicking("Open now")), tooLate: "it is not closed"},
	"LimitService/Close": {stillTrue: "smtp is closed", prepare: onWith(limitAfter(), func(p *page) {
		p.click("Close a resource")
		p.writes("Resource", "smtp")
		p.writes("For how long", "30m")
		p.confirms()
	})},
	"LimitService/Put": {stillTrue: "Saved the limit smtp", prepare: onWith(limitAfter(), func(p *page) {
		p.acts("Limits", "smtp", "Edit")
		p.writes("Running at once", "2")
		p.confirms()
	})},

	"ScheduleService/Pause":  {prepare: on(scheduleAfter(), "Pause"), stillTrue: "Paused import"},
	"ScheduleService/Resume": {prepare: on(scheduleAfter([2]string{"Pause"}), "Resume"), stillTrue: "Resumed import"},
	"ScheduleService/Delete": {prepare: on(scheduleAfter(), "Delete"), tooLate: "not found"},
	"ScheduleService/Trigger": {
		prepare: on(scheduleAfter(), "Trigger"), stillTrue: "Started a run of import",
		resent: "Started a run of import", timesDone: `select count(*) from heddle.jobs`,
	},
	"ScheduleService/Backfill": {prepare: on(scheduleAfter(), "Backfill"), tooLate: "Nothing was started"},
	"ScheduleService/StopBackfill": {
		prepare: on(scheduleAfter([2]string{"Backfill", `, "from": "2020-01-01T00:00:00Z", "to": "2020-01-05T00:00:00Z"`}), "Stop backfill"),
		tooLate: "Nothing was stopped",
	},
	"ScheduleService/Put": {stillTrue: "Saved import", prepare: onWith(scheduleAfter(), func(p *page) {
		p.click("Edit")
		p.writes("Time zone", "Europe/Paris")
		p.press(`main form button[type=submit]`)
	})},

	"ClusterService/Transfer": {prepare: onFollower("Make leader", false), tooLate: "is already the leader"},
	"ClusterService/Remove":   {prepare: onFollower("Remove", true), tooLate: "no such member"},
	"ClusterService/Resume": {stillTrue: "The cluster is not on hold", prepare: onWith(func(*site) string { return "/" }, func(p *page) {
		p.click("Resume cluster")
		p.confirms()
	}, func(c *engine.Config) { c.Paused = true })},
}
