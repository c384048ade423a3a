package sdk

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

// A provider takes two connections at once. The limit holds for work of a schedule, too,
// and who waits learns of it.
func TestLimits(t *testing.T) {
	p := open(t)
	mail := heddle.NewKind[string, heddle.None]("mail", heddle.JobOptions{Uses: []string{"smtp/gmail.com"}})
	for _, l := range []heddle.Limit{{Match: "smtp/*", Running: 2}, {Match: "tenant/acme", Weight: 3}, {Match: "smtp/old", Running: heddle.Unlimited}} {
		for range 2 { // as at every start of a program
			if err := p.c.PutLimit(p.ctx, l); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := p.c.DeleteLimit(p.ctx, "smtp/old"); err != nil {
		t.Fatal(err)
	}
	if err := p.c.DeleteLimit(p.ctx, "smtp/old"); !errors.Is(err, heddle.ErrNotFound) {
		t.Errorf("deleted again: %v", err)
	}
	if all, err := p.c.Limits(p.ctx); err != nil || len(all) != 2 || all[0] != (heddle.Limit{Match: "smtp/*", Running: 2}) || all[1] != (heddle.Limit{Match: "tenant/acme", Weight: 3}) {
		t.Errorf("limits: %+v, %v", all, err)
	}

	var running, most atomic.Int64
	begun, free := make(chan struct{}, 10), make(chan struct{})
	p.work(heddle.WorkerConfig{Slots: 10}, func(w *heddle.Worker) {
		mail.Do(w, func(ctx context.Context, _ string) error {
			if n := running.Add(1); n > most.Load() {
				most.Store(n)
			}
			defer running.Add(-1)
			begun <- struct{}{}
			select {
			case <-free:
			case <-ctx.Done():
			}
			return nil
		})
	})
	if err := p.c.PutSchedule(p.ctx, heddle.Schedule{Name: "nightly", Cron: "@yearly", Work: mail.Job("report", heddle.JobOptions{Tenant: "acme"})}); err != nil {
		t.Fatal(err)
	}
	recurring, err := p.c.TriggerSchedule(p.ctx, "nightly")
	if err != nil {
		t.Fatal(err)
	}
	runs := []*heddle.Run{recurring, p.submit(mail.Job("a"))}
	<-begun
	<-begun
	late := p.submit(mail.Job("b"))
	why, err := late.Explain(p.ctx, "")
	for err == nil && (len(why) != 1 || why[0].Code == "dispatching") { // the dispatcher hears of it in a moment
		why, err = late.Explain(p.ctx, "")
	}
	if err != nil || why[0].Code != "limit" || !strings.Contains(why[0].Text, `smtp/gmail.com is full: 2 running, and the limit "smtp/*" is 2`) {
		t.Errorf("explained: %v, %v", why, err)
	}
	close(free)
	for _, run := range append(runs, late) {
		p.ends(run, heddle.Succeeded)
	}
	if most.Load() != 2 {
		t.Errorf("%d ran at once, want 2", most.Load())
	}
}

// Mistakes name the field, the value and the way out, before anything is sent.
func TestMistakesInLimits(t *testing.T) {
	c, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{"http://127.0.0.1:1"}})
	if err != nil {
		t.Fatal(err)
	}
	for want, l := range map[string]heddle.Limit{
		"match: is empty; name a resource":                         {Running: 1},
		"running: is not set, and neither are \"rate\"":            {Match: "gpu"},
		"running: -2 is not a number of jobs":                      {Match: "gpu", Running: -2},
		"weight: 3 is set, but only keys and tenants have weights": {Match: "gpu", Weight: 3},
		`match: "a*b" has a "*" that is not its last character`:    {Match: "a*b", Running: 1},
		"weight: 1000 is not between 0.01 and 100; the default is": {Match: "key/a", Weight: 1000},
	} {
		if err := c.PutLimit(t.Context(), l); !errors.Is(err, heddle.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %q", l, err, want)
		}
	}
}

func TestSkippedEmailsDoNotUseUpARateLimit(t *testing.T) {
	p := open(t)
	if err := p.c.PutLimit(p.ctx, heddle.Limit{Match: "smtp/shop", Rate: 2, Per: 24 * time.Hour}); err != nil {
		t.Fatal(err)
	}
	remind := heddle.NewKind[int, heddle.None]("remind", heddle.JobOptions{Uses: []string{"smtp/shop"}})
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		remind.Do(w, func(context.Context, int) error { return heddle.Skip("has bought") })
	})
	wf := heddle.NewWorkflow("reminders")
	for customer := range 10 {
		wf.Add(remind.Job(customer))
	}
	p.ends(p.submit(wf), heddle.Succeeded)
}
