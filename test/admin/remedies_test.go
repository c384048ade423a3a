package admin

import (
	"fmt"
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
)

// remedy clicks a button in the row of the overview that has the title.
func (p *page) remedy(title, text string) {
	p.t.Helper()
	button := fmt.Sprintf(`[...document.querySelectorAll("table[aria-label^=Problems] button")].find((b) => b.textContent.startsWith(%q) && b.closest("tr").innerText.includes(%q))`, text, title)
	p.until(button)
	if ask[bool](p, button+`.closest(".more-actions") !== null`) {
		p.clickAt(button + `.closest(".more-actions").previousElementSibling`)
	}
	p.clickAt(button)
}

// The overview clears failed sagas, and they stay failed. One that has yet to refund stays a problem.
func TestRemediesForFailedSagas(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	undone, owing := s.packedOrder("order-island"), s.packedOrder("order-island-bank")
	s.ended(undone, heddle.Failed)
	s.ended(owing, heddle.Failed)

	p := open(t, s.url, "/workflows/"+owing.ID(), wide)
	p.advises("Retry compensation")
	p.looked("remedies-banner")
	p.act("Retry with other arguments")
	p.sees("Retry order-island-bank with other arguments")
	p.until(`document.querySelector("main .notes")?.innerText.includes("pay")`)
	p.looked("remedies-arguments")

	p.visit("/")
	p.sees("flow:sell fails", "undo failed")
	p.looked("remedies-overview")
	p.remedy("flow:sell fails", "Resolve")
	p.sees("They stay failed")
	p.looked("remedies-give-up")
	p.agree("Resolve 1 flow?")
	p.misses("flow:sell fails")
	s.ended(undone, heddle.Failed)

	s.mended.Store(true)
	p.remedy("undo failed", "Retry compensation")
	p.agree("Retry the compensation of 1 flow?")
	p.misses("undo failed")
	s.ended(owing, heddle.Failed)
	s.did("refund order-island-bank", 1)
	p.remedy("flow:sell fails", "Resolve")
	p.agree("Resolve 1 flow?")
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
	p.click("Force: skip cleanup jobs")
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
	p.sees("also deletes its earlier runs")
	p.press(`dialog[open] input[inputmode=numeric]`)
	p.types("104")
	p.looked("remedies-delete")
	p.agree("Delete 104")
	p.sees("104 changed")
	p.visit("/jobs")
	p.sees("No jobs yet")
}
