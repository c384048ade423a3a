// Command fanin shows fan-out and fan-in. A producer job fills a batch with one word-counting job per text. When the
// batch finishes, a final job adds up the counts.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/heddle-io/heddle/examples/internal/local"
	heddle "github.com/heddle-io/heddle/sdk"
)

var (
	list  = heddle.NewKind[heddle.None, heddle.None]("fanin.list")
	count = heddle.NewKind[string, int]("fanin.count")
	total = heddle.NewKind[heddle.None, int]("fanin.total")
)

var texts = []string{
	"a heddle lifts the right thread",
	"at the right moment",
	"so that the shuttle can pass",
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "fanin:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) (err error) {
	l, err := local.Start(ctx, "127.0.0.1:0", 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Stop()) }()
	fmt.Printf("admin page: %s/\n", l.URL)
	c, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{l.URL}})
	if err != nil {
		return err
	}
	defer c.Close()
	w := heddle.NewWorker(c, heddle.WorkerConfig{Slots: 8})
	list.Do(w, listTexts)
	count.Handle(w, countWords)
	total.Handle(w, addUpCounts)
	return l.Run(ctx, w.Run, func(ctx context.Context) error { return follow(ctx, c) })
}

// listTexts is the batch's producer: it adds one job per text to the batch.
func listTexts(ctx context.Context, _ heddle.None) error {
	for _, text := range texts {
		heddle.Then(ctx).Add(count.Job(text))
	}
	return nil
}

func countWords(_ context.Context, text string) (int, error) {
	return len(strings.Fields(text)), nil
}

func addUpCounts(ctx context.Context, _ heddle.None) (int, error) {
	sum := 0
	for m, err := range count.AllResults(ctx, "counts") {
		if err != nil {
			return 0, err
		}
		sum += m.Value
	}
	return sum, nil
}

// follow submits the workflow and prints how many words the texts have.
func follow(ctx context.Context, c *heddle.Client) error {
	wf := heddle.NewWorkflow("fanin")
	counts := wf.Batch("counts")
	counts.AddFrom(list.Job(heddle.None{}, heddle.JobOptions{Name: "list"}))
	wf.Add(total.Job(heddle.None{}, heddle.JobOptions{Name: "total"})).After(counts)
	r, err := c.Submit(ctx, wf)
	if err != nil {
		return err
	}
	outcome, err := r.Wait(ctx)
	if err != nil {
		return err
	}
	if outcome != heddle.Succeeded {
		return fmt.Errorf("the run ended as %s", outcome)
	}
	sum, err := total.ResultOf(ctx, r, "total")
	if err != nil {
		return err
	}
	fmt.Printf("%d texts have %d words\n", len(texts), sum)
	return nil
}
