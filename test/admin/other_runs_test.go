package admin

import (
	"context"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

// People go from a wait to the run that it names, and from there back to what waits for it.
func TestOtherRuns(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	audit := heddle.NewFlowKind[string, string]("audit")
	w := heddle.NewWorker(s.client, heddle.WorkerConfig{})
	audit.Handle(w, func(f *heddle.Flow, id string) (string, error) { return render.Await(f, id).Get() })
	s.works(w)

	wf := heddle.NewWorkflow("import", heddle.WorkflowOptions{Unique: "<b>orders"})
	wf.Sleep(time.Hour, heddle.JobOptions{Name: "load"})
	orders := s.submit(wf)
	stock := s.submit(render.Job("stock", heddle.JobOptions{Delay: time.Hour}))
	wf = heddle.NewWorkflow("report")
	wf.Add(mail.Job(1)).After(
		wf.Add(heddle.EndedKey("<b>orders", heddle.EndedOptions{Name: "orders", Path: "load"})),
		wf.Add(heddle.Ended(stock.ID(), heddle.EndedOptions{Name: "stock"})),
	)
	report, auditing := s.submit(wf), s.submit(audit.Job(stock.ID()))
	linkTo := func(r *heddle.Run) string { return `a[href*="/workflows/` + r.ID() + `"]` }

	p := open(t, s.url, "/workflows/"+auditing.ID(), wide)
	p.sees("await letter.render", "wait for a run")
	p.press(callRow("await letter.render"))
	p.sees("Waits for")
	p.accessible()
	p.picture("other-runs-flow")
	p.press(".flow-calls " + linkTo(stock))
	p.sees("2 runs are waiting for this run")
	p.press(".wf-waiters summary")
	p.sees("audit", "report")
	p.accessible()
	p.picture("other-runs-waiters")
	p.press(".waiters " + linkTo(report))
	p.sees("Waits for", "<b>orders")
	p.settled()
	p.accessible()
	p.picture("other-runs-cards")
	p.press(".wf-svg " + linkTo(stock))
	p.sees("2 runs are waiting for this run")

	p = open(t, s.url, "/jobs/"+report.ID()+"/2", wide)
	p.sees("load of <b>orders")
	p.picture("other-runs-wait")
	p.press(".facts " + linkTo(orders))
	p.sees("1 run is waiting for this run")
}

// The page of a flow leads to the runs that it has detached and told, and has the codes of errors.
func TestFlowsTogether(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	order, parcel := heddle.NewFlowKind[string, string]("order"), heddle.NewFlowKind[string, string]("parcel")
	pack := heddle.NewSignal[string]("pack")
	w := heddle.NewWorker(s.client, heddle.WorkerConfig{})
	mail.Handle(w, func(context.Context, int) (string, error) { return "", heddle.NoRetry(heddle.NewError("bounced")) })
	parcel.Do(w, func(f *heddle.Flow, _ string) error {
		first, second := pack.Take(f), pack.Take(f)
		first.Reply(second.Value, nil)
		return nil
	})
	order.Do(w, func(f *heddle.Flow, to string) error {
		if _, err := parcel.Detach(f, to, heddle.JobOptions{Unique: "parcel-7"}); err != nil {
			return err
		}
		pack.Tell(f, "parcel-7", "loom")
		_, err := mail.Run(f, 1, heddle.JobOptions{Name: "notify"})
		return err
	})
	s.works(w)
	r := s.submit(order.Job("Ada"))
	s.ended(r, heddle.Failed)

	p := open(t, s.url, "/workflows/"+r.ID(), wide)
	p.sees("detached run", "message to a flow", "parcel-7")
	p.press(callRow("notify"))
	p.until(`/Error code\s+bounced/.test(document.querySelector(".flow-call")?.innerText)`)
	p.press(callRow("tell pack"))
	p.sees("Delivered to")
	p.accessible()
	p.picture("flows-together")
	p.press(".flow-call .facts a")
	p.sees("pack#2", "received, no reply yet")

	p.visit("/workflows/" + r.ID())
	p.click("History")
	p.sees("The last 1 run", "notify", "has not succeeded in these runs")
	p.picture("flow-history")

	// A run that has waited for the failed one does not go on with its repair.
	wf := heddle.NewWorkflow("invoice", heddle.WorkflowOptions{Unique: "invoice-7"})
	wf.Add(heddle.Ended(r.ID()))
	s.ended(s.submit(wf), heddle.Failed)
	p.click("Count as succeeded")
	p.agree("as succeeded?")
	p.sees("so retry them separately: invoice-7")
}
