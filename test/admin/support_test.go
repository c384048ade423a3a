package admin

import (
	"fmt"
	"slices"
	"testing"

	"github.com/heddle-io/heddle/internal/test/rounds"
	heddle "github.com/heddle-io/heddle/sdk"
)

// opens searches for a unique key, and opens the one flow that it finds.
func (p *page) opens(key string) {
	p.t.Helper()
	p.looksFor(key)
	p.sees("Results for " + key)
	p.until(`document.querySelectorAll("table[aria-label=Runs] tbody tr").length === 1`)
	p.press(`table[aria-label=Runs] [data-open]`)
	p.until(fmt.Sprintf(`document.querySelector(".flow-title h1")?.innerText === %q`, key))
}

// leadsWith waits until the first screen has a red notice with the text.
func (p *page) leadsWith(text string) {
	p.t.Helper()
	p.until(fmt.Sprintf(`[...document.querySelectorAll(".notice.error")].some((n) => n.innerText.includes(%q) && n.getBoundingClientRect().bottom < innerHeight)`, text))
}

// looked checks a page that has loaded, and takes its picture.
func (p *page) looked(name string) {
	p.t.Helper()
	if !rounds.All() {
		return
	}
	p.settled()
	p.accessible()
	p.picture(name)
	if over := ask[float64](p, `document.documentElement.scrollWidth - innerWidth`); over > 0 {
		p.t.Errorf("%s is %v px wider than the screen", name, over)
	}
}

// Support answers questions about one flow, and repairs it, starting from its unique key.
func TestLookingAfterOneFlow(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	p := open(t, s.url, "/", wide)

	// What is it waiting for? A message reaches the flow inside it that is waiting.
	trip := s.submit(shopTrip.Job("Lisbon", heddle.JobOptions{Unique: "trip-lisbon"}))
	p.opens("trip-lisbon")
	p.sees(`the flow is waiting for the message "confirmed"`)
	p.act("Post a message")
	p.sees("room in trip-lisbon")
	p.press(`dialog[open] textarea`)
	p.types(`"yes"`)
	p.looked("support-post")
	p.agree("Post a message to trip-lisbon")
	p.sees("Posted confirmed to room in trip-lisbon")
	s.ended(trip, heddle.Succeeded)

	// Why did it fail? A saga that is undone offers no retry, which would call nothing.
	undone := s.packedOrder("order-island")
	s.ended(undone, heddle.Failed)
	p.opens("order-island")
	p.leadsWith("no carrier goes there")
	p.sees("The flow failed at ship", "undone", `"pay of order-island"`)
	p.advises("Resolve")
	p.until(`[...document.querySelectorAll("main button")].every((b) => b.innerText !== "Retry")`)
	p.looked("support-failed")

	// The question before a flow runs again names the calls that it repeats.
	shipped := s.packedOrder("order-shipped")
	s.ended(shipped, heddle.Succeeded)
	p.visit("/jobs/" + shipped.ID())
	p.until(`location.pathname.startsWith("/workflows/")`)
	p.press(callRow("ship"))
	p.act("Run again from here")
	p.until(`document.querySelector("dialog[open] .notes")?.innerText.includes("ship")`)
	p.agree("Run order-shipped again from ship?")
	p.sees("order-shipped runs again from ship")
	s.ended(shipped, heddle.Succeeded)
	s.did("pay order-shipped", 1)
	s.did("ship order-shipped", 2)

	// A cancel refunds. With force it does not, and the page says so before and after.
	cancelled, forced := s.order("order-cancelled"), s.order("order-forced")
	p.opens("order-cancelled")
	p.sees(`the message "packed"`)
	p.act("Cancel")
	p.agree("Cancel the flow order-cancelled?")
	s.ended(cancelled, heddle.Cancelled)
	s.did("refund order-cancelled", 1)
	p.opens("order-forced")
	p.sees(`the message "packed"`)
	p.act("Cancel")
	p.click("Force: skip its undo functions")
	p.until(`document.querySelector("dialog[open] .notes")?.innerText.includes("undo function")`)
	p.sees("finishes without compensation", "Cancel by force")
	p.misses("Then the flow undoes its work")
	p.looked("support-force")
	p.agree("Cancel the flow order-forced?")
	s.ended(forced, heddle.Cancelled)
	s.did("refund order-forced", 0)
	p.leadsWith("Undo skipped")
	p.until(`document.querySelector(".flow-title").innerText.includes("forced")`)
	p.visit("/audit")
	p.sees("order-forced (sell)")

	// A failure that a flow has handled is shown as handled, and offers nothing that would be refused.
	declined := s.order("order-card")
	s.ended(declined, heddle.Succeeded)
	p.visit("/jobs/" + declined.ID() + "/2")
	p.sees("the card was declined", "handled this", "Run again")
	p.misses("Retry with other arguments", "Count as succeeded")
}

// A chain is one flow: a search finds its live run, its earlier runs lead there, and a delete removes them all.
func TestAChainIsOneFlow(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	first := s.submit(shopSubscribe.Job(0, heddle.JobOptions{Unique: "subscription-ben"}))
	p := open(t, s.url, "/flows?kind=subscribe", wide)
	p.sees("a month")
	p.opens("subscription-ben")
	p.sees("waiting", "in 29 d")
	p.press(`a[href*="view=runs"]`)
	p.until(`document.querySelectorAll("main tbody tr").length === 4`)
	p.looked("support-runs")

	for _, short := range []string{first.ID()[:18], first.ID()[28:]} {
		p.looksFor(short)
		p.sees("Results for "+short, "subscription-ben")
	}
	p.visit("/workflows/" + first.ID())
	p.sees("This is an earlier run", "continued")
	p.click("Open the live run")
	p.act("Cancel")
	p.agree("Cancel the flow subscription-ben?")
	p.act("Delete")
	p.agree("The whole flow is removed")
	p.sees("Deleted subscription-ben, with all 4 runs", "No jobs yet", "heddle submit", "A graph in Go", "A flow in Go")
}

