package chaos

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdkpgx"
	"github.com/heddle-io/heddle/test/internal/oracle"
	"github.com/heddle-io/heddle/test/internal/rig"
)

// printers is the limit of rig.Printer.
const printers = 1

// billing submits work whose effects go to the journals: invoices with unique keys and in transactions, and entries for
// chains of flows. It also keeps schedules running.
type billing struct {
	w         *World
	client    *heddle.Client
	dsn       string
	schedules []heddle.Schedule
	stop      func()
	// promised is true for each effect that must happen, and false for each that must not. It lacks those whose
	// submission has failed, since they may happen or not.
	promised map[string]bool
}

func (e *endurance) openBilling(t *testing.T) *billing {
	t.Helper()
	b := &billing{w: e.World, client: e.client, dsn: e.Postgres.Direct(), promised: map[string]bool{}}
	for _, overlap := range []heddle.Overlap{heddle.OverlapAllow, heddle.OverlapSkip, heddle.OverlapQueue} {
		name := fmt.Sprintf("tick%d", len(b.schedules))
		b.schedules = append(b.schedules, heddle.Schedule{Name: name, Cron: "*/3 * * * * *", Overlap: overlap, Work: taskKind.Job(rig.Task{Busy: 10})})
	}
	e.check(b.client.ApplySchedules(t.Context(), "billing", b.schedules))
	e.check(b.client.PutLimit(t.Context(), heddle.Limit{Match: rig.Printer, Running: printers}))
	open, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for round := 0; pause(open, e.FlowPause) == nil; round++ {
			b.submitRound(t.Context(), round)
		}
	})
	b.stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(b.stop)
	return b
}

func (b *billing) close(t *testing.T) {
	t.Helper()
	b.stop()
	for _, s := range b.schedules {
		if err := b.client.PauseSchedule(t.Context(), s.Name); err != nil {
			t.Fatal(err)
		}
	}
}

func (b *billing) submitRound(ctx context.Context, round int) {
	promiseInvoice := func(name string, happens bool) {
		b.promised[name+" charged"], b.promised[name+" printed"] = happens, happens
	}
	name := fmt.Sprintf("unique invoice %d", round)
	invoice := rig.Invoice.Job(name, heddle.JobOptions{Unique: name, UniqueFor: retention, Tags: []string{fmt.Sprint("round:", round)}})
	if _, err := b.client.SubmitAll(ctx, invoice, invoice); err == nil {
		promiseInvoice(name, true)
		_, _ = b.client.Submit(ctx, invoice) // whatever the answer is, there must be no second run
	}

	name = fmt.Sprintf("invoice %d of a transaction", round)
	commit := round%3 != 0
	if err := b.submitInTransaction(ctx, rig.Invoice.Job(name), commit); err == nil || !commit {
		promiseInvoice(name, commit)
	}

	// Each account has a few runs, and then ends.
	account := rig.Account.Job(heddle.None{}, heddle.JobOptions{Unique: fmt.Sprint("account ", round/8)})
	name = fmt.Sprintf("entry %d", round)
	if _, err := rig.Entries.PostOrStart(ctx, b.client, account, name); err == nil {
		b.promised[name] = true
	}
}

func (b *billing) submitInTransaction(ctx context.Context, job heddle.Job, commit bool) error {
	conn, err := pgx.Connect(ctx, b.dsn)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		if _, err := sdkpgx.Submit(ctx, tx, job); err != nil || commit {
			return err
		}
		return errors.New("rolled back")
	})
}

// audit checks the effects and the limit. An effect may only be repeated if its worker was ended, and then under the same key.
func (b *billing) audit(t *testing.T) {
	t.Helper()
	logs, err := oracle.Logs(b.w.Logs())
	if err != nil {
		t.Fatal(err)
	}
	effects := map[string][]oracle.Event{}
	effectOfKey := map[string]string{}
	ended := map[string]bool{}
	printing := map[string]int{} // by worker
	err = oracle.Merge(logs, func(e *oracle.Event) error {
		switch {
		case e.What == oracle.Left, e.What == oracle.Fault && e.How == oracle.FaultKill:
			ended[e.Target] = true
			delete(printing, e.Target)
		case e.What == oracle.Effect:
			effects[e.How] = append(effects[e.How], *e)
			if other, used := effectOfKey[e.Key]; used && other != e.How {
				t.Errorf("%q and %q have the same idempotency key %q", other, e.How, e.Key)
			}
			effectOfKey[e.Key] = e.How
		case e.What == oracle.Using && !ended[e.Who]:
			printing[e.Who]++
			if sum(printing) > printers {
				t.Errorf("at %v, these workers are using a resource whose limit is %d: %v", time.Unix(0, e.At), printers, printing)
			}
		case e.What == oracle.Used && !ended[e.Who]:
			printing[e.Who]--
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for name, happens := range b.promised {
		if times := len(effects[name]); happens != (times > 0) {
			t.Errorf("%q has happened %d times; it was promised: %v", name, times, happens)
		}
	}
	repeats, onOldWorkers := 0, 0
	for name, events := range effects {
		if strings.HasPrefix(events[0].Who, "old-") {
			onOldWorkers++
		}
		for i, repeat := range events[1:] {
			repeats++
			if before := events[i]; repeat.Key != before.Key || repeat.Who == before.Who || !ended[before.Who] {
				t.Errorf("%q has happened on %s under the key %s, and again on %s under the key %s", name, before.Who, before.Key, repeat.Who, repeat.Key)
			}
		}
	}
	t.Logf("%d effects were promised or ruled out; %d have happened, %d of them on old workers; %d repeats", len(b.promised), len(effects), onOldWorkers, repeats)
	if len(effects) == 0 {
		t.Error("no effect has happened")
	}
}

func sum(counts map[string]int) (total int) {
	for _, count := range counts {
		total += count
	}
	return total
}
