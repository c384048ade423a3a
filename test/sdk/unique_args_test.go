package sdk

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

func TestUniqueByArgs(t *testing.T) {
	p := open(t)
	once := heddle.JobOptions{UniqueByArgs: true, UniqueFor: time.Hour, FreeOnFailure: true}
	refresh := heddle.NewKind[map[string]int, heddle.None]("refresh", once)
	cart := heddle.NewFlowKind[string, int]("cart", heddle.JobOptions{UniqueByArgs: true})
	item := heddle.NewSignal[int]("item")
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		refresh.Do(w, func(_ context.Context, args map[string]int) error {
			if args["fail"] > 0 {
				return heddle.NoRetry(errors.New("no"))
			}
			return nil
		})
		cart.Handle(w, func(f *heddle.Flow, _ string) (int, error) {
			return item.Receive(f) + item.Receive(f) + item.Receive(f), nil
		})
	})

	job := refresh.Job(map[string]int{"shop": 1, "page": 2})
	runs, err := p.c.SubmitAll(p.ctx, slices.Repeat([]heddle.Work{job}, 20)...)
	if err != nil {
		t.Fatal(err)
	}
	p.ends(runs[0], heddle.Succeeded)
	found, err := p.c.Find(p.ctx, job.UniqueKey())
	if err != nil {
		t.Fatal(err)
	}
	for _, run := range append(runs, p.submit(job), found) {
		if run.ID() != runs[0].ID() {
			t.Fatalf("the runs %s and %s have the same arguments", run.ID(), runs[0].ID())
		}
	}
	if jobs := p.jobs(heddle.JobFilter{Kind: "refresh"}); len(jobs) != 1 || jobs[0].Unique != job.UniqueKey() {
		t.Errorf("the jobs %+v", jobs)
	}

	// Its time joins the run that holds the key.
	if err := p.c.PutSchedule(p.ctx, heddle.Schedule{Name: "s", Cron: "@every 1000h", Work: job}); err != nil {
		t.Fatal(err)
	}
	if run, err := p.c.TriggerSchedule(p.ctx, "s"); err != nil || run.ID() != found.ID() {
		t.Errorf("the run of a schedule: %v, %v", run, err)
	}

	for range 2 {
		run := p.submit(refresh.Job(map[string]int{"fail": 1}))
		p.ends(run, heddle.Failed)
		if run.Submitted() != "created" {
			t.Errorf("a job whose key is free: %s", run.Submitted())
		}
	}

	run, err := item.PostOrStart(p.ctx, p.c, cart.Job("ada"), 1)
	_, again := item.PostOrStart(p.ctx, p.c, cart.Job("ada"), 20)
	_, other := item.PostOrStart(p.ctx, p.c, cart.Job("bob"), 4000)
	if err := errors.Join(err, again, other, item.PostTo(p.ctx, p.c, cart.Job("ada").UniqueKey(), 300)); err != nil {
		t.Fatal(err)
	}
	p.ends(run, heddle.Succeeded)
	if sum, err := cart.ResultOf(p.ctx, run, ""); sum != 321 || err != nil {
		t.Errorf("the flow has received %d, %v", sum, err)
	}
}

func TestTenantsDoNotShareAKeyFromArguments(t *testing.T) {
	p := open(t)
	p.putDebitAndRental(heddle.JobOptions{UniqueByValues: true})
	seen := map[string]bool{}
	for _, tenant := range []string{"", "acme", "globex"} {
		job := bareDebit.Job("x", heddle.JobOptions{Tenant: tenant})
		id := p.submit(job).ID()
		if seen[id] {
			t.Fatalf("the job of the tenant %q has joined the run of another tenant", tenant)
		}
		seen[id] = true
		for _, o := range []heddle.JobOptions{{UniqueByArgs: true, Tenant: tenant}, {UniqueByValues: true, Tenant: tenant}} {
			if got := p.submit(bareDebit.Job("x", o)).ID(); got != id {
				t.Errorf("a duplicate with %+v got the run %s, want %s", o, got, id)
			}
		}
		const spec = `"kind": "debit", "argsJson": "\"x\""`
		p.wantSubmitAnswer(`{"uniqueByArgs": true, "job": {"tenant": "`+tenant+`", `+spec+`}}`, id)
		p.wantSubmitAnswer(`{"uniqueByArgs": true, "tenant": "`+tenant+`", "job": {`+spec+`}}`, id)
	}
}

func TestAStoredTenantIsPartOfAKeyFromArguments(t *testing.T) {
	p := open(t)
	options := heddle.JobOptions{UniqueByValues: true, Tenant: "acme"}
	p.putDebitAndRental(options)
	id := p.submit(bareDebit.Job("x", options)).ID()
	p.wantSubmitAnswer(`{"job": {"kind": "debit", "argsJson": "\"x\""}}`, id)
}
