package chaos

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/internal/test/await"
	heddle "github.com/heddle-io/heddle/sdk"
)

// pipelineQueue is served only by a pipelineWorker.
const pipelineQueue = "pipeline"

// These kinds form the fan-out and fan-in pipeline of docs/workflows.md. A producer adds items, each item reads the price
// and stores a step, and the last job adds up the results. Every job has one attempt.
var (
	oneAttempt = heddle.JobOptions{Queue: pipelineQueue, Retry: &heddle.Retry{Attempts: 1}}

	priceKind    = heddle.NewKind[heddle.None, int]("pipeline.price", oneAttempt)
	producerKind = heddle.NewKind[pipelineSize, heddle.None]("pipeline.producer", oneAttempt)
	itemKind     = heddle.NewKind[itemArgs, itemResult]("pipeline.item", oneAttempt)
	totalKind    = heddle.NewKind[heddle.None, int]("pipeline.total", oneAttempt)
)

const unitPrice = 7

type pipelineSize struct{ Items, PaddingBytes int }

var (
	smallPipeline = pipelineSize{Items: 10, PaddingBytes: 100}
	// The results of largePipeline exceed 12 MB, which is far more than a connection buffers.
	largePipeline = pipelineSize{Items: 64, PaddingBytes: 192 << 10}
)

type itemArgs struct{ Item, PaddingBytes int }

type itemResult struct {
	Item, Amount int
	// Padding is random, so that compression cannot shrink the stream of results.
	Padding []byte
}

// pipelineRun is a submitted pipeline.
type pipelineRun struct {
	*heddle.Run
	items int
}

// pipelineWorker runs pipelines in the test's own process, where no fault kills it.
type pipelineWorker struct {
	world *World
	// submitter is separate from the worker's client, which must keep the default RetryFor.
	submitter *heddle.Client

	mu sync.Mutex
	// ledger counts the effects of the handlers, by run ID and effect.
	ledger map[[2]string]int
}

// startPipelineWorker starts a worker that runs until the test ends.
func (w *World) startPipelineWorker(t *testing.T, interceptors ...connect.Interceptor) *pipelineWorker {
	t.Helper()
	log, err := os.OpenFile(filepath.Join(w.Dir, "pipeline.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { log.Close() })
	newClient := func(config heddle.ClientConfig) *heddle.Client {
		config.Addrs = w.Cluster.URLs()
		config.Logger = slog.New(slog.NewTextHandler(log, nil))
		client, err := heddle.NewClient(config)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { client.Close() })
		return client
	}
	p := &pipelineWorker{world: w, submitter: newClient(heddle.ClientConfig{RetryFor: await.Patience}), ledger: make(map[[2]string]int)}
	worker := heddle.NewWorker(newClient(heddle.ClientConfig{Interceptors: interceptors}), heddle.WorkerConfig{Queues: []string{pipelineQueue}, Slots: 4 * largePipeline.Items})
	priceKind.Handle(worker, p.setPrice)
	producerKind.Do(worker, p.produceItems)
	itemKind.Handle(worker, p.chargeItem)
	totalKind.Handle(worker, p.sumItems)

	stopped := make(chan error, 1)
	go func() { stopped <- worker.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := await.Receive(t, "the pipeline worker stops", stopped); err != nil {
			t.Error(err)
		}
	})
	return p
}

func (p *pipelineWorker) submit(ctx context.Context, size pipelineSize) (pipelineRun, error) {
	wf := heddle.NewWorkflow("pipeline")
	price := wf.Add(priceKind.Job(heddle.None{}, heddle.JobOptions{Name: "price"}))
	batch := wf.Batch("items").After(price)
	batch.AddFrom(producerKind.Job(size))
	wf.Add(totalKind.Job(heddle.None{}, heddle.JobOptions{Name: "total"})).After(batch)
	run, err := p.submitter.Submit(ctx, wf)
	return pipelineRun{run, size.Items}, err
}

func (p *pipelineWorker) setPrice(ctx context.Context, _ heddle.None) (int, error) {
	p.record(ctx, "set the price")
	return unitPrice, nil
}

// produceItems adds the first half of the items with AddNow, and the rest with Then.
func (p *pipelineWorker) produceItems(ctx context.Context, size pipelineSize) error {
	p.record(ctx, "produce the items")
	add := func(g *heddle.Group, first, last int) {
		for item := first; item <= last; item++ {
			g.Add(itemKind.Job(itemArgs{item, size.PaddingBytes}))
		}
	}
	if err := heddle.AddNow(ctx, "first half", func(g *heddle.Group) { add(g, 1, size.Items/2) }); err != nil {
		return err
	}
	add(heddle.Then(ctx), size.Items/2+1, size.Items)
	return nil
}

