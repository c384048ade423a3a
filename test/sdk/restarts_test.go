package sdk

import (
	"context"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

// A program puts its limit at every start. An operator's change stays until the program puts
// another limit.
func TestOperatorsLimitSurvivesARestart(t *testing.T) {
	p := open(t)
	for i, c := range []struct {
		running   int
		overwrite bool
		want      int
	}{
		{50, false, 50}, {2, true, 2}, {3, true, 3}, {50, false, 3}, {50, false, 3},
		{50, true, 50}, {50, false, 50}, {2, true, 2}, {60, false, 60}, {50, false, 50},
	} {
		if err := p.c.PutLimit(p.ctx, heddle.Limit{Match: "db", Running: c.running, Overwrite: c.overwrite}); err != nil {
			t.Fatal(err)
		}
		if all, err := p.c.Limits(p.ctx); err != nil || all[0].Running != c.want {
			t.Errorf("put %d, %+v: %+v, %v", i, c, all, err)
		}
	}
	if said := p.log.with("an operator changed it manually", "running=3"); len(said) != 2 {
		t.Errorf("the client said %q", said)
	}
}

// The program hears of settings that defeat each other, at every start.
func TestWarningsOfSchedules(t *testing.T) {
	p := open(t)
	s := heddle.Schedule{Name: "monday", Cron: "1 9 1-7 * 1", Work: heddle.NewKind[int, heddle.None]("report").Job(0)}
	for _, err := range []error{p.c.PutSchedule(p.ctx, s), p.c.PutSchedule(p.ctx, s), p.c.ApplySchedules(p.ctx, "reports", []heddle.Schedule{s})} {
		if err != nil {
			t.Fatal(err)
		}
	}
	own, err := s.Warnings()
	if said := p.log.with("level=WARN", "schedule=monday", "cron: "); len(said) != 3 || len(own) != 1 {
		t.Errorf("the client said %q; without an engine: %q, %v", said, own, err)
	}
}

// While no worker runs, times are missed and leave nothing behind that would start later.
func TestStartWithinWithoutWorkers(t *testing.T) {
	p := open(t)
	night := heddle.NewKind[int, heddle.None]("night")
	if err := p.c.PutSchedule(p.ctx, heddle.Schedule{Name: "night", Cron: "@every 2s", StartWithin: 2 * time.Second, Work: night.Job(0)}); err != nil {
		t.Fatal(err)
	}
	var late string
	p.until("a time is missed", func() bool {
		for _, f := range p.statusOf("night").Fires {
			if f.Fate == heddle.FateMissed && f.Run != "" {
				late = f.Run
			}
		}
		return late != ""
	})
	p.ends(p.c.Run(late), heddle.Cancelled)
	ran := make(chan struct{}, 1000)
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		night.Do(w, func(context.Context, int) error { ran <- struct{}{}; return nil })
	})
	select {
	case <-ran:
	case <-p.ctx.Done():
		t.Fatal("no later time has run")
	}
}
