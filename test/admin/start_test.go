package admin

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/rounds"
	heddle "github.com/heddle-io/heddle/sdk"
)

// People correct the arguments of a job, run it once more, start a new one, and retry many with ten first.
func TestRepairAndStartByHand(t *testing.T) {
	t.Parallel()
	type order struct {
		Number   uint64
		Postcode string
	}
	const number = 12345678901234567890 // JavaScript would round it
	s := newSite(t)
	ship, shipped := heddle.NewKind[order, heddle.None]("order.ship"), make(chan order, 100)
	w := heddle.NewWorker(s.client, heddle.WorkerConfig{})
	ship.Do(w, func(_ context.Context, o order) error {
		if strings.Contains(o.Postcode, "O") {
			return heddle.NoRetry(errors.New("the postcode is not valid"))
		}
		shipped <- o
		return nil
	})
	s.works(w)
	ships := func(want order) {
		t.Helper()
		if got := await.Receive(t, "the order is shipped", shipped); got != want {
			t.Errorf("shipped %+v, want %+v", got, want)
		}
	}
	r := s.submit(ship.Job(order{number, "5O667"}))
	s.ended(r, heddle.Failed)

	p := open(t, s.url, "/jobs/"+r.ID(), wide)
	p.click("Retry with other arguments")
	p.sees("Retry order.ship with other arguments")
	p.until(`document.querySelector("textarea").value.includes("5O")`)
	p.settled()
	ask[bool](p, `(() => { const t = document.querySelector("textarea"), at = t.value.indexOf("5O"); t.focus(); t.setSelectionRange(at, at + 2); return true })()`)
	p.types("50")
	p.accessible()
	p.picture("retry-with")
	p.press(`form.panel button[type=submit]`)
	p.sees("Earlier arguments", "5O667", "50667", "Changed by anonymous", "succeeded")
	ships(order{number, "50667"})

	p.click("Run again")
	p.sees("Run order.ship again")
	p.accessible()
	p.picture("run-again")
	p.press(`form.panel button[type=submit]`)
	p.sees("Submitted order.ship")
	ships(order{number, "50667"})
	if !rounds.All() {
		return
	}

	p.visit("/jobs")
	p.click("New job")
	p.writes("Kind", "order.shop")
	p.writes("Arguments", "{Number: 1}")
	p.sees("No connected worker handles the kind order.shop")
	p.writes("Kind", "order.ship")
	p.press(`form.panel button[type=submit]`)
	p.sees("This is not JSON")
	p.writes("Arguments", `{"Number": 1}`)
	p.writes("Priority", "9")
	p.press(`form.panel button[type=submit]`)
	p.until(`document.querySelector("[inputmode=numeric]").ariaInvalid === "true"`)
	p.writes("Priority", "1")
	p.press(`form.panel button[type=submit]`)
	p.sees("Submitted order.ship")
	ships(order{Number: 1})

	wf := heddle.NewWorkflow("orders")
	for range 12 {
		wf.Add(ship.Job(order{Postcode: "O"}))
	}
	s.ended(s.submit(wf), heddle.Failed)
	p.visit("/jobs?state=failed")
	p.press(`thead input[type=checkbox]`)
	p.press(`[aria-label="Selected jobs"] .row button`)
	p.press(`dialog[open] input[type=checkbox]`)
	p.agree("Retry 12 jobs?")
	p.click("Show progress")
	p.sees("10 of the first 10 jobs did not succeed", "the postcode is not valid", "job 10", "stopped")
	p.accessible()
	p.picture("ten-first")
}
