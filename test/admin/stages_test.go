package admin

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/thresholds"
	heddle "github.com/heddle-io/heddle/sdk"
)

// invoicing has one batch for each shop. The reminder and the charge of a shop do not depend on each other.
func invoicing(shops int) *heddle.Workflow {
	wf := heddle.NewWorkflow("invoicing")
	all := wf.Batch("shops")
	for i := range shops {
		shop := all.Batch(fmt.Sprintf("shop %d", i))
		invoice := shop.Add(render.Job("invoice", heddle.JobOptions{Name: "invoice"}))
		shop.Add(mail.Job(i, heddle.JobOptions{Name: "remind"})).After(invoice)
		shop.Add(charge.Job(i, heddle.JobOptions{Name: "charge"})).After(invoice)
	}
	wf.Add(report.Job("books", heddle.JobOptions{Name: "books"})).After(all)
	return wf
}

// showsCards waits until the graph has exactly the cards with these labels, and checks that they are legible.
func (p *page) showsCards(labels ...string) {
	p.t.Helper()
	p.until(fmt.Sprintf(`document.querySelectorAll(".wf-svg .card").length === %d`, len(labels)))
	if got := slices.Sorted(slices.Values(p.readable())); !slices.Equal(got, slices.Sorted(slices.Values(labels))) {
		p.t.Errorf("%s shows %q, want %q", p.address(), got, labels)
	}
}

// The failed stage is visible at once, its failed items after one click, and an item's own graph after another.
func TestStagesComeFirst(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.crew("billing", 8).ways(func(kind string, n int) error {
		if kind == "card.charge" && n == 3 {
			return errRefused
		}
		return nil
	})
	r := s.submit(invoicing(5))
	s.ended(r, heddle.Failed)
	path := "/workflows/" + r.ID()
	const firstItem = `document.querySelector("#wf-inspector .wf-nodes li")`

	p := open(t, s.url, path, laptop)
	p.sees("1 × card.charge", errRefused.Error())
	p.showsCards("invoice", "remind", "charge", "books")
	p.until(`document.querySelectorAll(".card.broken").length === 1 && ` + cardNamed("charge, 5 jobs") + `.classList.contains("broken")`)

	p.clickAt(cardNamed("charge, 5 jobs"))
	p.until(`document.querySelectorAll(".wf-items li").length === 5`)
	p.until(firstItem + `.innerText.replace(/\s+/g, " ").trim() === "shops/shop 3 550 mailbox unavailable"`)
	p.accessible()

	p.clickAt(firstItem + `.querySelector("a")`)
	p.sees("Only the batch shop 3")
	p.showsCards("invoice", "remind", "charge")
	p.until(cardNamed("charge, job") + `.matches(".broken.chosen")`)
	p.accessible()

	p.click("All of charge")
	p.until(cardNamed("charge, 5 jobs"))
	p.visit(path + "?sel=c2") // the box of the shops
	p.until(firstItem + `?.innerText.trim() === "shop 3"`)

	p.press(".wf-find input")
	p.types("shop 2" + enter)
	p.sees("Only the batch shop 2")

	// The list of jobs, the timeline, the history and the preview of a retry use the same cards.
	p.visit(path + "?view=table&card=5")
	p.until(`document.querySelectorAll(".wf-list tbody tr").length === 5`)
	p.view("Timeline")
	p.until(`document.querySelector(".wf-names")?.innerText.match(/charge/g)?.length === 1`)
	p.view("History")
	p.sees("shops / shop… / charge")
	p.visit(path)
	p.act("Retry failed")
	p.until(cardNamed("charge, 5 jobs") + `?.querySelector(".plan")?.textContent === "run 1"`)
}

// A run that is too large for stages says so, and still counts all its jobs.
func TestOmittedStagesAreAnnounced(t *testing.T) {
	t.Parallel()
	s := newSite(t, func(c *engine.Config) {
		thresholds.Override(c.Postgres, func(set *thresholds.Set) { set.LayoutNodes, set.StageNodes = 5, 10 })
	})
	s.crew("billing", 8)
	listShops := heddle.NewKind[int, heddle.None]("list-shops")
	w := heddle.NewWorker(s.client, heddle.WorkerConfig{})
	listShops.Do(w, func(ctx context.Context, shops int) error {
		for i := range shops {
			shop := heddle.Then(ctx).Batch(fmt.Sprintf("shop %d", i))
			shop.Add(charge.Job(i)).After(shop.Add(mail.Job(i)))
		}
		return nil
	})
	s.works(w)
	wf := heddle.NewWorkflow("invoicing")
	wf.Batch("shops").AddFrom(listShops.Job(20))
	r := s.submit(wf)
	s.ended(r, heddle.Succeeded)

	p := open(t, s.url, "/workflows/"+r.ID(), laptop)
	p.sees("its stages are omitted", "41 succeeded")
	p.until(`[...document.querySelectorAll(".wf-svg .box > title")].some((box) => /^shops.* 40 succeeded/.test(box.textContent))`)
	p.looked("stages-omitted")
}
