package page

import (
	"context"
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
)

func TestCells(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	cells := Cells{Clients: map[string]*heddle.Client{}, Homes: map[string]string{"acme": "eu", "globex": "us"}}
	for _, name := range []string{"eu", "us", "down"} {
		client, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{os.Getenv("CELL_" + name)}})
		if err != nil {
			t.Fatal(err)
		}
		cells.Clients[name] = client
	}
	send := func(tenant string) *heddle.Run {
		run, err := SendInvoice(ctx, cells, tenant, "order-7")
		if err != nil {
			t.Fatal(err)
		}
		return run
	}
	acme, globex := send("acme"), send("globex")
	if send("acme").ID() != acme.ID() {
		t.Error("a unique key does not hold within its cell")
	}
	if _, err := cells.Clients["us"].Run(acme.ID()).Get(ctx); !errors.Is(err, heddle.ErrNotFound) {
		t.Errorf("a run in another cell: %v", err)
	}
	if _, err := SendInvoice(ctx, cells, "unknown", "order-7"); err == nil {
		t.Error("a tenant without a cell can submit")
	}
	cells.Homes["acme"] = "us"
	movedTooEarly := send("acme") // the new cell does not know the key

	var sent atomic.Int64
	var working sync.WaitGroup
	working.Go(func() {
		cells.Work(ctx, heddle.WorkerConfig{}, func(w *heddle.Worker) {
			Invoice.Handle(w, func(context.Context, string) (string, error) {
				sent.Add(1)
				return "sent", nil
			})
		})
	})
	for _, run := range []*heddle.Run{acme, globex, movedTooEarly} {
		if _, err := run.Wait(ctx); err != nil {
			t.Error(err)
		}
	}
	stop()
	working.Wait()
	if sent.Load() != 3 {
		t.Errorf("%d invoices were sent, want 3", sent.Load())
	}
}
