package admin

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/protocol/builtin"
	heddle "github.com/heddle-io/heddle/sdk"
)

func TestAllSearchesAgree(t *testing.T) {
	t.Parallel()
	s := newRepairSite(t)
	run := s.submit(digest("ann", "broken bob"))
	s.ended(run, heddle.Failed)
	p := open(t, s.url, "/", laptop)
	for _, c := range []struct{ text, want string }{
		{"broken bob", "broken bob"},     // in the arguments
		{"Broken Bob", "broken bob"},     // in another case
		{"server is down", "broken bob"}, // in the error
		{"ann@example.com", "If jobs store only an ID"},
	} {
		p.looksFor(c.text)
		p.sees("Results for "+c.text, c.want)

		p.filtersJobs(c.text)
		p.sees("Results for "+c.text, c.want)

		p.visit("/workflows/" + run.ID() + "?view=table")
		p.sees("ann")
		p.press(`input[aria-label^="Argument or error"]`)
		p.types(c.text + enter)
		p.until(`((list) => !list.includes("send to ann") && list.includes("` + c.want + `"))(document.querySelector(".wf-list").innerText)`)

		p.visit("/workflows/" + run.ID())
		p.press(".wf-find input")
		p.types(c.text)
		p.until(`document.querySelector(".wf-find").innerText.includes("` + c.want + `")`)
	}

	p.visit("/workflows?search=" + run.ID()[28:])
	p.row("'Runs'", "digest", "failed")

	p.visit("/audit?run=nightly")
	p.sees("No entry matches", "only by its ID")
}

func TestAFieldIsFoundWithoutASpace(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	wf := heddle.NewWorkflow("orders")
	bill := heddle.NewKind[map[string]int, heddle.None]("bill")
	for _, customer := range []int{33, 330} {
		wf.Add(bill.Job(map[string]int{"customer": customer}))
	}
	run := s.submit(wf)
	p := open(t, s.url, "/", laptop)
	p.looksFor("Customer:33")
	p.sees("Results for Customer:33", `{"customer":33}`)
	p.misses(`{"customer":330}`)

	p.visit("/workflows/" + run.ID() + "?view=table")
	p.sees("customer: 330")
	p.press(`input[aria-label^="Argument or error"]`)
	p.types("Customer:33" + enter)
	p.until(`((list) => list.includes('{"customer":33}') && !list.includes("330"))(document.querySelector(".wf-list").innerText)`)

	// A kind still leads to the list of its jobs, and the offered filters do not cover a result.
	p.filtersJobs("bill")
	p.until(`location.pathname.endsWith("/jobs") && new URLSearchParams(location.search).get("q") === "kind:bill"`)
	p.filtersJobs("kind:other")
	p.sees("Search everywhere")
	p.until(`document.querySelector(".offers") === null`)
}

func (p *page) filtersJobs(text string) {
	p.t.Helper()
	p.visit("/jobs")
	p.press(`[aria-label="Filters"]`)
	p.types(text + enter)
}

// The job that stores the template is counted nowhere.
func TestAllListsCountTheSameJobsOfAFile(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	w := heddle.NewWorker(s.client, heddle.WorkerConfig{})
	for _, kind := range []string{builtin.RecordKind, "smtp"} {
		heddle.NewKind[json.RawMessage, heddle.None](kind).Do(w, func(context.Context, json.RawMessage) error { return nil })
	}
	s.works(w)
	term := newTerminal(t, s)
	term.write("list.csv", "email\nann@example.com\nbob@example.com\n")
	term.write("offer.yaml", `name: offer
once: offer
jobs:
  offer:
    each: {file: list.csv, id: email}
    kind: smtp
    args: {from: shop@example.com, to: '${row.email}', subject: Offer, text: Hello}
  rest: {after: offer, sleep: 3d}
`)
	id := term.heddle("run", "offer.yaml", "--no-wait")
	p := open(t, s.url, "/workflows/"+id, laptop)
	p.sees("2 of 3 jobs")
	for _, address := range []string{"/", "/workflows?search=offer", "/workflows?search=" + id[28:], "/find?q=" + id[28:]} {
		p.visit(address)
		p.sees("2 of 3")
	}
	if status := term.heddle("status"); !strings.Contains(status, "3: 1 waiting, 2 succeeded") {
		t.Errorf("heddle status counts other jobs:\n%s", status)
	}

	p.dress(narrow)
	p.visit("/workflows/" + id + "?view=timeline")
	p.until(`((bar) => bar !== null && bar.scrollWidth <= bar.clientWidth)(document.querySelector("[role=toolbar][aria-label=Timeline]"))`)
}
