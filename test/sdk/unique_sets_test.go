package sdk

import (
	"log/slog"
	"strings"
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
)

// JSON writes the members of a set as empty fields, which a key by values ignores. Every way to that key gives the same one, and warns.
func TestKeysByValuesWarnOfSets(t *testing.T) {
	p := openShared(t)
	type set = map[string]struct{}
	type line struct{ Items set }
	type order struct {
		Gift  struct{}
		Lines []line
		Next  *order
	}
	withOption := heddle.NewKind[order, heddle.None]("order", heddle.JobOptions{UniqueByValues: true})
	plain := heddle.NewKind[order, heddle.None]("order")
	of := func(item string) order { return order{Lines: []line{{Items: set{item: {}}}}} }
	warns := func(what string, want bool, use func(c *heddle.Client)) {
		var log strings.Builder
		c := must(heddle.NewClient(heddle.ClientConfig{Addrs: []string{p.addr}, Logger: slog.New(slog.NewTextHandler(&log, nil))}))
		use(c)
		c.Close()
		if got := strings.Contains(log.String(), "kind=order field=args.Lines[].Items"); got != want {
			t.Errorf("%s: the log is %q", what, log.String())
		}
	}
	warns("no key", false, func(c *heddle.Client) { must(c.Submit(p.ctx, plain.Job(of("apple")))) })
	warns("an empty set", false, func(c *heddle.Client) { must(c.Submit(p.ctx, withOption.Job(order{}))) })
	var holder *heddle.Run
	warns("the option", true, func(c *heddle.Client) { holder = must(c.Submit(p.ctx, withOption.Job(of("apple")))) })
	warns("PutKind", true, func(c *heddle.Client) { p.ok(c.PutKind(p.ctx, withOption)) })
	warns("the stored default", true, func(c *heddle.Client) {
		if run := must(c.Submit(p.ctx, plain.Job(of("apple")))); run.ID() != holder.ID() {
			t.Error("the same job runs twice")
		}
	})
	warns("a key of its own", false, func(c *heddle.Client) {
		for range 2 {
			must(c.Submit(p.ctx, withOption.Job(of("pear"), heddle.JobOptions{Unique: "pear"})))
		}
	})
	warns("SubmitAfter", true, func(c *heddle.Client) {
		job := withOption.Job(order{Lines: []line{{Items: set{"plum": {}}}, {}}})
		must(c.SubmitAfter(p.ctx, job, holder.ID()))
	})
}
