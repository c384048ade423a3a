package admin

import (
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
)

// answers types what the dialog asks for.
func (p *page) answers(label, text string) {
	p.t.Helper()
	p.sees(label)
	p.until(`document.activeElement === document.querySelector("dialog[open] input")`)
	p.types(text)
}

// An order that waits for its payment says so. An operator sends the signal, and rejects
// another one.
func TestSignalFromThePage(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.crew("clerk", 1)
	paid, approved := heddle.NewSignal[map[string]int]("order.paid"), heddle.NewSignal[string]("order.approved")
	wf := heddle.NewWorkflow("order 7")
	first := wf.Add(paid.Wait(0, heddle.JobOptions{Name: "paid"}))
	wf.Add(charge.Job(1)).After(first)
	wf.Add(approved.Wait(0, heddle.JobOptions{Name: "approved"}))
	r := s.submit(wf)

	p := open(t, s.url, "/workflows/"+r.ID()+"?sel=1", wide)
	p.sees("Why it is not running", `It is waiting for the signal "order.paid"`)
	p.picture("signal")
	p.click("Send signal")
	p.answers("Value: JSON or text", `{"cents": 500}`)
	p.agree("Send paid its signal?")
	p.sees("Sent paid its signal", "succeeded")
	if got, err := paid.ResultOf(t.Context(), r, "paid"); err != nil || got["cents"] != 500 {
		t.Errorf("result: %v, %v", got, err)
	}
	p.visit("/workflows/" + r.ID() + "?sel=3")
	p.act("Reject")
	p.answers("Reason", "too expensive")
	p.agree("Reject approved?")
	p.sees("too expensive", "failed")
	s.ended(r, heddle.Failed)
	p.visit("/jobs/" + r.ID() + "/3")
	p.sees("rejected", "too expensive", "Retry")

	// A wait has no queue, and so no link to one.
	p.visit("/jobs")
	p.sees("approved")
	p.until(`[...document.querySelectorAll("table[aria-label=Jobs] a")].every((a) => a.textContent !== "")`)
}
