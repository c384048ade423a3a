package sdk

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/rounds"
	heddle "github.com/heddle-io/heddle/sdk"
)

func TestAPreviewOfManyFlowsLetsWorkGoOn(t *testing.T) {
	p, count := open(t), rounds.Of(1100, 2500)
	sell, ping := heddle.NewFlowKind[int, heddle.None]("sell"), heddle.NewKind[int, heddle.None]("ping")
	var steps atomic.Int64
	paid := make(chan struct{})
	step := func(context.Context) error {
		if steps.Add(1) == int64(count) {
			close(paid)
		}
		return nil
	}
	released := func(f *heddle.Flow, _ int) error {
		err := heddle.DoStep(f, "pay", step)
		f.Sleep("cool off", time.Hour)
		return err
	}
	p.work(heddle.WorkerConfig{Logger: p.log.logger()}, func(w *heddle.Worker) {
		sell.Do(w, released)
		ping.Do(w, func(context.Context, int) error { return nil })
	})
	graph := heddle.NewWorkflow("orders", heddle.WorkflowOptions{Unique: "orders"})
	for n := range count {
		graph.Add(sell.Job(n, heddle.JobOptions{Name: fmt.Sprint("order-", n)}))
	}
	p.submit(graph)
	select {
	case <-paid:
	case <-p.ctx.Done():
		t.Fatal("the flows have not paid")
	}
	for waiting := 0; waiting < count; {
		waiting = len(p.jobs(heddle.JobFilter{Kind: "flow:sell", States: []heddle.State{heddle.StateBlocked}}))
	}
	before, _, err := p.exported(nil)
	if err != nil {
		t.Fatal(err)
	}

	next := heddle.NewWorker(p.c, heddle.WorkerConfig{Middleware: []func(heddle.HandlerFunc) heddle.HandlerFunc{func(heddle.HandlerFunc) heddle.HandlerFunc {
		t.Error("the preview has used the middleware")
		return nil
	}}})
	sell.Do(next, func(f *heddle.Flow, n int) error {
		if n%2 == 0 {
			_ = heddle.DoStep(f, "audit", step)
			f.Batch("mails", func(context.Context, *heddle.Group) { t.Error("the preview has filled a batch") })
		}
		return released(f, n)
	})
	seen := 0
	report, err := next.Preview(p.ctx, heddle.JobFilter{Kind: "sell"}, heddle.PreviewOptions{Progress: func(flows int) {
		seen = flows
		if flows%250 == 0 {
			p.ends(p.submit(ping.Job(flows)), heddle.Succeeded)
		}
	}})
	if err != nil {
		t.Fatal(err)
	}
	want := heddle.PreviewedKind{Kind: "sell", Flows: count, Unchanged: count / 2}
	if seen != count || report.Kinds[0] != want || report.Err() == nil || len(report.Findings[0].Flows) != count/2 || !strings.Contains(report.String(), "orders/order-") {
		t.Errorf("after %d flows: %v\n%v", seen, report.Err(), report)
	}
	after, _, err := p.exported(nil)
	if err != nil || len(after) != count || steps.Load() != int64(count) {
		t.Fatalf("afterwards, %d flows are open and %d steps have run: %v", len(after), steps.Load(), err)
	}
	for i := range after {
		if after[i].GetState().GetWrites() != before[i].GetState().GetWrites() {
			t.Fatalf("the preview has written to %s", after[i].GetId())
		}
	}

	report, err = next.Preview(p.ctx, heddle.JobFilter{Kind: "sale"})
	if err != nil || report.String() != "sale: no open flows match, so nothing was checked" {
		t.Errorf("another kind: %v, %v", report, err)
	}
	stopped, stop := context.WithCancel(p.ctx)
	defer stop()
	if _, err := next.Preview(stopped, heddle.JobFilter{}, heddle.PreviewOptions{Progress: func(int) { stop() }}); !errors.Is(err, context.Canceled) {
		t.Errorf("with a context that ends: %v", err)
	}
}

func TestAPreviewNeedsATokenThatMayReadPayloads(t *testing.T) {
	t.Parallel()
	secrets, file := map[engine.Role]string{}, ""
	for i, role := range []engine.Role{engine.RoleViewer, engine.RoleWorker, engine.RoleOperator} {
		secret, line, err := engine.NewToken(fmt.Sprint("token-", i), role)
		if err != nil {
			t.Fatal(err)
		}
		secrets[role], file = secret, file+line+"\n"
	}
	tokens := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(tokens, []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, hidden := range []bool{false, true} {
		p := openWith(t, func(c *engine.Config) { c.Tokens, c.HidePayloads = tokens, hidden })
		for role, want := range map[engine.Role]bool{engine.RoleViewer: !hidden, engine.RoleWorker: false, engine.RoleOperator: true} {
			client, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{p.addr}, Token: secrets[role]})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(client.Close)
			_, err = heddle.NewWorker(client, heddle.WorkerConfig{}).Preview(p.ctx, heddle.JobFilter{})
			if want && err != nil || !want && !errors.Is(err, heddle.ErrDenied) {
				t.Errorf("hidden: %v, role %v: %v", hidden, role, err)
			}
		}
	}
}
