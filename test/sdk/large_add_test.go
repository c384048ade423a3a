package sdk

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

// paddedItem is the argument of a job whose size matters.
type paddedItem struct {
	Number  int
	Padding string
}

var (
	largeItem   = heddle.NewKind[paddedItem, heddle.None]("large.item")
	largeLister = heddle.NewKind[heddle.None, heddle.None]("large.lister", thrice)
	errCursor   = errors.New("the cursor broke")
)

// paddedJobs yields jobs with so many bytes of padding. If breaks is true, it yields errCursor after the last one.
func paddedJobs(count, bytes int, breaks bool) iter.Seq2[heddle.Job, error] {
	return func(yield func(heddle.Job, error) bool) {
		padding := strings.Repeat("x", bytes)
		for i := range count {
			if !yield(largeItem.Job(paddedItem{Number: i, Padding: padding}), nil) {
				return
			}
		}
		if breaks {
			yield(heddle.Job{}, errCursor)
		}
	}
}

// listerWorkflow returns a workflow in which a producer fills the batch "items".
func listerWorkflow() *heddle.Workflow {
	wf := heddle.NewWorkflow("large")
	wf.Batch("items").AddFrom(largeLister.Job(heddle.None{}, heddle.JobOptions{Name: "list"}))
	return wf
}

// awaitMembers waits until the batch "items" has at least so many members, and returns how many it has.
func (p *place) awaitMembers(run *heddle.Run, count int64) int64 {
	p.t.Helper()
	for status, err := range run.Watch(p.ctx) {
		if err != nil {
			p.t.Fatal(err)
		}
		if total := status.Batch("items").Members.Total; total >= count || status.Outcome() != 0 {
			return total
		}
	}
	return 0
}

func TestThenTakesMoreJobsThanFitIntoARequest(t *testing.T) {
	p := open(t)
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		largeLister.Do(w, func(ctx context.Context, _ heddle.None) error {
			heddle.Then(ctx).AddSeq(paddedJobs(25_000, 150, false))
			return nil
		})
	})
	if total := p.awaitMembers(p.submit(listerWorkflow()), 25_001); total != 25_001 {
		t.Errorf("the batch has %d members; the worker's log:\n%s", total, p.log.String())
	}
}

func TestASequenceThatBreaksAddsNothingAndFailsOnlyTheAttempt(t *testing.T) {
	for _, how := range []string{"Then", "AddNow"} {
		t.Run(how, func(t *testing.T) {
			p := open(t)
			p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
				largeItem.Do(w, func(context.Context, paddedItem) error { return nil })
				largeLister.Do(w, func(ctx context.Context, _ heddle.None) error {
					jobs := paddedJobs(250, 20_000, heddle.JobInfo(ctx).Attempt == 1)
					if how == "AddNow" {
						return heddle.AddNow(ctx, "all", func(g *heddle.Group) { g.AddSeq(jobs) })
					}
					heddle.Then(ctx).AddSeq(jobs)
					return nil
				})
			})
			run := p.submit(listerWorkflow())
			p.ends(run, heddle.Succeeded)
			if total := p.awaitMembers(run, 0); total != 251 || len(p.log.with("attempt failed", errCursor.Error())) != 1 {
				t.Errorf("the batch has %d members; the worker's log:\n%s", total, p.log.String())
			}
		})
	}
}

func TestAppendAddsAllOfALargeSequenceOrNothing(t *testing.T) {
	p := open(t)
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		largeItem.Do(w, func(context.Context, paddedItem) error { return nil })
	})
	wf := heddle.NewWorkflow("large")
	wf.Batch("items", heddle.BatchOptions{Open: true})
	run := p.submit(wf)
	if err := run.Append(p.ctx, "items", func(g *heddle.Group) { g.AddSeq(paddedJobs(250, 20_000, true)) }); !errors.Is(err, errCursor) {
		t.Fatalf("Append of a broken sequence returned %v", err)
	}
	if err := run.Append(p.ctx, "items", func(g *heddle.Group) { g.AddSeq(paddedJobs(250, 20_000, false)) }); err != nil {
		t.Fatal(err)
	}
	if err := run.Seal(p.ctx, "items"); err != nil {
		t.Fatal(err)
	}
	p.ends(run, heddle.Succeeded)
	if total := p.awaitMembers(run, 0); total != 250 {
		t.Errorf("the batch has %d members", total)
	}
}

func TestAnInvalidJobInAPartFailsItsProducerPermanently(t *testing.T) {
	p := open(t)
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		largeLister.Do(w, func(ctx context.Context, _ heddle.None) error {
			heddle.Then(ctx).AddSeq(paddedJobs(250, 20_000, false))
			heddle.Then(ctx).AddSeq(paddedJobs(1, 2<<20, false))
			return nil
		})
	})
	run := p.submit(listerWorkflow())
	p.ends(run, heddle.Failed)
	if total := p.awaitMembers(run, 0); total != 1 || len(p.log.with("attempt=1", "failed for good", "over the limit")) != 1 {
		t.Errorf("the batch has %d members; the worker's log:\n%s", total, p.log.String())
	}
}

// keysOfItems collects the idempotency keys of the jobs that a producer adds.
type keysOfItems struct {
	mu   sync.Mutex
	keys []string
}

// register adds a producer whose graph has named jobs, twins, inner batches and an edge. Between them, it puts
// so many large jobs, which decide whether and where the graph is cut into parts.
func (k *keysOfItems) register(w heddle.Registry, fillers int) {
	largeItem.Do(w, func(ctx context.Context, item paddedItem) error {
		k.mu.Lock()
		defer k.mu.Unlock()
		if item.Padding == "" {
			k.keys = append(k.keys, fmt.Sprint(item.Number, ":", heddle.IdempotencyKey(ctx)))
		}
		return nil
	})
	largeLister.Do(w, func(ctx context.Context, _ heddle.None) error {
		g := heddle.Then(ctx)
		for i, group := range []*heddle.Group{g, &g.Batch("named").Group, &g.Batch("").Group} {
			twin := largeItem.Job(paddedItem{Number: 10 * i})
			group.Add(twin)
			group.AddSeq(paddedJobs(fillers, 500_000, false))
			group.Add(twin)
			group.Add(largeItem.Job(paddedItem{Number: 10*i + 1}, heddle.JobOptions{Name: "own"}))
			group.Add(twin).After(group.Add(largeItem.Job(paddedItem{Number: 10*i + 2})))
		}
		return nil
	})
}

func (k *keysOfItems) sorted() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Sorted(slices.Values(k.keys))
}

func TestIdempotencyKeysDoNotDependOnParts(t *testing.T) {
	p := open(t)
	run := fixedRun{id: uuid.Must(uuid.NewV7()).String(), work: listerWorkflow()}
	inMemory := func(fillers int) []string {
		keys, e := &keysOfItems{}, sdktest.New(t)
		keys.register(e, fillers)
		submitted := run.inMemory(t, e)
		e.Advance(time.Minute)
		submitted.Want(map[string]heddle.Outcome{"": heddle.Succeeded})
		return keys.sorted()
	}
	whole := inMemory(0)
	if inParts := inMemory(3); len(whole) != 15 || !slices.Equal(inParts, whole) {
		t.Errorf("keys in sdktest:\nin parts %v\nwhole    %v", inParts, whole)
	}
	keys := &keysOfItems{}
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) { keys.register(w, 4) })
	p.ends(run.onEngine(p), heddle.Succeeded)
	if inParts := keys.sorted(); !slices.Equal(inParts, whole) {
		t.Errorf("keys on the engine:\nin parts %v\nwhole    %v", inParts, whole)
	}
}