func (p *pipelineWorker) chargeItem(ctx context.Context, args itemArgs) (itemResult, error) {
	item := args.Item
	p.record(ctx, fmt.Sprint("start item ", item))
	price, err := priceKind.Result(ctx, "price")
	if err != nil {
		return itemResult{}, err
	}
	amount, err := heddle.Step(ctx, "charge", func(ctx context.Context) (int, error) {
		p.record(ctx, fmt.Sprint("charge item ", item))
		return item * price, nil
	})
	padding := make([]byte, args.PaddingBytes)
	rand.Read(padding)
	return itemResult{Item: item, Amount: amount, Padding: padding}, err
}

func (p *pipelineWorker) sumItems(ctx context.Context, _ heddle.None) (total int, err error) {
	for member, err := range itemKind.AllResults(ctx, "items") {
		if err != nil {
			return 0, err
		}
		p.record(ctx, fmt.Sprint("count item ", member.Value.Item))
		total += member.Value.Amount
	}
	return total, nil
}

func (p *pipelineWorker) record(ctx context.Context, effect string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ledger[[2]string{heddle.JobInfo(ctx).WorkflowID, effect}]++
}

// audit waits for a pipeline, and checks its attempts, its total and its effects.
func (p *pipelineWorker) audit(t *testing.T, run pipelineRun) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), await.Patience)
	defer cancel()
	outcome, err := run.Wait(ctx)
	err = errors.Join(err, p.checkAttempts(t.Context(), run))
	if err != nil || outcome != heddle.Succeeded {
		t.Errorf("pipeline %s has the outcome %v: %v", run.ID(), outcome, err)
		return
	}
	want := unitPrice * run.items * (run.items + 1) / 2
	if total, err := totalKind.ResultOf(ctx, run.Run, "total"); err != nil || total != want {
		t.Errorf("pipeline %s has the total %d, want %d: %v", run.ID(), total, want, err)
	}
	effects := []string{"set the price", "produce the items"}
	for item := 1; item <= run.items; item++ {
		effects = append(effects, fmt.Sprint("start item ", item), fmt.Sprint("charge item ", item), fmt.Sprint("count item ", item))
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, effect := range effects {
		if count := p.ledger[[2]string{run.ID(), effect}]; count != 1 {
			t.Errorf("pipeline %s: the effect %q happened %d times", run.ID(), effect, count)
		}
	}
}

// checkAttempts returns an error that lists the jobs that have not succeeded on their first attempt.
func (p *pipelineWorker) checkAttempts(ctx context.Context, run pipelineRun) error {
	conn, err := pgx.Connect(ctx, p.world.Postgres.Direct())
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	var jobs *string
	err = conn.QueryRow(ctx, `
SELECT string_agg(DISTINCT format('%s (%s, %s attempts) %s', kind, state, attempt, error), E'\n') FROM heddle.heddle_jobs
 WHERE workflow_id = $1 AND (state <> 'succeeded' OR attempt <> 1)`, run.ID()).Scan(&jobs)
	if err != nil || jobs == nil {
		return err
	}
	return errors.New(*jobs)
}

// startPipelines runs one pipeline after another. The returned function stops that, and audits all of them.
func (w *World) startPipelines(t *testing.T) (finish func()) {
	t.Helper()
	p := w.startPipelineWorker(t)
	ctx, stop := context.WithCancel(t.Context())
	var runs []pipelineRun
	var submitting sync.WaitGroup
	t.Cleanup(submitting.Wait)
	submitting.Go(func() {
		// Most pipelines are small, because every Postgres failover copies the database.
		for pause(ctx, time.Second) == nil {
			size := smallPipeline
			if len(runs)%50 == 0 {
				size = largePipeline
			}
			run, err := p.submit(t.Context(), size)
			if err != nil {
				t.Errorf("submit a pipeline: %v", err)
				return
			}
			runs = append(runs, run)
			_, _ = run.Wait(ctx) // the audit checks the outcome
		}
	})
	return func() {
		stop()
		submitting.Wait()
		for _, run := range runs {
			p.audit(t, run)
		}
		t.Logf("%d pipelines", len(runs))
	}
}
