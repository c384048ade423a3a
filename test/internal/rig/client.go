package rig

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"sync"
	"sync/atomic"

	heddle "github.com/heddle-io/heddle/sdk"
)

// ClientConfig configures a process that plays ClientPart.
type ClientConfig struct{ URLs []string }

const (
	clientQueue = "client"
	// clientItems is the size of the batch in each of the client's workflows.
	clientItems = 5
)

// batchClient is an application that submits, repairs and reads batch workflows, and also runs their jobs.
type batchClient struct {
	client      *heddle.Client
	item, total heddle.Kind[int, int]
	isDown      atomic.Bool // makes the last item fail
}

// playClient runs one workflow after another, and prints "finished" after each. When it is told "stop", it finishes the
// current one, and exits. Any error or wrong result ends the process with an error.
func playClient(config func(any) error) error {
	var c ClientConfig
	if err := config(&c); err != nil {
		return err
	}
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: c.URLs, Logger: slog.New(slog.NewTextHandler(os.Stderr, nil))})
	if err != nil {
		return err
	}
	options := heddle.JobOptions{Queue: clientQueue}
	app := &batchClient{client: client, item: heddle.NewKind[int, int]("client.item", options), total: heddle.NewKind[int, int]("client.total", options)}
	var isStopping atomic.Bool
	go listen(func(line string) { isStopping.Store(line == "stop") })

	ctx, stopWorker := context.WithCancel(context.Background())
	var working sync.WaitGroup
	var workerErr error
	working.Go(func() {
		workerErr = app.newWorker().Run(ctx)
		stopWorker()
	})
	for err == nil && !isStopping.Load() {
		err = app.runWorkflow(ctx)
	}
	stopWorker()
	working.Wait()
	return errors.Join(err, workerErr)
}

func (a *batchClient) newWorker() *heddle.Worker {
	w := heddle.NewWorker(a.client, heddle.WorkerConfig{Queues: []string{clientQueue}})
	a.item.Handle(w, func(_ context.Context, n int) (int, error) {
		if n == clientItems && a.isDown.Load() {
			return 0, heddle.NoRetry(errors.New("down"))
		}
		return n, nil
	})
	a.total.Handle(w, func(ctx context.Context, items int) (sum int, _ error) {
		for n := 1; n <= items; n++ {
			value, err := a.item.Result(ctx, "items/n"+strconv.Itoa(n))
			if err != nil {
				return 0, err
			}
			sum += value
		}
		return sum, nil
	})
	return w
}

// runWorkflow submits a batch and its total, lets one item fail, retries the run, checks the total, and deletes the run.
func (a *batchClient) runWorkflow(ctx context.Context) error {
	wf := heddle.NewWorkflow("client")
	items := wf.Batch("items")
	for n := 1; n <= clientItems; n++ {
		items.Add(a.item.Job(n, heddle.JobOptions{Name: "n" + strconv.Itoa(n)}))
	}
	wf.Add(a.total.Job(clientItems, heddle.JobOptions{Name: "total"})).After(items)
	a.isDown.Store(true)
	run, err := a.client.Submit(ctx, wf)
	if err != nil {
		return err
	}
	if err := awaitOutcome(ctx, run, heddle.Failed); err != nil {
		return err
	}
	a.isDown.Store(false)
	retry := func() error {
		_, err := run.Retry(ctx, heddle.RetryOptions{})
		return err
	}
	if err := untilKnown(retry, heddle.ErrRefused); err != nil {
		return err
	}
	if err := awaitOutcome(ctx, run, heddle.Succeeded); err != nil {
		return err
	}
	const want = clientItems * (clientItems + 1) / 2
	if sum, err := a.total.ResultOf(ctx, run, "total"); err != nil || sum != want {
		return fmt.Errorf("the total of run %s is %d, want %d: %v", run.ID(), sum, want, err)
	}
	fmt.Println("finished")
	// The oracle has no journal of this run, and could not judge it.
	return untilKnown(func() error { return run.Delete(ctx) }, heddle.ErrNotFound)
}

// untilKnown repeats a command whose response was lost. alreadyDone is its error if an earlier try has taken effect.
func untilKnown(command func() error, alreadyDone error) error {
	err := command()
	for errors.Is(err, heddle.ErrUnavailable) {
		err = command()
		if errors.Is(err, alreadyDone) {
			return nil
		}
	}
	return err
}

func awaitOutcome(ctx context.Context, run *heddle.Run, want heddle.Outcome) error {
	if outcome, err := run.Wait(ctx); err != nil || outcome != want {
		return fmt.Errorf("run %s has the outcome %v, want %v: %v", run.ID(), outcome, want, err)
	}
	return nil
}
