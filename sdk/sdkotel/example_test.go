package sdkotel_test

import (
	"context"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"go.opentelemetry.io/otel/propagation"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdkotel"
)

// The client and the worker use the global providers, which the program has set up.
func Example() {
	client, err := heddle.NewClient(sdkotel.Client(heddle.ClientConfig{Addrs: []string{"http://127.0.0.1:7400"}}))
	if err != nil {
		log.Fatal(err)
	}
	worker := heddle.NewWorker(client, sdkotel.Worker(heddle.WorkerConfig{}))
	heddle.NewKind[string, heddle.None]("greet").Do(worker, func(ctx context.Context, name string) error {
		heddle.Logger(ctx).InfoContext(ctx, "hello", "name", name) // ctx has the span "process greet"
		return nil
	})
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := worker.Run(ctx); err != nil {
		log.Fatal(err)
	}
}

// This program does not propagate baggage, and uses a backend that closes traces after an hour.
func ExampleOptions() {
	opts := sdkotel.Options{Propagator: propagation.TraceContext{}, MaxAge: time.Hour}
	client, err := heddle.NewClient(sdkotel.Client(heddle.ClientConfig{Addrs: []string{"http://127.0.0.1:7400"}}, opts))
	if err != nil {
		log.Fatal(err)
	}
	_ = heddle.NewWorker(client, sdkotel.Worker(heddle.WorkerConfig{}, opts))
}
