package admin

import (
	"fmt"
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
)

// A user finds a failed import by a part of its name, and each view then says which file failed, and why.
func TestFailedItemsAreNamed(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.crew("loader", 4).ways(func(kind string, n int) error {
		if kind == "card.charge" && n >= 4 {
			return fmt.Errorf("parse part-%d.csv: column \"vat\" is missing", n)
		}
		return nil
	})
	wf := heddle.NewWorkflow("nightly-etl")
	files := wf.Batch("import")
	for n := range 6 {
		file := files.Batch(fmt.Sprintf("part-%d.csv", n))
		file.Add(charge.Job(n)).After(file.Add(mail.Job(n)))
	}
	failed := s.submit(wf)
	s.ended(failed, heddle.Failed)

	// Nobody serves the queue of the cleanup job, so this run cannot finish its cancellation.
	wf = heddle.NewWorkflow("checkout", heddle.WorkflowOptions{Unique: "order-102"})
	unserved := heddle.JobOptions{Queue: "unserved"}
	wf.Add(report.Job("release", unserved)).After(wf.Add(report.Job("reserve", unserved)).On(heddle.Always)).Cleanup()
	cancelled := s.submit(wf)

	p := open(t, s.url, "/workflows", laptop)
	p.sees("order-102", "2 of 12 failed", `.csv: column "vat" is missing`)
	p.picture("names-runs")
	p.press(`.namefilter input`)
	p.types("Nightly" + enter)
	p.misses("order-102")
	p.sees("nightly-etl")
	p.visit("/workflows?search=order-102")
	p.sees("checkout")
	p.misses("nightly-etl")

	run := "/workflows/" + failed.ID()
	for _, view := range []struct{ name, address, want string }{
		{"header", run, `e.g. parse part-`},
		{"jobs", run + "?view=table", "card.charge in import/part-5.csv"},
		{"events", run + "?view=events", "import/part-5.csv/card.charge "},
		{"all-jobs", "/jobs?state=failed", "card.charge in import/part-5.csv"},
	} {
		p.visit(view.address)
		p.sees(view.want)
		p.picture("names-" + view.name)
	}

	p.visit("/workflows/" + cancelled.ID())
	p.sees("waiting")
	if err := cancelled.Cancel(t.Context()); err != nil {
		t.Fatal(err)
	}
	p.sees("stopping")
	p.misses("Pause")
	p.picture("names-stopping")
	p.visit("/workflows")
	p.sees("stopping")
	p.accessible()

	p.visit("/workflows/" + cancelled.ID())
	p.act("Cancel by force")
	p.agree("Cancel order-102 by force?")
	s.ended(cancelled, heddle.Cancelled)
}
