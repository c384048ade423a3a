// Warehouse is the Go half of the example: it runs the jobs that the flow in ../server.ts starts.
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"

	heddle "github.com/heddle-io/heddle/sdk"
)

// The kinds and the error have the same names in server.ts.
var (
	reserve    = heddle.NewKind[string, string]("reserve")
	release    = heddle.NewKind[string, heddle.None]("release")
	ship       = heddle.NewKind[parcel, string]("ship")
	errSoldOut = heddle.NewError("sold-out")
)

type parcel struct {
	Order        int      `json:"order"`
	Reservations []string `json:"reservations"`
}

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	addr := cmp.Or(os.Getenv("HEDDLE_ENGINE"), "http://127.0.0.1:7400")
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{addr}, Token: os.Getenv("HEDDLE_TOKEN")})
	if err != nil {
		return err
	}
	worker := heddle.NewWorker(client, heddle.WorkerConfig{})
	reserve.Handle(worker, func(_ context.Context, item string) (string, error) {
		if item == "loom" {
			return "", heddle.NoRetry(fmt.Errorf("%s: %w", item, errSoldOut))
		}
		fmt.Printf("reserved %q\n", item)
		return "one " + item, nil
	})
	release.Do(worker, func(_ context.Context, reservation string) error {
		fmt.Printf("released %q\n", reservation)
		return nil
	})
	ship.Handle(worker, func(_ context.Context, p parcel) (string, error) {
		fmt.Printf("shipped %q\n", p.Reservations)
		return fmt.Sprint("parcel-", p.Order), nil
	})
	return worker.Run(ctx)
}
