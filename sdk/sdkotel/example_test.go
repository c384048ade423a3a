package sdkotel_test

import (
	"context"
	"log"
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
	if err := worker.Run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

// This program passes on no baggage, and has a backend that closes a trace after an hour.
func ExampleOptions() {
	opts := sdkotel.Options{Propagator: propagation.TraceContext{}, MaxAge: time.Hour}
	client, err := heddle.NewClient(sdkotel.Client(heddle.ClientConfig{Addrs: []string{"http://127.0.0.1:7400"}}, opts))
	if err != nil {
		log.Fatal(err)
	}
	_ = heddle.NewWorker(client, sdkotel.Worker(heddle.WorkerConfig{}, opts))
}
