package sdkpgx_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdkpgx"
)

// This example stores an order and enqueues its confirmation email in one transaction.
func ExampleSubmit() {
	ctx := context.Background()
	confirm := heddle.NewKind[string, heddle.None]("order.confirm")
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{"http://localhost:7400"}})
	if err != nil {
		log.Fatal(err)
	}
	pool, err := pgxpool.New(ctx, "postgres://app@localhost/app") // the database the engine uses
	if err != nil {
		log.Fatal(err)
	}
	defer pool.Close()

	var run *heddle.Run
	err = pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, "insert into orders (id) values ($1)", "A-1"); err != nil {
			return err
		}
		var err error
		run, err = sdkpgx.Submit(ctx, tx, confirm.Job("A-1"), sdkpgx.Options{Client: client})
		return err
	})
	if err != nil {
		log.Fatal(err) // nothing was submitted
	}
	outcome, err := run.Wait(ctx)
	fmt.Println(outcome, err)
}

// This example stores a booking and completes the job in one transaction. Either both happen or neither does, even if
// the worker dies.
func ExampleDone() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	book := heddle.NewKind[string, string]("room.book")
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{"http://localhost:7400"}})
	if err != nil {
		log.Fatal(err)
	}
	pool, err := pgxpool.New(ctx, "postgres://app@localhost/app") // the database the engine uses
	if err != nil {
		log.Fatal(err)
	}
	defer pool.Close()

	worker := heddle.NewWorker(client, heddle.WorkerConfig{})
	book.Handle(worker, func(ctx context.Context, room string) (string, error) {
		err := pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
			if _, err := tx.Exec(ctx, "insert into bookings (room) values ($1)", room); err != nil {
				return err
			}
			return sdkpgx.Done(ctx, tx, "booked")
		})
		return "booked", err
	})
	if err := worker.Run(ctx); err != nil {
		log.Fatal(err)
	}
}
