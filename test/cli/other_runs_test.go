package cli

import (
	"context"
	"strings"
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
)

// A job, a file and a flow wait for an import, and the terminal shows that from both sides.
func TestRunsFollowEachOther(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	c := sdkClient(t, o.url)
	type imported struct{ Rows int }
	count, audit := heddle.NewKind[heddle.None, imported]("count"), heddle.NewFlowKind[string, imported]("audit")
	w := heddle.NewWorker(c, heddle.WorkerConfig{})
	count.Handle(w, func(ctx context.Context, _ heddle.None) (imported, error) { return count.Result(ctx, "after") })
	audit.Handle(w, func(f *heddle.Flow, id string) (imported, error) {
		return count.Await(f, id, heddle.EndedOptions{Path: "load"}).Get()
	})
	works(t, w)
	run, until := o.line, o.until

	orders := o.id(o.write("import.yaml", "{name: import, once: orders, jobs: {load: {signal: loaded}}}"))
	report := o.write("report.yaml", "\ufeff"+strings.ReplaceAll(`name: report
once: report
jobs:
  orders: {ended: {unique: orders, path: load}, within: 1d}
  mail: {after: orders, kind: smtp, args: {to: ada@example.com, subject: Report, text: '${orders.Rows} orders'}}
`, "\n", "\r\n"))
	o.want(o.heddle("", "run", report, "--dry-run"), 0, `waits for "load" of the run with the unique key "orders"`)
	reportID := o.id(report)
	o.want(run("submit count --unique counted --tag daily --after orders/load --after report"), 0, "was submitted")
	o.want(run("submit count --after ordres"), 1, `--after: "ordres" is not an ID`)
	if _, err := c.Submit(t.Context(), audit.Job(orders, heddle.JobOptions{Unique: "audit"})); err != nil {
		t.Fatal(err)
	}

	load := `"load" of orders`
	until("flows audit", "another run")
	until("show report/orders", load)
	until("show orders", reportID+"/1")
	o.want(o.heddle("", "list", "kind:flow:audit", "at:await count", "for:run"), 0, "flow:audit")
	for _, line := range []string{"show audit", "explain audit", "explain counted", "explain report"} {
		o.want(run(line), 0, load)
	}

	o.want(run("signal orders/load Rows:=42"), 0)
	o.want(run("submit count --after counted --wait"), 0, `{"Rows":42}`)
	o.want(run("submit count --after audit --wait"), 0, `{"Rows":42}`)
	if mails := o.take()["ada@example.com"]; len(mails) != 1 || !strings.Contains(mails[0], "42 orders") {
		t.Errorf("the report is %q", mails)
	}
	o.want(run("submit count --unique lost --after orders/unload --wait"), 3, "1 failed, 1 skipped")
	o.want(run("show lost"), 0, "no such node")
}
