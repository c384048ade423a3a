package sdk

import (
	"context"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/porttest"
	heddle "github.com/heddle-io/heddle/sdk"
)

type order struct{ Items []string }

var (
	price = heddle.NewKind[float64, heddle.None]("shop.price")
	buy   = heddle.NewKind[order, heddle.None]("shop.order")
)

// Mistakes say what is wrong, where, and what to do about it.
func TestMistakesSayWhatToDo(t *testing.T) {
	p := open(t)
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) { buy.Do(w, func(context.Context, order) error { return nil }) })
	closed := "http://" + porttest.Addrs(t, 1)[0]
	locked := openWith(t, func(c *engine.Config) {
		c.Tokens = filepath.Join(t.TempDir(), "tokens")
		_, line, err := engine.NewToken("shop", engine.RoleOperator)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(c.Tokens, []byte(line+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	})
	to := func(addr string) *heddle.Client {
		c, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{addr}, RetryFor: time.Millisecond, Logger: p.log.logger()})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return c
	}
	submit := func(c *heddle.Client, build func(wf *heddle.Workflow)) error {
		wf := heddle.NewWorkflow("shop")
		build(wf)
		_, err := c.Submit(p.ctx, wf)
		return err
	}
	job := heddle.NewWorkflow("other").Add(price.Job(1, heddle.JobOptions{Name: "a"}))
	for _, c := range []struct {
		name string
		err  error
		want []string
	}{
		{"type of the arguments", func() error {
			_, err := heddle.NewKind[string, heddle.None]("shop.order").Call(p.ctx, p.c, "7", heddle.JobOptions{Retry: &heddle.Retry{Attempts: 1}})
			return err
		}(), []string{`arguments of kind "shop.order"`, "cannot unmarshal string", "; use the same argument type in the submitting program and in the worker"}},
		{"continuation of another workflow", submit(p.c, func(wf *heddle.Workflow) { wf.Add(price.Job(2, heddle.JobOptions{Name: "b"})).After(job) }),
			[]string{"invalid: b: parent a belongs to another graph; to depend on a node of a submitted workflow, use Run.Append with Existing"}},
		{"huge argument", submit(p.c, func(wf *heddle.Workflow) {
			wf.Add(buy.Job(order{[]string{strings.Repeat("x", 2<<20)}}, heddle.JobOptions{Name: "atlas"}))
		}), []string{`(node "atlas")`, "; keep large data elsewhere and pass a reference to it, or start the engine with a higher --max-body"}},
		{"argument without JSON", submit(p.c, func(wf *heddle.Workflow) { wf.Add(price.Job(math.NaN(), heddle.JobOptions{Name: "piano"})) }),
			[]string{`invalid: piano: arguments of kind "shop.price": json: unsupported value: NaN`}},
		{"two mistakes of one job", submit(p.c, func(wf *heddle.Workflow) {
			wf.Batch("cart").Add(price.Job(1, heddle.JobOptions{Name: "piano", Priority: 9, Retry: &heddle.Retry{Attempts: -1}}))
		}), []string{"invalid: cart/piano: priority 9: must be 1 to 4\ncart/piano: retry.attempts: -1 is not between 1 and 1000"}},
		{"two mistakes in a sequence", submit(p.c, func(wf *heddle.Workflow) {
			wf.Batch("cart").AddAll(slices.Values([]heddle.Job{price.Job(1), price.Job(1, heddle.JobOptions{Priority: 9, Delay: -1})}))
		}), []string{"invalid: cart: job 2 of a sequence: priority 9: must be 1 to 4\ncart: job 2 of a sequence: delay -1ns"}},
		{"no engine", submit(to(closed), func(wf *heddle.Workflow) { wf.Add(price.Job(1)) }),
			[]string{"submit: unavailable: " + closed, "connection refused; check that the engine is running"}},
		{"no token", submit(to(locked.addr), func(wf *heddle.Workflow) { wf.Add(price.Job(1)) }),
			[]string{"denied: this call takes a token", "; in Go, set ClientConfig.Token"}},
	} {
		for _, part := range c.want {
			if c.err == nil || !strings.Contains(c.err.Error(), part) {
				t.Errorf("%s: %.400v\nlacks %s", c.name, c.err, part)
			}
		}
	}
}
