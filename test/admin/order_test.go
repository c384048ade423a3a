package admin

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
)

// The admin page warns before a half-done compensation is skipped, says what it waits for and why it was skipped, and finishes it.
func TestASkippedCompensationIsExplainedAndFinished(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	task := heddle.NewKind[string, heddle.None]("task")
	var isRepaired atomic.Bool
	mayShip, allowShipping := context.WithCancel(t.Context())
	defer allowShipping()
	w := heddle.NewWorker(s.client, heddle.WorkerConfig{})
	task.Do(w, func(_ context.Context, name string) error {
		if name != "card" && !isRepaired.Load() {
			return heddle.NoRetry(errors.New("outage"))
		}
		if name == "ship" {
			<-mayShip.Done()
		}
		return nil
	})
	s.works(w)
	job := func(name string) heddle.Job { return task.Job(name, heddle.JobOptions{Name: name}) }
	wf := heddle.NewWorkflow("order")
	ship := wf.Add(job("ship"))
	refunds := wf.Batch("refunds").After(ship.On(heddle.Failed))
	refunds.Add(job("card"))
	refunds.Add(job("voucher"))
	run := s.submit(wf)
	s.ended(run, heddle.Failed)
	isRepaired.Store(true)

	p := open(t, s.url, "/workflows/"+run.ID(), wide)
	p.act("Retry failed")
	p.sees(`can leave the compensation "refunds" half done`)
	p.click("Details")
	p.sees(`half-done compensation will be skipped if the work before it succeeds: "refunds"`)
	p.agree("Retry the failures of order?")
	p.sees("is being retried")
	p.visit("/workflows/" + run.ID() + "?sel=2")
	p.sees(`batch is waiting for "ship"`)
	allowShipping()
	p.sees(`the compensation "refunds" is half done`, `it runs only if "ship" failed, but "ship" succeeded`, "Run anyway")
	p.looked("order-incomplete")

	p.visit("/jobs/" + run.ID() + "/4")
	p.sees(`"refunds", which contains the job, was skipped after a repair`, "Run anyway")
	p.visit("/workflows/" + run.ID())
	p.click("Finish it")
	p.agree("Finish refunds?")
	p.sees("The rest of refunds will run")
	p.misses("Incomplete:")
	s.ended(run, heddle.Succeeded)
}