// Support sees who stands where, and repairs many flows at once.
func TestLookingAfterManyFlows(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	var waiting, failing, halfUndone, stuck []*heddle.Run
	for i := range 2 {
		waiting = append(waiting, s.order(fmt.Sprint("order-", i)))
		failing = append(failing, s.packedOrder(fmt.Sprint("order-label-", i)))
		halfUndone = append(halfUndone, s.packedOrder(fmt.Sprint("order-island-bank-", i)))
		stuck = append(stuck, s.submit(shopReturn.Job("too small", heddle.JobOptions{Unique: fmt.Sprint("return-", i)})))
	}
	p := open(t, s.url, "/flows", wide)
	p.click("sell")
	stands := func(place string) {
		t.Helper()
		p.until(fmt.Sprintf(`[...document.querySelectorAll(".standings tbody tr")].some((r) => r.cells[0].innerText.trim() === %q && r.cells[2].innerText === "2")`, place))
	}
	stands("packed")
	stands("ship")
	stands("ended, undo failed")
	p.sees("the message packed", "a job that is failing", "the printer is offline")
	p.looked("support-kind")

	p.visit("/workflows")
	p.sees("order-label-1", "at ship", "at packed", "undo failed", "return-0", "stuck")
	p.looked("support-workflows")
	p.visit("/jobs?q=kind:flow:sell&by=call")
	p.click("packed")
	p.sees("at: packed", "order-0", "order-1")
	p.misses("order-label")
	p.visit("/jobs?q=kind:pay")
	if keys := p.exportedBy("Export keys"); len(keys) != 7 || !slices.ContainsFunc(keys, func(row []string) bool { return slices.Contains(row, "order-label-1") }) {
		t.Errorf("the keys of six payments are %q", keys)
	}

	p.visit("/workflows/" + stuck[0].ID())
	p.leadsWith("no such reason")
	p.looked("support-stuck")
	p.visit("/workflows/" + stuck[1].ID())
	p.leadsWith("Run now")

	s.mended.Store(true)
	all := func(kind, place, action, question string, runs []*heddle.Run, want heddle.Outcome) {
		t.Helper()
		p.visit("/flows?kind=" + kind)
		p.click(place)
		p.sees("2 flows")
		p.act(action)
		p.sees(question)
		p.looked("support-all-" + kind)
		s.deployed.Store(kind == "return") // Any earlier, the stuck flows might try again by themselves.
		p.agree(question)
		p.sees("0 flows")
		for _, run := range runs {
			s.ended(run, want)
		}
	}
	all("sell", "packed", "Post a message", "Post a message to 2 flows?", waiting, heddle.Succeeded)
	all("sell", "ship", "Run now", "Run 2 flows now?", failing, heddle.Succeeded)
	all("return", "the start", "Run now", "Run 2 flows now?", stuck, heddle.Succeeded)
	all("sell", "ended, undo failed", "Retry", "Retry the compensation of 2 flows?", halfUndone, heddle.Failed)
	s.did("refund order-island-bank-0", 1)
	s.did("ship order-island-bank-0", 0)
}

// An operator drops one unread message, and redirects another that has the wrong signal.
func TestUnreadMessages(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	run := s.order("order-7")
	for _, signal := range []string{"pakced", "spam", "spam"} {
		if err := heddle.NewSignal[any](signal).Post(t.Context(), run, map[string]string{"note": "<fragile>"}); err != nil {
			t.Fatal(err)
		}
	}
	p := open(t, s.url, "/workflows/"+run.ID(), wide)
	p.sees("3 unread", "<fragile>")
	p.looked("support-mailbox")
	p.click("Drop spam")
	p.agree("Drop all unread messages of spam?")
	p.sees("Dropped 2 messages of order-7")
	p.until(`document.querySelectorAll(".flow-unread li").length === 1`)
	p.click("Redirect pakced")
	p.press(`dialog[open] input[name=signal]`)
	ask[bool](p, `(document.activeElement.select(), true)`)
	p.types("packed")
	p.looked("support-redirect")
	p.agree("Redirect all unread messages of pakced")
	s.ended(run, heddle.Succeeded)
}

// A failed graph leads with the error at its cause.
func TestAFailedGraphLeadsWithItsError(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.crew("mailer-1", 5).ways(failOne)
	run := s.submit(campaign(5, 0))
	s.ended(run, heddle.Failed)
	p := open(t, s.url, "/workflows/"+run.ID(), wide)
	p.leadsWith(errRefused.Error())
	p.press(`.notice.error a`)
	p.until(`document.querySelector(".wf-inspector .error-text") !== null`)
	p.looked("support-graph")
}

// The pages of flows are usable on a phone and in the dark.
func TestFlowPagesOnAPhone(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	failed := s.packedOrder("order-island-bank")
	s.ended(failed, heddle.Failed)
	s.packedOrder("order-label")
	p := newTab(t, s.url, narrow.inTheDark())
	for name, path := range map[string]string{
		"kinds": "/flows", "kind": "/flows?kind=sell&row=undo+failed", "flow": "/workflows/" + failed.ID(), "timeline": "/workflows/" + failed.ID() + "?as=timeline&call=0",
	} {
		p.visit(path)
		p.sees("sell")
		p.looked("support-phone-" + name)
	}
}
