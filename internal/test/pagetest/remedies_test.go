package pagetest

import (
	"fmt"
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
)

// remedy clicks a button in the row of the overview that has the title.
func (p *page) remedy(title, text string) {
	p.t.Helper()
	button := fmt.Sprintf(`[...document.querySelectorAll("table[aria-label=Problems] button")].find((b) => b.innerText === %q && b.closest("tr").innerText.includes(%q))`, text, title)
	p.clickAt(button)
}

// The overview clears failed sagas. Dismissing those that are undone leaves alone one that has yet to refund.
func TestRemediesForFailedSagas(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	undone, owing := s.packedOrder("order-island"), s.packedOrder("order-island-bank")
	s.ended(undone, heddle.Failed)
	s.ended(owing, heddle.Failed)

	p := open(t, s.url, "/workflows/"+owing.ID(), wide)
	p.until(`document.querySelector(".notice.error button.primary")?.innerText === "Retry"`)
	p.looked("remedies-banner")
	p.act("Retry with other arguments")
	p.sees("Retry order-island-bank with other arguments")
	p.until(`document.querySelector("main .notes")?.innerText.includes("pay")`)
	p.looked("remedies-arguments")

	p.visit("/")
	p.sees("flow:sell fails", "undo failed")
	p.looked("remedies-overview")
	p.remedy("flow:sell fails", "Dismiss")
	p.sees("what was undone stays undone")
	p.looked("remedies-dismiss")
	p.agree("Dismiss 1 flow?")
	p.sees("1 changed")
	s.ended(undone, heddle.Succeeded)

	s.mended.Store(true)
	p.remedy("undo failed", "Retry")
	p.agree("Retry 1 flow?")
	p.misses("undo failed")
	s.ended(owing, heddle.Failed)
	s.did("refund order-island-bank", 1)
	p.remedy("flow:sell fails", "Dismiss")
	p.agree("Dismiss 1 flow?")
	p.sees("Nothing is failing")
	s.did("refund order-island", 1)
}

// A delete counts and removes all runs of a chain, also if a search has found only the last one.
func TestDeletingChains(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	run := s.submit(shopSubscribe.Job(-100, heddle.JobOptions{Unique: "subscription-ben"}))
	p := open(t, s.url, "/flows?kind=subscribe", wide)
	p.click("a month")
	p.act("Cancel")
	p.sees("Then each undoes its work")
	p.click("Force: skip the jobs")
	p.sees("Nothing is undone", "Cancel by force")
	p.misses("Then each undoes its work")
	p.looked("remedies-force")
	p.agree("Cancel 1 flow?")
	s.ended(run, heddle.Cancelled)

	p.opens("subscription-ben")
	p.act("Delete")
	p.sees("Type 104 to confirm")

	p.visit("/jobs?q=kind:flow:subscribe&state=cancelled")
	p.press(`main tbody input[type=checkbox]`)
	p.act("Delete")
	p.sees("takes its earlier runs with it")
	p.press(`dialog[open] input[inputmode=numeric]`)
	p.types("104")
	p.looked("remedies-delete")
	p.agree("Delete 104")
	p.sees("104 changed")
	p.visit("/jobs")
	p.sees("No jobs yet")
}
