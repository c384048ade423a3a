package sdk

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

func TestOneBadRowDoesNotHoldUpTheOthers(t *testing.T) {
	p := open(t)
	const rows, rowsPerCall, badRow = 100, 20, 7
	insert := heddle.NewKind[int, int]("insert", heddle.JobOptions{Retry: &heddle.Retry{Attempts: 2, Delays: []time.Duration{time.Hour}}})
	report := heddle.NewKind[int, int]("report", heddle.JobOptions{Name: "report"})
	var (
		mu    sync.Mutex
		calls int
		keys  = map[string]bool{}
	)
	p.work(heddle.WorkerConfig{Logger: p.log.logger()}, func(w *heddle.Worker) {
		report.Do(w, func(context.Context, int) error { return nil })
		insert.HandleMany(w, heddle.ManyOptions{MaxCount: rowsPerCall, MaxDelay: time.Hour}, func(_ context.Context, items []*heddle.Item[int, int]) error {
			mu.Lock()
			defer mu.Unlock()
			calls++
			for _, item := range items {
				keys[heddle.IdempotencyKey(item.Context)] = true
				item.Result = 2 * item.Args
				if item.Args == badRow {
					item.Err = errors.New("bad row")
				}
			}
			return nil
		})
	})
	wf := heddle.NewWorkflow("rows")
	batch := wf.Batch("rows")
	last := wf.Add(report.Job(0))
	for row := range rows {
		node := batch.Add(insert.Job(row))
		if row != badRow {
			last.After(node)
		}
	}
	run := p.submit(wf)
	if outcome := must(run.Wait(p.ctx, "report")); outcome != heddle.Succeeded {
		t.Fatalf("the report has %s", outcome)
	}

	succeeded := 0
	for m, err := range insert.AllResultsOf(p.ctx, run, "rows") {
		if err != nil || m.Outcome != heddle.Succeeded || m.Value != 2*must(insert.ArgsOf(m)) {
			t.Fatalf("member %+v: %v", m, err)
		}
		succeeded++
	}
	mu.Lock()
	defer mu.Unlock()
	if succeeded != rows-1 || calls != rows/rowsPerCall || len(keys) != rows {
		t.Errorf("%d rows have succeeded in %d calls with %d idempotency keys, want %d, %d and %d", succeeded, calls, len(keys), rows-1, rows/rowsPerCall, rows)
	}
}

func TestARowThatFailsItsCallsFailsAlone(t *testing.T) {
	p := open(t)
	insert := heddle.NewKind[int, int]("insert", heddle.JobOptions{Retry: &heddle.Retry{Attempts: 5, Delays: []time.Duration{time.Millisecond}}})
	p.work(heddle.WorkerConfig{Logger: p.log.logger()}, func(w *heddle.Worker) {
		insert.HandleMany(w, heddle.ManyOptions{}, func(_ context.Context, items []*heddle.Item[int, int]) error {
			for _, item := range items {
				if item.Args == 7 {
					return errors.New("bad row")
				}
			}
			return nil
		})
	})
	wf := heddle.NewWorkflow("rows")
	for row := range 100 {
		wf.Add(insert.Job(row))
	}
	run := p.submit(wf)
	p.ends(run, heddle.Failed)
	outcomes := map[heddle.Outcome]int{}
	for m, err := range insert.AllResultsOf(p.ctx, run, "") {
		outcomes[must(m, err).Outcome]++
	}
	if outcomes[heddle.Succeeded] != 99 {
		t.Errorf("the outcomes are %v, want 99 successes", outcomes)
	}
}
